package storage

import (
	"errors"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

func wantAppendError(t *testing.T, l *Log, b record.Batch, want error) {
	t.Helper()
	a := []Append{{Batch: b}}
	_ = l.Append(1, a) // a[0] has the same error
	if got := a[0].Err; !errors.Is(got, want) || errors.Is(got, ErrFirstBatchMissing) != errors.Is(want, ErrFirstBatchMissing) {
		t.Fatalf("producer %d, sequence %d: error %v, want %v", b.ProducerID(), b.BaseSequence(), got, want)
	}
}

// A new replica copies a log from which compaction has removed the last batches of producer 1.
func TestProducerContinuesAfterItsBatchesWereCompacted(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "t", LogOptions{Compacted: true})
	batch := func(producer int64, sequence int32) record.Batch {
		return makeBatch(batchSpec{pid: producer, seq: sequence})
	}
	copied := []record.Batch{batch(1, 7), batch(2, 0), simpleBatch(5, 1)}
	for i, offset := range []int64{0, 3, 4} {
		copied[i].SetBaseOffset(offset)
		copied[i].SetLeaderEpoch(0)
	}
	if err := l.AppendReplicated(copied); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		wantAppendError(t, l, batch(2, 2), ErrOutOfOrderSequence)   // no offset is missing after its last batch
		wantAppendError(t, l, batch(1, 3), ErrOutOfOrderSequence)   // an old duplicate
		wantAppendError(t, l, batch(1, 100), ErrOutOfOrderSequence) // the log never had that many records
	}
	wantAppendError(t, l, batch(1, 10), ErrFirstBatchMissing)
	wantAppendError(t, l, batch(1, 10), nil)
	wantAppendError(t, l, batch(1, 12), ErrOutOfOrderSequence)
	wantAppendError(t, l, batch(1, 11), nil)
}

func TestMarkersAreAcceptedOnAFullDisk(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	leader, follower := createLog(t, d, "leader", LogOptions{}), createLog(t, d, "follower", LogOptions{})
	leader.replicated.Store(true)
	follower.replicated.Store(true)
	d.SetSpace(SpaceForNone, syscall.ENOSPC)
	marker := record.NewMarker(1, 0, record.Marker{Commit: true}, 0)
	wantAppendError(t, leader, simpleBatch(1, 1), syscall.ENOSPC)
	wantAppendError(t, leader, marker, nil)
	if err := follower.AppendReplicated([]record.Batch{marker}); err != nil {
		t.Errorf("the follower rejects the marker: %v", err)
	}
}
