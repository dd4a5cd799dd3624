package replication

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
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
		"empty at the leader end":  {6, []int{2, 3}},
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

				b.electUncleanly(id, 2)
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

// A fetch reports the durable start offset, which stays below the end of an empty log while the disk is full.
func TestAnEmptyFormerLeaderCopiesBeforeItsStartIsDurable(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"min.insync.replicas": "1"})
		b.acked(id, "orders", "common")
		b.disconnectFor(1)
		b.acked(id, "orders", "lost")
		b.acked(id, "orders", "lost")
		disk := b.nodes[1].disk
		disk.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "recovery-point*", Err: syscall.ENOSPC})
		if log := b.partition(1, "orders").LocalLog(); log.TrimBefore(3) == nil || log.Start() != 3 {
			t.Fatalf("the log starts at %d, and durably at %d", log.Start(), log.DurableStart())
		}

		b.electUncleanly(id, 2)
		want := append([]string{"common"}, b.writeBatches(2, "orders", []int{2})...)
		b.rejoin(1)
		time.Sleep(5 * time.Second)
		disk.Heal()
		b.untilInSync(id)
		if got := b.has(1, "orders"); !slices.Equal(got, want) {
			t.Errorf("the former leader has %q, want %q", got, want)
		}
	})
}

// Below the minimum ISR, the new leader accepts writes with acks=1, but its high watermark stays below them.
func TestAnEmptyFormerLeaderCopiesUncommittedRecords(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		id := b.topic("orders", map[string]string{"min.insync.replicas": "1"})
		b.acked(id, "orders", "common")
		b.disconnectFor(3)
		b.disconnectFor(1)
		b.acked(id, "orders", "lost")
		b.acked(id, "orders", "lost")
		b.must(b.partition(1, "orders").LocalLog().TrimBefore(3))

		b.commit([]*metadatav1.Record{metadata.ConfigRecord("orders", map[string]string{"min.insync.replicas": "2"})})
		b.electUncleanly(id, 2)
		b.write(2, "orders", "a", "b", "c")
		b.rejoin(1)
		time.Sleep(time.Minute)
		if got, want := b.has(1, "orders"), []string{"common", "a", "b", "c"}; !slices.Equal(got, want) {
			t.Errorf("the former leader has %q, want %q", got, want)
		}
	})
}

func (b *brokers) electUncleanly(topic metadata.ID, leader int32) {
	p := *b.image().Partition(topic, 0)
	p.Leader, p.ISR, p.ELR, p.LeaderEpoch, p.PartitionEpoch = leader, []int32{leader}, nil, p.LeaderEpoch+1, p.PartitionEpoch+1
	b.commit([]*metadatav1.Record{metadata.PartitionRecord(topic, &p)})
	synctest.Wait()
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
