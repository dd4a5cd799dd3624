package fetch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// waits describes partition 0, of which the group has finished nothing.
func (b *broker) waits() delivery.Waits {
	b.t.Helper()
	w, err := b.manager.Waits(b.t.Context(), sharestate.Key{Group: "workers", Topic: topicID}, 0, 0)
	b.must(err)
	return w
}

// configure changes a setting of the group while it runs.
func (b *broker) configure(name, value string) {
	b.t.Helper()
	group := metadata.Resource{Configs: map[string]string{name: value}}
	group.Type, group.Name = metadata.ResourceGroup, "workers"
	b.publish(group.Record())
}

// produceAt commits a record whose timestamp is ahead of the clock by skew.
func (b *broker) produceAt(skew time.Duration) {
	b.t.Helper()
	builder := record.NewBuilder()
	builder.Add(time.Now().Add(skew).UnixMilli(), nil, nil)
	b.write(0, storage.Append{Batch: b.batch(builder, 0)})
}

// wantAfter checks that a waiting fetch gets its records exactly after a time.
func (c *call) wantAfter(d time.Duration, want string) {
	c.t.Helper()
	pass(d - time.Millisecond)
	c.wantWaiting()
	pass(time.Millisecond)
	c.wantRecords(want)
}

// wantBackoff checks that a fetch gets its records at the reported time, which is a wait plus its jitter.
func (m *member) wantBackoff(wait time.Duration, want string) {
	m.b.t.Helper()
	c := m.poll(0)
	next := m.b.waits().Next
	if next < wait || next > wait+wait/10 {
		m.b.t.Fatalf("the next record is due in %v, want %v and its jitter", next, wait)
	}
	c.wantAfter(next, want)
}

func (m *member) closeSession(partitions []PartitionRequest) {
	m.epoch = CloseEpoch
	m.send(Request{Partitions: partitions}).wantRecords("")
}

func TestFailedRecordsWaitWhileOthersFlow(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.group[config.ShareBackoff], b.group["share.retry.backoff.max.ms"] = "5000", "15000"
		b.letters.accept(1)
		m := b.member("a")
		b.produce(0, 1)
		m.poll(0).wantRecords("0:0-0x1")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		for offset := int64(1); offset < 5000; offset += 500 { // more than share.partition.max.record.locks
			b.produce(0, 500)
			m.poll(0).wantRecords(fmt.Sprintf("0:%d-%dx1", offset, offset+499))
			m.acknowledge(offset, offset+499, delivery.Accept).wantRecords("")
		}
		m.wantBackoff(5*time.Second, "0:0-0x2")
		pass(30 * time.Second) // the lock expires
		m.wantBackoff(10*time.Second, "0:0-0x3")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		m.wantBackoff(15*time.Second, "0:0-0x4")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		m.wantBackoff(15*time.Second, "0:0-0x5")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		if got := b.letters.written(); !slices.Equal(got, []letter{{0, true}}) {
			t.Errorf("the dead letters are %v", got)
		}
		b.wantStart(5001)
	})
}

func TestWhichReleasesWait(t *testing.T) {
	for name, tc := range map[string]struct {
		release func(*member)
		wait    time.Duration
		want    string
	}{
		"a clean close":          {func(m *member) { m.closeSession(nil) }, 0, "0:0-2x2"},
		"a release in the close": {func(m *member) { m.closeSession(acks(0, 2, delivery.Release)) }, 0, "0:0-2x2"},
		"a leader change":        {func(m *member) { m.b.elect(1, 2) }, 0, "0:0-2x1"},
		"a broken connection":    {func(m *member) { m.b.manager.Disconnect(m.conn) }, 5 * time.Second, "0:0-2x2"},
		"a release before a leader change": {func(m *member) {
			m.acknowledge(0, 2, delivery.Release).wantRecords("")
			pass(4 * time.Second)
			m.b.elect(1, 2)
		}, 5 * time.Second, "0:0-2x2"},
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.group[config.ShareBackoff] = "5000"
				first, second := b.member("a"), b.member("b")
				b.produce(0, 3)
				first.poll(0).wantRecords("0:0-2x1")
				tc.release(first)
				pass(0)
				if tc.wait == 0 {
					second.poll(0).wantRecords(tc.want)
				} else {
					second.wantBackoff(tc.wait, tc.want)
				}
			})
		})
	}
}

