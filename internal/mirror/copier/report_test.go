package copier

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const open = clusterv1.MirrorPhase_MIRROR_PHASE_OPEN

// wantPhase checks the phase of partition 0.
func (b *broker) wantPhase(want clusterv1.MirrorPhase) {
	b.t.Helper()
	if state := b.state().Mirror(); state.GetPhase() != want {
		b.t.Fatalf("the partition is %v, want the phase %v", state, want)
	}
}

func TestProgressIsStoredAtFirstAndThenEvery30Seconds(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.produce(0, 1)
		pass(20 * time.Second)
		if stored := b.state().Mirror().GetProgress(); stored.GetSourceEnd() != 6 {
			t.Errorf("the stored progress is %v, want the first one, at offset 6", stored)
		}
		pass(10 * time.Second)
		if stored := b.state().Mirror().GetProgress(); stored.GetSourceEnd() != 7 || stored.GetSyncedOffset() != 7 {
			t.Errorf("the stored progress is %v, want a complete copy at offset 7", stored)
		}
	})
}

func TestOnlyCommittedRecordsCountAsSynced(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.elect(1, 1, 2)
		produced := time.Now().UnixMilli()
		b.source.produce(0, 1)
		pass(5 * time.Second)
		b.wantEnd(7)
		if s := b.status(0); s.GetHighWatermark() != 6 || s.GetSourceEnd() != 7 || s.GetSyncedMs() > produced {
			t.Errorf("got the status %v, want one record of lag since %d", s, produced)
		}
	})
}

// transact appends two transactional records to partition 0.
func (s *sourceState) transact(producer int64) {
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = producer, 3, 0, true
	s.append(0, builder, 2, 10)
}

func TestAFailoverRecordsAndAbortsOpenTransactions(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.change(func(s *sourceState) {
			s.transact(1) // 6-7
			s.transact(2) // 8-9
			s.appendBatch(0, record.NewMarker(1, 3, record.Marker{Commit: true}, time.Now().UnixMilli()))
		})
		pass(time.Second)
		b.source.restart(func(s *sourceState) { s.down = true })
		b.change(failover)

		b.wantPhase(open)
		state := b.state().Mirror()
		if point := state.GetPoint(); point.GetOffset() != 11 || point.GetLeaderEpoch() != 5 {
			t.Errorf("the cutover is at %v, want offset 11 in the source's epoch 5", point)
		}
		if list := state.GetAborted(); len(list) != 1 || list[0].GetProducerId() != 2 || list[0].GetFirstOffset() != 8 {
			t.Errorf("the aborted transactions are %v, want that of producer 2 from offset 8", list)
		}
		b.wantEnd(12)
		r, err := b.partition(0).ReadLeader(replica.ReadRequest{LeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20, Committed: true})
		b.must(err)
		defer r.Records.Release()
		if r.Records.Next != 12 || len(r.Aborted) != 1 || r.Aborted[0].ProducerID != 2 {
			t.Errorf("a read_committed consumer reads up to offset %d, and skips %v; want 12, and producer 2", r.Records.Next, r.Aborted)
		}
	})
}

func TestACutoverWaitsForTheISR(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.elect(1, 1, 2)
		b.source.produce(0, 1)
		pass(time.Second)
		b.change(failover)
		b.source.produce(0, 1)
		pass(5 * time.Second)
		b.wantPhase(sealing)

		b.elect(1, 1)
		b.wantPhase(open)
		b.wantEnd(7)
	})
}

func TestAFailbackRewindsTheGroupsBeforeItCopies(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.change(failover)
		b.source.restart(func(s *sourceState) {
			s.epoch++
			replaceTail(s)
		})
		b.cannotRewind.Store(true)
		b.do(&clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{
			Mirror: mirrorName, TopicId: topicID[:], Points: []*clusterv1.MirrorPoint{{Offset: 3, LeaderEpoch: 5}},
		}}})
		pass(20 * time.Second)
		b.wantPhase(truncating)
		b.wantLogged("the group coordinator is not available", 1)

		b.cannotRewind.Store(false)
		pass(5 * time.Second)
		b.wantPhase(copying)
		b.wantComplete(0)
	})
}
