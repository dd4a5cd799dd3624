package mirror_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// A mirror of the copy relies on these offsets to notice that a failback has replaced its records.
func TestACopyStartsALeaderEpochWhereItsCompactedSourceDoes(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("state", 1, -1, "cleanup.policy=compact", "max.compaction.lag.ms=1000")
		src.Produce("state", 0, "a")
		testcluster.Must(t, src.Stop())
		src.StartAll()
		for range 3 {
			src.Produce("state", 0, "a")
		}
		wait.For(t, "the compaction of the source", func() error {
			time.Sleep(5 * time.Second)
			l, err := readLog(src.Node(1), "state", 0)
			if err == nil && slices.ContainsFunc(l.batches, func(b record.Batch) bool { return b.BaseOffset() < 3 && b.Count() > 0 }) {
				return errors.New("it has a replaced record")
			}
			return err
		})
		dst.mirrorAll()
		wait.For(t, "the copy", func() error {
			l, err := readLog(dst.Node(1), "state", 0)
			if err != nil || len(l.batches) == 0 || l.batches[len(l.batches)-1].LastOffset() < 3 {
				return errors.Join(err, errors.New("it is incomplete"))
			}
			epoch := l.batches[len(l.batches)-1].LeaderEpoch()
			if first := l.batches[slices.IndexFunc(l.batches, func(b record.Batch) bool { return b.LeaderEpoch() == epoch })]; first.BaseOffset() != 1 {
				t.Errorf("epoch %d starts at offset %d, want 1", epoch, first.BaseOffset())
			}
			return nil
		})
	})
}
