package storage

import (
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestTheStartSurvivesLostRecoveryPoints(t *testing.T) {
	starts := filepath.Join(dataDir, trimmedStartsName)
	refill := func(t *testing.T, l *Log) {
		mustAppend(t, l, 2, makeBatch(batchSpec{records: 20, valueSize: 40, pid: -1}))
		mustFlush(t, l.dir)
	}
	for name, c := range map[string]struct {
		then func(*testing.T, *Log) error // after a trim to offset 7
		want int64
	}{
		"trimmed":            {func(*testing.T, *Log) error { return nil }, 7},
		"trimmed to the end": {func(_ *testing.T, l *Log) error { return l.TrimBefore(20) }, 20},
		"truncated below the start": {func(t *testing.T, l *Log) error {
			cut := []Truncation{{Log: l, Offset: 4, LeaderEpoch: 2}}
			l.dir.TruncateTo(cut)
			refill(t, l)
			return cut[0].Err
		}, 4},
		"deleted and copied again": {func(t *testing.T, l *Log) error {
			err := l.dir.Delete(l)
			refill(t, createLog(t, l.dir, "orders", LogOptions{}))
			return err
		}, 0},
		"replaced by a release that ignores the file": {func(t *testing.T, l *Log) error {
			stale := checkpoint{entries: map[string]checkpointEntry{"orders-0": {id: LogID{Topic: "orders", TopicID: [16]byte{9}}, start: 7}}}
			return vfs.ReplaceFileDurable(l.dir.fs, starts, stale.encode([]string{"orders-0"}))
		}, 0},
		"restarted with a corrupt copy": {func(t *testing.T, l *Log) error {
			err := l.dir.Close(t.Context())
			flip(t, l.dir.fs, starts, 60)
			memDirectory(t, l.dir.fs)
			return err
		}, 7},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := tenBatches(t)
			l := memDirectory(t, fsys).Log("orders", 0)
			if err := l.TrimBefore(7); err != nil {
				t.Fatal(err)
			}
			if err := c.then(t, l); err != nil {
				t.Fatal(err)
			}
			end := l.dir.Log("orders", 0).End()
			fsys = fsys.Kill()
			flip(t, fsys, RecoveryPointPath(dataDir), 60)
			l = memDirectory(t, fsys).Log("orders", 0)
			if l.Err() != nil || l.Start() != c.want || l.End() != end {
				t.Errorf("the log has offsets %d to %d, want %d to %d; error %v", l.Start(), l.End(), c.want, end, l.Err())
			}
		})
	}
}
