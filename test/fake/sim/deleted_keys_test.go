package sim

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const (
	deletedKeysTopic = "deleted-keys"
	// awayFor is long enough for a tombstone to be written, sealed, given a horizon and purged.
	awayFor = 4 * time.Second
	// keyLife is how many keys are written before the first one is deleted.
	keyLife = 4
)

// awayPastRetention keeps a node away for longer than delete.retention.ms of deletedKeysTopic.
func (p *plan) awayPastRetention(a *testcluster.Node) event {
	return event{fmt.Sprintf("%s is away for %v, past delete.retention.ms", a.Name, awayFor), func() {
		p.end(a)
		time.Sleep(awayFor)
		a.Start()
	}}
}

// deletedKeys writes keys to a compacted topic and deletes each one soon after. No key is written twice.
type deletedKeys struct {
	c    *testcluster.Cluster
	end  func()
	next time.Time // of the next check

	mu         sync.Mutex
	tombstones map[string]int64 // offsets of the acknowledged tombstones, by key
}

func startDeletedKeys(t *testing.T, c *testcluster.Cluster) *deletedKeys {
	ctx, cancel := context.WithCancel(t.Context())
	k := c.Client(clientHost, kgo.DefaultProduceTopic(deletedKeysTopic), kgo.ProducerLinger(0))
	configs := map[string]*string{
		"cleanup.policy": new("compact"), "delete.retention.ms": new("100"), "segment.ms": new("500"), "min.cleanable.dirty.ratio": new("0"),
	}
	var writer sync.WaitGroup
	d := &deletedKeys{c: c, tombstones: map[string]int64{}, end: sync.OnceFunc(func() {
		cancel()
		k.Close()
		writer.Wait()
	})}
	if _, err := kadm.NewClient(k).CreateTopic(ctx, 1, 3, configs, deletedKeysTopic); err != nil {
		d.end()
		t.Fatalf("create %s: %v", deletedKeysTopic, err)
	}
	writer.Go(func() {
		for n := keyLife; ctx.Err() == nil; n++ {
			value := &kgo.Record{Key: []byte(strconv.Itoa(n)), Value: []byte("v")}
			tombstone := &kgo.Record{Key: []byte(strconv.Itoa(n - keyLife))}
			if k.ProduceSync(ctx, value, tombstone).FirstErr() == nil {
				d.mu.Lock()
				d.tombstones[string(tombstone.Key)] = tombstone.Offset
				d.mu.Unlock()
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
	return d
}

// check runs checkNow twice per second.
func (d *deletedKeys) check(t *testing.T) {
	t.Helper()
	if time.Now().After(d.next) {
		d.next = time.Now().Add(500 * time.Millisecond)
		d.checkNow(t)
	}
}

// checkNow verifies that no replica serves a deleted key: below its high watermark, a log that has the value
// also has the tombstone.
func (d *deletedKeys) checkNow(t *testing.T) {
	t.Helper()
	for _, n := range d.c.Nodes {
		process := n.Node()
		if process == nil {
			continue
		}
		p, err := process.Replicas().ByName([]byte(deletedKeysTopic), 0)
		if err != nil || p.LocalLog() == nil {
			continue
		}
		live, readTo := liveKeys(p.LocalLog(), p.HighWatermark())
		d.mu.Lock()
		for key, offset := range live {
			if at, deleted := d.tombstones[key]; deleted && offset < at && at < readTo {
				t.Errorf("%s serves key %s from offset %d, which the tombstone at offset %d has deleted", n.Name, key, offset, at)
			}
		}
		d.mu.Unlock()
	}
}

// liveKeys replays a log below an offset. It stops early if the log fails or is truncated meanwhile.
func liveKeys(log *storage.Log, below int64) (offsets map[string]int64, readTo int64) {
	offsets = map[string]int64{}
	for readTo = log.Start(); readTo < below; {
		s, err := log.Read(readTo, below, 1<<20, true)
		if err != nil || s.Len == 0 {
			break
		}
		data, err := s.ReadBytes(nil)
		s.Release()
		for err == nil && len(data) > 0 {
			var b record.Batch
			if b, data, err = record.Next(data); err != nil {
				break
			}
			err = b.Walk(record.MaxDecompressed, func(r record.Record) error {
				offsets[string(r.Key)] = b.BaseOffset() + int64(r.OffsetDelta)
				if r.Value == nil {
					delete(offsets, string(r.Key))
				}
				return nil
			})
		}
		if err != nil {
			break
		}
		readTo = s.Next
	}
	return offsets, readTo
}
