package fetch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
)

func (b *broker) deleteRecords(before int64) {
	b.t.Helper()
	list := []replica.DeleteRecords{{Partition: b.partition(0), Offset: before}}
	b.replicas.DeleteRecords(b.t.Context(), list)
	b.must(list[0].Err)
}

func TestWhereANewGroupStarts(t *testing.T) {
	for reset, want := range map[string]int64{
		"earliest": 1, "latest": 4, "by_duration:PT25S": 2, "by_duration:PT1S": 4, "by_duration:P1D": 1,
	} {
		t.Run(reset, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.group["share.auto.offset.reset"] = reset
				for range 4 {
					b.produce(0, 1)
					pass(10 * time.Second)
				}
				b.deleteRecords(1)
				b.member("a").join(0)
				b.wantStart(want)
			})
		})
	}
}

func TestTheStartOffsetIsChosenOnceAndCommittedFirst(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group["share.auto.offset.reset"] = "latest"
		b.produce(0, 2)
		b.coordinator.inject(faults{write: sharestate.ErrUnavailable})
		c := b.member("a").poll(0)
		b.produce(0, 1)
		pass(time.Second)
		c.wantWaiting()

		b.coordinator.inject(faults{})
		pass(time.Second)
		c.wantRecords("0:2-2x1")
		b.wantStart(2)
	})
}

func TestOnlyAnUnavailableCoordinatorIsRetried(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 1)
		m := b.member("a")
		b.coordinator.inject(faults{read: sharestate.ErrNotInitialized})
		m.poll(0).wantErrors(nil, sharestate.ErrNotInitialized)

		b.coordinator.inject(faults{read: sharestate.ErrUnavailable})
		c := m.poll(0)
		pass(time.Second)
		b.coordinator.inject(faults{})
		pass(time.Second)
		c.wantRecords("0:0-0x1")
	})
}

func TestAStateThatCannotBeLoadedIsReported(t *testing.T) {
	for cause, want := range map[error]int{sharestate.ErrUnavailable: 1, sharestate.ErrFencedLeaderEpoch: 1, sharestate.ErrNotInitialized: 0} {
		onBroker(t, func(t *testing.T, b *broker) {
			m := b.member("a")
			fetchFor := func(seconds, problems int) {
				t.Helper()
				for range seconds {
					m.fetch()
					pass(time.Second)
				}
				if got := b.manager.Problems(); len(got) != problems {
					t.Fatalf("after %q: got %+v, want %d problems", cause, got, problems)
				}
			}
			b.coordinator.inject(faults{read: cause})
			fetchFor(10, 0)
			fetchFor(15, want)
			b.coordinator.inject(faults{})
			fetchFor(2, 0)
		})
	}
}

func TestLoadingTheStoredState(t *testing.T) {
	accepted := []delivery.Batch{{First: 2, Last: 4, State: delivery.Acknowledged, Deliveries: 1}}
	// The log has the offsets 0 to 2 from leader epoch 0, and 3 to 5 from epoch 1.
	for _, tc := range []struct {
		name   string
		stored delivery.Snapshot
		want   string
	}{
		{"a start offset", delivery.Snapshot{StartOffset: 5, EpochBound: 2}, "0:5-5x1"},
		{"accepted records", delivery.Snapshot{StartOffset: 1, Batches: accepted, EpochBound: 2}, "0:1-1x1 0:5-5x1"},
		{"a delivery count", delivery.Snapshot{StartOffset: 5, Batches: []delivery.Batch{{First: 5, Last: 5, Deliveries: 1}}, EpochBound: 2}, "0:5-5x2"},
		{"an earlier epoch without a loss", delivery.Snapshot{StartOffset: 2, EpochBound: 1}, "0:2-5x1"},
		{"a start offset in a lost tail", delivery.Snapshot{StartOffset: 5, EpochBound: 1}, "0:3-5x1"},
		{"acceptances in a lost tail", delivery.Snapshot{StartOffset: 1, Batches: accepted, EpochBound: 1}, "0:1-1x1 0:3-5x1"},
		{"the log's epochs", delivery.Snapshot{StartOffset: 5, EpochBound: 2, Epochs: []delivery.Epoch{{Epoch: 1, Start: 3}}}, "0:5-5x1"},
		{"version 0.3.0", delivery.Snapshot{StartOffset: 5}, "0:5-5x1"},
		{"version 0.3.0 beyond the log end", delivery.Snapshot{StartOffset: 9}, "0:3-5x1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.produce(0, 3)
				b.elect(1, 1)
				b.produce(0, 3)
				b.coordinator.reset(tc.stored)
				m := b.member("a")
				m.poll(0).wantRecords(tc.want)

				m.acknowledge(5, 5, delivery.Accept).wantRecords("")
				if s, _, _ := b.coordinator.Read(t.Context(), sharestate.Key{}, 1); s.EpochBound != 2 {
					t.Errorf("the next leader would discard the acceptance of a record of epoch 1: %+v", s)
				}
			})
		})
	}
}