// A consumer that runs for less than the wait must not restart the wait with each run.
func TestWaitsEndWithoutConsumers(t *testing.T) {
	for setting, want := range map[string]string{config.ShareBackoff: "0:0-0x2", config.ShareDelay: "0:0-0x1"} {
		t.Run(setting, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.group[setting] = "600000"
				m := b.member("a")
				b.produceAt(1000 * time.Hour)
				c := m.poll(0)
				if setting == config.ShareBackoff {
					c.wantRecords("0:0-0x1")
					m.acknowledge(0, 0, delivery.Release).wantRecords("")
				}
				m.closeSession(nil)
				pass(11 * time.Minute)
				if used := b.budget.Used(); used != 0 {
					t.Errorf("the idle partition still uses %d bytes", used)
				}
				b.member("b").poll(0).wantRecords(want)
			})
		})
	}
}

// failEveryOther produces the first records of partition 0, and releases those at even offsets.
func (m *member) failEveryOther(records int64) {
	m.b.t.Helper()
	everyOther := slices.Repeat([]delivery.AckType{delivery.Release, delivery.Accept}, 250)
	for offset := int64(0); offset < records; offset += 500 {
		m.b.produce(0, 500)
		m.poll(0).wantRecords(fmt.Sprintf("0:%d-%dx1", offset, offset+499))
		m.acknowledge(offset, offset+499, everyOther...).wantRecords("")
	}
}

func TestRecordsInBackoffLeaveMemoryForOtherQueues(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.budget.Limit = 256 << 10
		b.group[config.ShareBackoff] = "3600000"
		m := b.member("a")
		m.failEveryOther(1500)
		b.produce(0, 1)
		m.fetch().wantRecords("")
		b.wantWarning("raise memory.limit on node 1")

		b.produce(1, 500, 1)
		other := b.member("b")
		other.poll(1).wantRecords("1:0-499x1")
		release := named(1)
		release[0].Acks = []delivery.Ack{{Last: 499, Types: []delivery.AckType{delivery.Release}}}
		other.send(Request{Partitions: release}).wantRecords("")
		other.poll(1).wantRecords("1:500-500x1")

		used := b.budget.Used()
		m.closeSession(nil)
		b.coordinator.reset(delivery.Snapshot{})
		pass(confirmInterval)
		if freed := used - b.budget.Used(); freed < b.budget.Limit/backoffFraction {
			t.Errorf("the reset has freed %d bytes", freed)
		}
	})
}

func TestAnIdlePartitionYieldsItsMemory(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.budget.Limit = 2 * partitionBytes
		b.group[config.ShareBackoff] = "3600000"
		b.produce(0, 1)
		b.produce(1, 1)
		m, other := b.member("a"), b.member("b")
		m.poll(0).wantRecords("0:0-0x1")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		m.closeSession(nil)
		other.send(Request{Partitions: named(1), Fetch: limits()}).wantErrors(nil, ErrMemoryLimit)
		pass(confirmInterval)
		other.poll(1).wantRecords("1:0-0x1")
	})
}

func TestAnOldSessionSeesAResetDuringABackoff(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group[config.ShareBackoff] = "3600000"
		m := b.member("a")
		m.failEveryOther(500)
		b.coordinator.reset(delivery.Snapshot{StartOffset: 499})
		pass(confirmInterval)
		m.poll(0).wantRecords("0:499-499x1")
	})
}

func TestManyWaitingRecordsAreCheapAndBounded(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.group[config.ShareBackoff] = "600000"
		m := b.member("a")
		m.failEveryOther(20_000)
		calls, batches := b.coordinator.usage()
		if batches > 3*20_000 {
			t.Errorf("20,000 changes have written %d batches", batches)
		}
		b.produce(0, 1)
		m.fetch().wantRecords("")
		if w := b.waits(); w.Records != 10_000 || !w.Full || b.budget.Used() < 400_000 {
			t.Errorf("the waits are %+v, and use %d bytes", w, b.budget.Used())
		}
		b.wantWarning(`share group "workers" receives only retries`)
		pass(9 * time.Minute)
		if now, _ := b.coordinator.usage(); now != calls {
			t.Errorf("the waiting records have caused %d reads and writes", now-calls)
		}

		_, batches = b.coordinator.usage()
		c := m.poll(0)
		if now, written := b.coordinator.usage(); now != calls+1 || written != batches {
			t.Errorf("the check of the state epoch has taken %d calls, and written %d batches", now-calls, written-batches)
		}
		b.configure(config.ShareBackoff, "60000")
		if got := c.response().Partitions[0].Acquired; len(got) == 0 || got[0].Deliveries != 2 {
			t.Errorf("after a change of the backoff, the fetch has acquired %v", got)
		}
	})
}

