package storage

import (
	"errors"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestACopyInheritsHowFarItsLeaderHasCompacted(t *testing.T) {
	batches, l := copyOf(t)
	want := func(offset int64) {
		t.Helper()
		mustFlush(t, l.dir)
		if got, recovered := l.CompactedTo(), afterPowerLoss(t, l.mem).CompactedTo(); got != offset || recovered != offset {
			t.Errorf("the log is compacted to %d, and to %d after a power loss; want %d", got, recovered, offset)
		}
	}
	appends := []Replicated{{Log: l.Log, Batches: batches, LeaderEpoch: anyEpoch, CompactedTo: 3}}
	fault := l.fs.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: inheritedReachName + "*", Err: syscall.EIO})
	l.dir.AppendReplicated(appends, func() {})
	if !errors.Is(appends[0].Err, syscall.EIO) || l.End() != 0 {
		t.Fatalf("without a durable offset the append returned %v and the log ends at %d", appends[0].Err, l.End())
	}
	fault.Heal()
	l.dir.AppendReplicated(appends, func() {})
	if appends[0].Err != nil {
		t.Fatal(appends[0].Err)
	}
	want(3)
	if point := l.CleanPoint(); point != 0 {
		t.Errorf("the clean point is %d before the first pass", point)
	}

	if err := l.TruncateFullyAndStartAt(0); err != nil {
		t.Fatal(err)
	}
	want(0)
}