func TestLoadingTheStateOfAnotherHistory(t *testing.T) {
	// The log has the offsets 0 to 3 from leader epoch 0, and 4 to 7 from epoch 2.
	for want, epochs := range map[string][]delivery.Epoch{
		"0:7-7x1": {{Epoch: 3, Start: 7}, {Epoch: 2, Start: 4}},
		"0:6-7x1": {{Epoch: 3, Start: 6}, {Epoch: 2, Start: 4}},
		"0:4-7x1": {{Epoch: 3, Start: 5}, {Epoch: 0, Start: 0}},
		"0:2-7x1": {{Epoch: 3, Start: 5}, {Epoch: 1, Start: 2}},
		"0:1-7x1": delivery.WithAgreed([]delivery.Epoch{{Epoch: 3, Start: 5}}, 1),
		"0:5-7x1": delivery.WithAgreed([]delivery.Epoch{{Epoch: 3, Start: 5}, {Epoch: 2, Start: 4}}, 1),
	} {
		onBroker(t, func(_ *testing.T, b *broker) {
			b.produce(0, 4)
			b.elect(1, 2)
			b.produce(0, 4)
			b.elect(1, 4)
			b.coordinator.reset(delivery.Snapshot{StartOffset: 7, EpochBound: 4, Epochs: epochs})
			b.member("a").poll(0).wantRecords(want)
		})
	}
}

func TestALeaderAddsItsEpochsToAStateWithoutThem(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.publish(metadata.FeatureRecord(metadata.QueueVersion, 1))
		b.produce(0, 4)
		b.elect(1, 1)
		b.produce(0, 4)
		b.coordinator.reset(delivery.Snapshot{StartOffset: 8, EpochBound: 2})
		b.member("a").join(0)
		s, _, _ := b.coordinator.Read(t.Context(), sharestate.Key{}, 1)
		if len(s.Epochs) == 0 || s.Epochs[0] != (delivery.Epoch{Epoch: 1, Start: 4}) || s.StartOffset != 8 {
			t.Errorf("the stored state is %+v", s)
		}
	})
}

func TestTheAgreedOffsetAdvancesOnlyWhileAllReplicasAreInSync(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.publish(metadata.FeatureRecord(metadata.QueueVersion, 1))
		m := b.member("a")
		for i, step := range []func(){
			func() {},
			func() { b.elect(1, 1) },
			func() { b.elect(1, 3) }, // loads the state again
		} {
			step()
			b.produce(0, 2)
			first := int64(2 * i)
			m.poll(0).wantRecords(fmt.Sprintf("0:%d-%dx1", first, first+1))
			m.acknowledge(first, first+1, delivery.Accept).wantRecords("")
			if s, _, _ := b.coordinator.Read(t.Context(), sharestate.Key{}, 0); s.Agreed() != 2 {
				t.Errorf("step %d has stored %+v, want the agreed offset 2", i, s)
			}
		}
	})
}

