package fetch

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// acks acknowledges some offsets of partition 0.
func acks(first, last int64, types ...delivery.AckType) []PartitionRequest {
	return []PartitionRequest{{PartitionID{topicID, 0}, []delivery.Ack{{First: first, Last: last, Types: types}}}}
}

func (m *member) acknowledge(first, last int64, types ...delivery.AckType) *call {
	return m.send(Request{Partitions: acks(first, last, types...)})
}

func TestAcknowledgements(t *testing.T) {
	const accept, release, reject, unchanged = delivery.Accept, delivery.Release, delivery.Reject, "0:0-2x2"
	for _, tc := range []struct {
		name       string
		partitions []PartitionRequest
		denied     bool
		want       error
		// redelivered is what the member's session leaves to the group when it closes.
		redelivered string
	}{
		{name: "accept", partitions: acks(0, 2, accept)},
		{name: "reject", partitions: acks(0, 2, reject)},
		{name: "release", partitions: acks(0, 2, release), redelivered: unchanged},
		{name: "a type for each offset", partitions: acks(0, 2, accept, release, reject), redelivered: "0:1-1x2"},
		{name: "a repeated partition", partitions: slices.Concat(acks(0, 0, accept), acks(2, 2, accept)), redelivered: "0:1-1x2"},
		{name: "overlapping ranges", partitions: slices.Concat(acks(0, 1, accept), acks(1, 2, accept)), want: delivery.ErrInvalidAck, redelivered: unchanged},
		{name: "a renewal without IsRenewAck", partitions: acks(0, 2, delivery.Renew), want: delivery.ErrInvalidAck, redelivered: unchanged},
		{name: "another member's record", partitions: slices.Concat(acks(0, 2, accept), acks(3, 3, accept)), want: delivery.ErrNotLocked, redelivered: unchanged},
		{name: "no permission", partitions: acks(0, 2, accept), denied: true, want: errDenied, redelivered: unchanged},
		{name: "an unknown partition", partitions: named(9), want: replica.ErrUnknownPartition, redelivered: unchanged},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				first, second := b.member("a"), b.member("b")
				b.produce(0, 3)
				first.poll(0).wantRecords("0:0-2x1")
				b.produce(0, 1)
				second.poll(0).wantRecords("0:3-3x1")

				first.denied.Store(tc.denied)
				first.send(Request{Partitions: tc.partitions}).wantErrors(tc.want, nil)
				b.manager.Disconnect(first.conn)
				pass(0)
				second.fetch().wantRecords(tc.redelivered)
			})
		})
	}
}

// holding runs a test with a member that has locked the offsets 0 to 2 of partition 0.
func holding(t *testing.T, test func(t *testing.T, b *broker, m *member)) {
	t.Helper()
	onBroker(t, func(t *testing.T, b *broker) {
		b.produce(0, 3)
		m := b.member("a")
		m.poll(0).wantRecords("0:0-2x1")
		test(t, b, m)
	})
}

func TestAnAcknowledgementWaitsForItsOwnWrite(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		b.coordinator.inject(faults{writeTime: time.Second})
		first := m.acknowledge(0, 0, delivery.Accept)
		second := m.acknowledge(1, 1, delivery.Accept)
		third := m.acknowledge(2, 2, delivery.Accept)
		first.wantWaiting()

		pass(time.Second)
		first.wantRecords("")
		second.wantWaiting()
		b.wantStart(1)

		pass(time.Second)
		second.wantRecords("")
		third.wantRecords("")
		b.wantStart(3)
	})
}

func TestAFailedWriteFailsTheAcknowledgement(t *testing.T) {
	for _, tc := range []struct{ write, want error }{
		{sharestate.ErrUnavailable, sharestate.ErrUnavailable},
		{sharestate.ErrFencedLeaderEpoch, replica.ErrNotLeader},
		{sharestate.ErrFencedStateEpoch, replica.ErrNotLeader},
	} {
		t.Run(tc.write.Error(), func(t *testing.T) {
			holding(t, func(t *testing.T, b *broker, m *member) {
				b.coordinator.inject(faults{write: tc.write})
				m.acknowledge(0, 2, delivery.Accept).wantErrors(tc.want, nil)

				b.coordinator.inject(faults{})
				again := b.member("b").poll(0)
				pass(time.Minute)
				again.wantRejected(nil)
				if again.batches != "0-2" {
					t.Errorf("the batches %q are delivered again, want 0-2", again.batches)
				}
			})
		})
	}
}

