package replication

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// The new leader writes at offsets that the former one has deleted. If that one rejoined the ISR without those records,
// its next election would lose them.
func TestAFormerLeaderCopiesTheRecordsBelowItsStart(t *testing.T) {
	for name, c := range map[string]struct {
		start   int64 // of the former leader, whose log ends at 6
		batches []int // of the new leader, from offset 1 on
	}{
		"some records remain":      {4, []int{1, 1, 1, 1, 1, 1, 1}},
		"start at the leader end":  {4, []int{1, 1, 1}},
		"start inside a batch":     {4, []int{7}},
		"no record remains":        {6, []int{1, 1, 1, 1, 1, 1, 1}},
		"empty and inside a batch": {6, []int{2, 5}},
		"empty and beyond the end": {6, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				id := b.topic("orders", map[string]string{"min.insync.replicas": "1"})
				b.acked(id, "orders", "common")
				b.disconnectFor(1)
				for range 5 {
					b.acked(id, "orders", "lost")
				}
				b.must(b.partition(1, "orders").LocalLog().TrimBefore(c.start))

				p := *b.image().Partition(id, 0)
				p.Leader, p.ISR, p.ELR, p.LeaderEpoch, p.PartitionEpoch = 2, []int32{2}, nil, p.LeaderEpoch+1, p.PartitionEpoch+1
				b.commit([]*metadatav1.Record{metadata.PartitionRecord(id, &p)})
				synctest.Wait()
				want := append([]string{"common"}, b.writeBatches(2, "orders", c.batches)...)
				b.rejoin(1)
				b.untilInSync(id)
				if got := b.has(1, "orders"); !slices.Equal(got, want) {
					t.Errorf("the former leader has %q, want %q", got, want)
				}
			})
		})
	}
}

// writeBatches appends one batch for each number of records, and returns their values.
func (b *brokers) writeBatches(leader int32, topic string, records []int) (values []string) {
	b.t.Helper()
	p := b.partition(leader, topic)
	for _, n := range records {
		build := record.NewBuilder()
		for range n {
			values = append(values, fmt.Sprint(len(values)))
			build.Add(1, nil, []byte(values[len(values)-1]))
		}
		batch, err := build.Build()
		b.must(err)
		write, err := p.Write(replica.AnyEpoch, []storage.Append{{Batch: batch}})
		b.must(err)
		b.must(write.Wait(b.t.Context()))
	}
	return values
}