// An epoch without records disappears from the log, so the state must also list the epoch before it.
func TestCleanElectionsWithAReplicaOutOfSyncRedeliverNothing(t *testing.T) {
	for _, first := range []int32{0, 1} {
		onBroker(t, func(t *testing.T, b *broker) {
			b.publish(metadata.FeatureRecord(metadata.QueueVersion, 1))
			if first > 0 {
				b.elect(1, first)
			}
			b.produce(0, 4)
			b.elect(1, 2)
			m := b.member("a")
			m.poll(0).wantRecords("0:0-3x1")
			m.acknowledge(0, 3, delivery.Accept).wantRecords("")
			b.elect(1, 4)
			b.produce(0, 1)
			b.member("b").poll(0).wantRecords("0:4-4x1")
		})
	}
}

func TestANewMemberSeesAReset(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		m.acknowledge(0, 2, delivery.Accept).wantRecords("")
		b.produce(0, 1)
		b.coordinator.reset(delivery.Snapshot{StartOffset: 1})

		b.coordinator.inject(faults{read: sharestate.ErrUnavailable})
		c := b.member("b").poll(0)
		c.wantWaiting() // offset 3 is next only in the outdated state
		b.coordinator.inject(faults{})
		pass(time.Second)
		c.wantRecords("0:1-3x1")
	})
}

func TestAnOldSessionSeesAResetWithin30Seconds(t *testing.T) {
	holding(t, func(_ *testing.T, b *broker, m *member) {
		m.acknowledge(0, 2, delivery.Accept).wantRecords("")
		b.coordinator.reset(delivery.Snapshot{StartOffset: 1})
		pass(30 * time.Second)
		m.poll(0).wantRecords("0:1-2x1")
	})
}

func TestDeletedRecordsAreNotDelivered(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 5)
		m := b.member("a")
		m.join(0)
		b.deleteRecords(3)
		m.fetch().wantRecords("0:3-4x1")
	})
}

func (b *broker) wantLetters(want ...letter) {
	b.t.Helper()
	if got := b.letters.written(); !slices.Equal(got, want) {
		b.t.Fatalf("got the dead letters %v, want %v", got, want)
	}
}

func TestARejectedRecordIsSettledOnlyAfterItsDeadLetter(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.letters.accept(1)
		b.produce(0, 3)
		m := b.member("a")
		m.poll(0).wantRecords("0:0-2x1")
		m.acknowledge(0, 2, delivery.Reject).wantRecords("")
		b.manager.Disconnect(m.conn)
		pass(time.Minute)
		b.wantLetters(letter{offset: 0})
		b.wantStart(1)

		b.letters.accept(10)
		pass(5 * time.Second)
		b.wantLetters(letter{offset: 0}, letter{offset: 1}, letter{offset: 2})
		b.wantStart(3)
		if used := b.budget.Used(); used != 0 {
			t.Errorf("the idle partition still has %d bytes", used)
		}
	})
}

func TestTheFifthFailedDeliveryIsTheLast(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.letters.accept(10)
		b.produce(0, 1)
		m := b.member("a")
		for _, want := range []string{"0:0-0x1", "0:0-0x2", "0:0-0x3", "0:0-0x4", "0:0-0x5"} {
			m.poll(0).wantRecords(want)
			pass(30 * time.Second)
		}
		m.fetch().wantRecords("")
		b.wantLetters(letter{offset: 0, exhausted: true})
		b.wantStart(1)
	})
}

func TestDeadLettersResumeWithoutConsumersUntilAReset(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.letters.accept(1)
		b.produce(0, 2)
		b.coordinator.reset(delivery.Snapshot{Batches: []delivery.Batch{{First: 0, Last: 1, State: delivery.Archiving, Deliveries: 1}}, EpochBound: 1})
		b.manager.Resume(sharestate.Key{Group: "workers", Topic: topicID})
		pass(time.Second)
		b.wantLetters(letter{offset: 0})

		b.coordinator.reset(delivery.Snapshot{})
		b.letters.accept(10)
		pass(time.Minute)
		b.wantLetters(letter{offset: 0})
		b.wantStart(0)
	})
}
