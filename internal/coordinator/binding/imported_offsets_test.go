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
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestKafkasOffsetsEndWithTheImportedTopic(t *testing.T) {
	for name, c := range map[string]struct {
		importEpochs []int32
		expires      bool
		recreated    bool
		want         int64
	}{
		"the imported topic":       {importEpochs: []int32{1}, want: 7},
		"a later topic":            {importEpochs: []int32{1}, recreated: true, want: -1},
		"an import without epochs": {recreated: true, want: 7},
		"an expiry time":           {importEpochs: []int32{1}, expires: true, recreated: true, want: 7}, // Chronik may have written it
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				o := b.tables.o
				o.Registerer = prometheus.NewRegistry()
				g := NewGroups(o, GroupSettings{
					MemberBytes: 1 << 20, ShareState: &ShareState{}, OffsetsRetention: time.Hour, OffsetsRetentionCheck: time.Minute,
				})
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { _ = g.Run(ctx) })
				defer running.Wait()
				defer cancel()
				publish := func(records ...*metadata.Record) {
					before := b.img
					b.publish(records...)
					g.OnImage(b.img, metadata.Diff(before, b.img))
					time.Sleep(time.Second)
				}

				offsets, topic, later := metadata.ID{2}, metadata.ID{3}, metadata.ID{4}
				publish(metadata.TopicRecord(topic, "t", c.importEpochs...), b.leadership(topic, 1),
					metadata.TopicRecord(offsets, group.Topic, c.importEpochs...), b.leadership(offsets, 1))
				_, err := Await(ctx, g.Submit, "g", func(m *group.Machine, now coordinator.Now, done func(int64, error)) coordinator.Result {
					req := group.CommitRequest{Group: "g", Generation: -1, RetentionMillis: -1, Offsets: []group.Offset{{Topic: "t", Offset: 7}}}
					if c.expires {
						req.RetentionMillis = time.Hour.Milliseconds()
					}
					return m.Commit(now, req, func(a group.CommitAnswer) { done(0, a.Err) })
				})
				b.must(err)

				publish(b.leadership(offsets, metadata.NoLeader))
				if c.recreated {
					publish(&metadata.Record{Kind: &metadatav1.Record_TopicRemoved{TopicRemoved: &metadatav1.TopicRemoved{Id: topic[:]}}})
					publish(metadata.TopicRecord(later, "t"), metadata.PartitionRecord(later, b.img.TopicByID(offsets).Partitions[0]))
				}
				publish(b.leadership(offsets, 1))
				time.Sleep(2 * time.Minute)
				got, err := Await(ctx, g.Submit, "g", func(m *group.Machine, now coordinator.Now, done func(int64, error)) coordinator.Result {
					req := group.FetchRequest{Group: "g", Partitions: []group.TopicPartition{{Topic: "t"}}}
					return m.Fetch(now, req, func(a group.FetchAnswer) { done(a.Offsets[0].Offset, a.Err) })
				})
				if got != c.want || err != nil {
					t.Errorf("the offset is %d, want %d; error: %v", got, c.want, err)
				}
			})
		})
	}
}