func TestTheLockLimitHoldsForTheRecordsOfARemovedBackoff(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.publish(metadata.FeatureRecord(metadata.QueueVersion, 1))
		b.group["share.partition.max.record.locks"] = "100"
		b.produce(0, 150, 1)
		b.coordinator.reset(delivery.Snapshot{Batches: []delivery.Batch{{Last: 149, State: delivery.Available, Deliveries: 1}}})
		m := b.member("a")
		m.poll(0).wantRecords("0:0-99x2")
		m.fetch().wantRecords("")
		m.acknowledge(0, 99, delivery.Accept).wantRecords("")
		m.poll(0).wantRecords("0:100-149x2 0:150-150x1")
	})
}

// A last delivery takes a separate fetch, and new records come after it.
func TestRetriesDoNotWaitForMinBytes(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group[config.ShareBackoff], b.group["share.delivery.count.limit"] = "5000", "3"
		b.produce(0, 2, 1)
		b.coordinator.reset(delivery.Snapshot{Batches: []delivery.Batch{{Last: 1, State: delivery.Available, Deliveries: 2}}, DueBelow: 2})
		m, f := b.member("a"), limits()
		f.MinBytes, f.MaxWait = 1<<20, time.Minute
		large := Request{Partitions: named(0), Fetch: f}
		m.send(large).wantRecords("0:0-0x3")
		m.send(large).wantRecords("0:1-1x3")
		m.acknowledge(0, 1, delivery.Accept).wantRecords("")
		m.send(large).wantAfter(time.Minute, "0:2-2x1")

		m.acknowledge(2, 2, delivery.Release).wantRecords("")
		c := m.send(large)
		pass(5500 * time.Millisecond)
		c.wantRecords("0:2-2x2")
	})
}

// A fetch that has reached its deadline has no time for a second round.
func TestAFetchThatCannotWaitSkipsUnreadableRetries(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.group[config.ShareBackoff] = "5000"
		topic := metadata.Resource{Configs: map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "1000"}}
		topic.Type, topic.Name = metadata.ResourceTopic, "jobs"
		b.publish(topic.Record())
		m := b.member("a")
		b.produce(0, 1)
		m.poll(0).wantRecords("0:0-0x1")
		m.acknowledge(0, 0, delivery.Release).wantRecords("")
		pass(time.Minute)
		b.produce(0, 1)

		log, _, err := b.partition(0).LeaderLog(0)
		b.must(err)
		log.SetTiered(0, 1) // the broker has no object store, so it cannot read what it evicts
		pass(10 * time.Minute)
		b.must(log.Evict(1))
		if start := log.LocalStart(); start != 1 {
			t.Fatalf("the local log starts at offset %d", start)
		}
		m.fetch().wantRecords("0:1-1x1")
	})
}

func TestDeletedRecordsAreReportedUnlessTheGroupWasReset(t *testing.T) {
	for reset, want := range map[bool]int{false: 1, true: 0} {
		onBroker(t, func(t *testing.T, b *broker) {
			b.group[config.ShareBackoff] = "3600000"
			m := b.member("a")
			m.failEveryOther(500)
			m.closeSession(nil)
			if reset {
				b.coordinator.reset(delivery.Snapshot{StartOffset: 500})
			}
			b.deleteRecords(500)
			pass(3 * confirmInterval)
			logs := b.logs.String()
			if strings.Count(logs, "deleted while they waited") != want || strings.Count(logs, "records=250 ") != want {
				t.Errorf("with reset=%t, the broker logs %q", reset, logs)
			}
		})
	}
}

