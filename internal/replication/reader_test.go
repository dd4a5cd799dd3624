package replication

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// If the leader's end of a connection is gone without a sign, only a follower that says something finds out before it gives the leader up.
func TestAFollowerGreetsAQuietLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader := net.Pipe()
		defer leader.Close()
		began := time.Now()
		r := newReader(c, nil, func(time.Duration) { c.Close() }) // as a reset does
		_, err := r.Read(make([]byte, 1))
		if took := time.Since(began); err == nil || took >= silence {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// A partition's damage is its own, wherever the pieces end in which records come.
func TestRecordsAreCheckedAsTheyCome(t *testing.T) {
	build := record.NewBuilder()
	build.Add(1, nil, make([]byte, 1000))
	batch, err := build.Build()
	if err != nil {
		t.Fatal(err)
	}
	one := len(batch)
	batches := func(n int) []byte { return bytes.Repeat(batch, n) }
	n := checkEvery/one + 3 // more than are checked at a time
	records := [][]byte{batches(n), batches(n), batches(1), nil, batches(2), batches(1)[:one-1]}
	records[1][one*(n-1)-1] ^= 1 // in the last batch but one
	want := []struct {
		batches int
		err     error
	}{{n, nil}, {n - 2, record.ErrCorrupt}, {1, nil}, {0, nil}, {2, nil}, {0, record.ErrIncomplete}}

	m := new(replicav1.Records)
	for i, p := range records {
		m.Partitions = append(m.Partitions, &replicav1.Records_Partition{Bytes: uint32(len(p)), Position: 1001 * int64(i+1)})
	}
	message, err := appendMessage(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	c, leader := net.Pipe()
	defer c.Close()
	go func() {
		defer leader.Close()
		for range 2 { // the second one uses the memory of the first
			_, _ = leader.Write(append(message, bytes.Join(records, nil)...))
		}
	}()
	r := newReader(c, newBuffers(1<<30), func(time.Duration) {})
	for range 2 {
		a, err := r.next(t.Context(), leastShare)
		if err != nil {
			t.Fatal(err)
		}
		for i, w := range want {
			p := a.parts[i]
			if len(p.batches) != w.batches || !errors.Is(p.err, w.err) || !bytes.HasPrefix(records[i], slices.Concat(p.batches...)) {
				t.Errorf("partition %d: %d batches, %v; want %d, %v", i, len(p.batches), p.err, w.batches, w.err)
			}
		}
		r.release(a)
	}
}
