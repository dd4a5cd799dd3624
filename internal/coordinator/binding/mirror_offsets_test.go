package binding

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestDelayedCopiesOfOffsetsAreIgnored(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		o := b.tables.o
		o.Registerer = prometheus.NewRegistry()
		g := NewGroups(o, GroupSettings{MemberBytes: 1 << 20, ShareState: &ShareState{}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = g.Run(ctx) })
		defer running.Wait()
		defer cancel()

		offsets, topic := metadata.ID{2}, metadata.ID{3}
		publish := func(records ...*metadata.Record) {
			before := b.img
			b.publish(records...)
			g.OnImage(b.img, metadata.Diff(before, b.img))
			time.Sleep(time.Second)
		}
		enter := func(state clusterv1.MirrorState) {
			publish(metadata.MirrorTopicRecord(topic, &clusterv1.MirrorTopic{Mirror: "m", State: state}))
		}
		store := func(term, sequence uint64, epoch int32, offset, want int64) {
			t.Helper()
			_, err := g.CopyOffsets(ctx, &mirrorv1.CopyRequest{Mirror: "m", Term: term, Sequence: sequence, Groups: []*mirrorv1.Group{
				{Id: []byte("g"), CoordinatorEpoch: epoch, Offsets: []*mirrorv1.Offset{{TopicId: topic[:], Offset: offset}}},
			}})
			b.must(err)
			got, err := Await(ctx, g.Submit, "g", func(m *group.Machine, now coordinator.Now, done func(int64, error)) coordinator.Result {
				req := group.FetchRequest{Group: "g", Partitions: []group.TopicPartition{{Topic: "t"}}}
				return m.Fetch(now, req, func(a group.FetchAnswer) { done(a.Offsets[0].Offset, a.Err) })
			})
			if got != want || err != nil {
				t.Errorf("the offset is %d, want %d; error: %v", got, want, err)
			}
		}
		publish(metadata.TopicRecord(topic, "t"), b.leadership(topic, 1), metadata.TopicRecord(offsets, group.Topic), b.leadership(offsets, 1))
		enter(clusterv1.MirrorState_MIRROR_STATE_PROMOTING)
		store(2, 5, b.epoch, 10, 10)
		store(2, 4, b.epoch, 11, 10)   // of an earlier pass
		store(1, 9, b.epoch, 12, 10)   // of an earlier controller
		store(2, 6, b.epoch-1, 13, 10) // to an earlier coordinator
		store(3, 1, b.epoch, 7, 7)
		publish(metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}))
		for start, want := range map[int64]int{7: 0, 8: 1} {
			listed, err := g.ListCopied(ctx, &mirrorv1.ListRequest{
				Mirror: "m", Partitions: []int32{0}, LogStarts: []*mirrorv1.Offset{{TopicId: topic[:], Offset: start}},
			})
			if err != nil || len(listed.GetGroups()) != 1 || len(listed.GetGroups()[0].GetExpired()) != want {
				t.Errorf("with log start offset %d, the list is %v, want %d expired offsets; error: %v", start, listed, want, err)
			}
		}
		enter(clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		store(3, 2, b.epoch, 14, 7)
		enter(clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER)
		store(3, 3, b.epoch, 15, 7)

		// An unclean election has cut the copy at 5. Only an offset from before the failover refers to the lost records.
		publish(metadata.MirrorPartitionRecord(topic, 0, &clusterv1.MirrorPartition{
			Phase: clusterv1.MirrorPhase_MIRROR_PHASE_OPEN, Point: &clusterv1.MirrorPoint{Offset: 5},
		}))
		store(3, 4, b.epoch, 15, 7)
		publish(metadata.MirrorTopicRecord(topic, &clusterv1.MirrorTopic{
			Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER, SinceMs: o.Clock.NowMillis() + 1,
		}))
		store(3, 5, b.epoch, 15, 5)
	})
}