func TestAFetchAcknowledgesBeforeItAcquires(t *testing.T) {
	holding(t, func(_ *testing.T, _ *broker, m *member) {
		m.send(Request{Partitions: acks(0, 2, delivery.Accept, delivery.Release, delivery.Accept), Fetch: limits()}).wantRecords("0:1-1x2")
	})
}

func TestLocksExpireAfter30Seconds(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		waiting := b.member("b").poll(0)
		pass(30*time.Second - time.Millisecond)
		waiting.wantWaiting()
		pass(time.Millisecond)
		waiting.wantRecords("0:0-2x2")
		m.acknowledge(0, 2, delivery.Accept).wantErrors(delivery.ErrNotLocked, nil)
	})
}

func TestARenewalExtendsLocksAndAcquiresNothing(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		pass(20 * time.Second)
		b.produce(0, 1)
		m.send(Request{Renewing: true, Partitions: acks(0, 1, delivery.Renew), Fetch: limits()}).wantRecords("")

		other := b.member("b")
		pass(29 * time.Second)
		other.poll(0).wantRecords("0:2-2x2 0:3-3x1")
		pass(time.Second)
		other.fetch().wantRecords("0:0-1x2")
	})
}

func TestWhichLeaderChangesReleaseLocks(t *testing.T) {
	for _, tc := range []struct {
		name          string
		leader, epoch int32
		want          error
	}{
		{"the next epoch, as after the move of a follower", 1, 1, nil},
		{"another broker may have led in between", 1, 2, delivery.ErrNotLocked},
		{"another leader", 2, 1, replica.ErrNotLeader},
	} {
		t.Run(tc.name, func(t *testing.T) {
			holding(t, func(_ *testing.T, b *broker, m *member) {
				b.elect(tc.leader, tc.epoch)
				m.acknowledge(0, 2, delivery.Accept).wantErrors(tc.want, nil)
			})
		})
	}
}

// The replicas of a partition may all move between disks while a member works on its records.
func TestLocksSurviveSeveralEpochsOfOneLeader(t *testing.T) {
	for between, want := range map[int32]error{1: nil, 2: delivery.ErrNotLocked} {
		holding(t, func(_ *testing.T, b *broker, m *member) {
			for i, leader := range []int32{1, between, 1} { // without waiting for the log, as during the pause of a move
				next := *b.img.Load().Partition(topicID, 0)
				next.Leader, next.ISR, next.LeaderEpoch, next.PartitionEpoch = leader, []int32{leader}, int32(i+1), next.PartitionEpoch+1
				next.Replicas, next.Directories = []int32{1, 2}, make([]metadata.ID, 2)
				img, delta := b.img.Load().Apply(b.img.Load().Index()+1, []*metadata.Record{metadata.PartitionRecord(topicID, &next)})
				b.img.Store(img)
				b.replicas.OnImage(img, delta)
			}
			b.publish()
			m.acknowledge(0, 2, delivery.Accept).wantErrors(want, nil)
		})
	}
}

func TestAMirrorsTruncationReleasesLocksOnce(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		b.elect(1, 1)
		b.publish(metadata.MirrorPartitionRecord(topicID, 0, &clusterv1.MirrorPartition{TruncatedEpoch: 1}))
		m.acknowledge(0, 2, delivery.Accept).wantErrors(delivery.ErrNotLocked, nil)
		m.poll(0).wantRecords("0:0-2x1")

		b.elect(1, 2)
		m.acknowledge(0, 2, delivery.Accept).wantErrors(nil, nil)
	})
}

func TestALeaderChangeFailsPendingAcknowledgements(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		b.coordinator.inject(faults{writeTime: time.Second})
		writing := m.acknowledge(0, 0, delivery.Accept)
		queued := m.acknowledge(1, 2, delivery.Accept)
		b.elect(2, 1)
		writing.wantErrors(replica.ErrNotLeader, nil)
		queued.wantErrors(replica.ErrNotLeader, nil)
	})
}
