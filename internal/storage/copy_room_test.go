package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestOnlyMirroredLogsStopAtTheReserve(t *testing.T) {
	d, errPaused := memDirectory(t, vfstest.NewMem()), errors.New("paused")
	copied, own := createLog(t, d, "copied", LogOptions{Copied: true}), createLog(t, d, "own", LogOptions{})
	follow := func(l *Log) error {
		b := makeBatch(batchSpec{valueSize: 40_000})
		b.SetBaseOffset(l.End())
		b.SetLeaderEpoch(0)
		appends := []Replicated{{Log: l, Batches: []record.Batch{b}}}
		d.AppendReplicated(appends, func() {})
		return appends[0].Err
	}
	d.LimitCopies(1_100_000, 1_000_000, errPaused) // half of the room is for the write-ahead log
	for i, want := range []error{nil, nil, errPaused} {
		if err := errors.Join(follow(own), follow(copied)); !errors.Is(err, want) {
			t.Errorf("append %d: %v, want %v", i, err, want)
		}
	}
	if own.End() != 3 || copied.End() != 2 || copied.HasRoomToFollow() {
		t.Errorf("the logs end at %d and %d; the copy has room: %t", own.End(), copied.End(), copied.HasRoomToFollow())
	}
	d.LimitCopies(1_000_002, 1_000_000, errPaused)
	if err := follow(copied); err != nil {
		t.Errorf("a batch that is larger than the room: %v", err)
	}
}

func TestACopyDeletesAnActiveSegmentThatItsSourceHasExpired(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "copied", LogOptions{Copied: true, RetainUntil: math.MaxInt64, SegmentMillis: math.MaxInt64})
	b := makeBatch(batchSpec{valueSize: 100})
	b.SetLeaderEpoch(0)
	for _, step := range []struct{ end, start, kept int64 }{{2, 2, 0}, {4, 3, 2}, {5, 4, 1}} {
		for l.End() < step.end {
			b.SetBaseOffset(l.End())
			if err := l.AppendReplicated([]record.Batch{slices.Clone(b)}); err != nil {
				t.Fatal(err)
			}
		}
		l.SetRetentionBound(step.end)
		if err := l.TrimBefore(step.start); err != nil {
			t.Fatal(err)
		}
		d.retain(t.Context(), d.clock.NowMillis())
		if kept := l.Size() / int64(len(b)); kept != step.kept || l.Start() != step.start {
			t.Errorf("%+v: the log starts at %d, and stores %d batches", step, l.Start(), kept)
		}
	}
}

func TestCompactionFreesTheSegmentsOfAMirroredLogImmediately(t *testing.T) {
	for _, copied := range []bool{false, true} {
		l := newCleanable(t, LogOptions{Copied: copied, FileDeleteDelay: time.Hour}, CleanerOptions{})
		l.put("a=1")
		l.put("a=2")
		l.clean()
		if due, _ := l.dir.remover.take(); (len(due) > 0) != copied {
			t.Errorf("with Copied=%v, %d files are due for removal", copied, len(due))
		}
	}
}

func TestACompactedCopyHasSegmentsThatFitIntoTheReserve(t *testing.T) {
	const capacity, limit = 400_000, 20_000
	for _, copied := range []bool{true, false} {
		l := newCleanable(t, LogOptions{Copied: copied, SegmentBytes: 1 << 20}, CleanerOptions{BufferBytes: 1 << 20})
		l.dir.SetCapacity(capacity)
		for i := range 2000 {
			l.put(fmt.Sprintf("k%d=1", i%1500))
		}
		l.seal()
		l.dir.cleaner.cleanAll(t.Context())
		var largest int64
		for _, s := range *l.segments.Load() {
			size, _ := s.extent()
			largest = max(largest, size)
		}
		if l.CleanPoint() == 0 || (largest <= limit) != copied {
			t.Errorf("with Copied=%v, the clean point is %d, and the largest segment has %d bytes", copied, l.CleanPoint(), largest)
		}
	}
}