func (b *broker) wantWarning(want string) {
	b.t.Helper()
	if _, warnings := problem.Summarize(b.manager.Problems()); len(warnings) != 1 || !strings.Contains(warnings[0], want) {
		b.t.Errorf("the warnings are %q, want %q", warnings, want)
	}
}

func TestDelay(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.group[config.ShareDelay] = "25600"
		const delay = 25600 * time.Millisecond
		b.produceAt(-time.Minute)
		b.produceAt(-10 * time.Second)
		b.produceAt(-5 * time.Second)
		if got, want := b.waits(), (delivery.Waits{Records: 2, Next: delay - 10*time.Second, Last: delay - 5*time.Second}); got != want {
			t.Errorf("without consumers, the waits are %+v, want %+v", got, want)
		}
		m := b.member("a")
		m.poll(0).wantRecords("0:0-0x1")
		m.poll(0).wantAfter(delay-10*time.Second, "0:1-1x1")
		m.poll(0).wantAfter(5*time.Second, "0:2-2x1")
		m.acknowledge(0, 2, delivery.Accept, delivery.Accept, delivery.Release).wantRecords("")
		m.poll(0).wantRecords("0:2-2x2")
		m.acknowledge(2, 2, delivery.Accept).wantRecords("")

		// Timestamps in the future count as the arrival, also if no fetch has seen them yet.
		b.produceAt(1000 * time.Hour)
		pass(10 * time.Second)
		b.produceAt(2000 * time.Hour)
		b.produceAt(0)
		m.poll(0).wantAfter(delay-10*time.Second, "0:3-3x1")
		m.poll(0).wantAfter(10*time.Second, "0:4-5x1")

		b.produceAt(0)
		c := m.poll(0)
		b.configure(config.ShareDelay, "1000")
		c.wantAfter(time.Second, "0:6-6x1")
	})
}

func TestAShorterDelayAppliesToFutureTimestamps(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group[config.ShareDelay] = "86400000"
		pass(time.Second)
		b.produceAt(time.Hour)
		c := b.member("a").poll(0)
		b.configure(config.ShareDelay, "1280")
		c.wantAfter(1280*time.Millisecond, "0:0-0x1")
	})
}

func TestRecordsAtTheOffsetsOfLostOnesAreDelayed(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.group[config.ShareDelay] = "1280"
		b.coordinator.reset(delivery.Snapshot{EpochBound: 1, DueBelow: 5})
		b.elect(1, 1)
		b.produceAt(time.Hour)
		b.member("a").poll(0).wantAfter(1280*time.Millisecond, "0:0-0x1")
	})
}

func TestOldTimestampsWaitBehindANewOne(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.group[config.ShareDelay] = "60000"
		b.produceAt(-time.Second)
		for range 5 {
			b.produceAt(-time.Hour)
		}
		if got, want := b.waits(), (delivery.Waits{Records: 6, Next: 59 * time.Second, Last: 59 * time.Second}); got != want {
			t.Errorf("the waits are %+v, want %+v", got, want)
		}
	})
}

func TestTheLastDueTimeIsThatOfTheDelivery(t *testing.T) {
	const delay = 25600 * time.Millisecond
	for name, tc := range map[string]struct {
		tail func(b *broker)
		last time.Duration
	}{
		"markers": {func(b *broker) {
			for producer := range int64(3) {
				b.end(producer, true)
			}
		}, delay - 15*time.Second},
		"old timestamp":    {func(b *broker) { b.produceAt(-time.Hour) }, delay - 15*time.Second},
		"future timestamp": {func(b *broker) { b.produceAt(time.Hour) }, delay - 10*time.Second},
	} {
		onBroker(t, func(t *testing.T, b *broker) {
			b.group[config.ShareDelay] = "25600"
			b.produceAt(-10 * time.Second)
			b.produceAt(-5 * time.Second)
			tc.tail(b)
			b.member("a").poll(0).wantWaiting()
			pass(10 * time.Second)
			if got := b.waits(); got.Next != delay-20*time.Second || got.Last != tc.last {
				t.Errorf("%s: the waits are %+v, want the last after %v", name, got, tc.last)
			}
		})
	}
}

func TestSearchForward(t *testing.T) {
	for want := int64(3); want <= 40; want++ {
		if got := searchForward(3, 40, func(offset int64) bool { return offset >= want }); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
