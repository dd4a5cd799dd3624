package relay

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAFailingStoreCostsNoAvailability(t *testing.T) {
	const uploads, downloads = "until the object store recovers", "which cannot download them"
	for name, fault := range map[string]struct {
		rule    *storetest.Rule // nil: the store corrupts objects
		problem string
	}{
		"hangs":          {&storetest.Rule{Mode: storetest.Hang}, uploads},
		"fails":          {&storetest.Rule{Mode: storetest.Fail}, uploads},
		"completes late": {&storetest.Rule{Ops: storetest.Put, Mode: storetest.Late}, uploads},
		"is slow":        {&storetest.Rule{Ops: storetest.Put, Delay: 2500 * time.Millisecond}, uploads},
		"downloads hang": {&storetest.Rule{Ops: storetest.Get, Mode: storetest.Hang}, downloads},
		"loses objects":  {&storetest.Rule{Ops: storetest.Get, Mode: storetest.Fail, Err: objectstore.ErrNotFound}, downloads},
		"corrupts":       {nil, "corrupt data"},
		"locks objects":  {&storetest.Rule{Ops: storetest.Delete, Mode: storetest.Fail, Err: objectstore.ErrLocked}, "accumulate"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Properties: map[string]string{"remote.storage.sweep.interval.ms": "4000"}}, 1, relayOn)
				stop := c.stream(200 * time.Millisecond)
				time.Sleep(time.Second)
				if fault.rule != nil {
					c.store.Inject(*fault.rule)
				}
				c.bucket.corrupts.Store(fault.rule == nil)
				time.Sleep(12 * time.Second)
				if got := c.problems(c.leader(0)); !strings.Contains(got, fault.problem) {
					t.Errorf("got the problems %q, want %q", got, fault.problem)
				}
				if longest := stop(); longest > 5*time.Second {
					t.Errorf("a record waited for %v", longest)
				}
				c.store.Heal()
				c.bucket.corrupts.Store(false)
				time.Sleep(12 * time.Second)
				if got := c.problems(c.leader(0)); got != "" {
					t.Errorf("after the recovery: %s", got)
				}
				c.wantRelayed()
				c.check()
				c.awaitClean()
			})
		})
	}
}

// The store repeats such requests for longer than the relay waits.
func TestProblemsNameTheCauseOfRepeatedRequests(t *testing.T) {
	for name, op := range map[string]storetest.Op{"upload": storetest.Put, "download": storetest.Get} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{}, 1, relayOn)
				c.store.Inject(storetest.Rule{Ops: op, Mode: storetest.Fail, Err: objectstore.Transient(errors.New("connection refused"))})
				for range 3 {
					c.write(c.Kafka)
				}
				if got := c.problems(c.leader(0)); !strings.Contains(got, "connection refused") {
					t.Errorf("got the problems %q", got)
				}
			})
		})
	}
}

func TestASlowUploadIsRepeated(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang, Times: 2})
		c.wantRelayed()
		if puts := c.store.Count(storetest.Put); puts != 3 {
			t.Errorf("got %d PUTs, want 3", puts)
		}
		c.check()
		c.awaitClean()
	})
}

func TestAShortRequestTimeoutOutlastsAHangingStore(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Mode: storetest.Hang})
		if took := c.write(c.NewClient(kgo.ProduceRequestTimeout(time.Second))); took > 900*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
		c.check()
	})
}

func TestAFollowerThatLostItsTicketsGetsTheBytes(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		replicas := c.Image().TopicByName(orders).Partitions[0].Replicas
		follower, other := c.Node(replicas[1]), replicas[2]
		if controller, _ := c.Image().Controller(); follower.ID == controller {
			follower, other = c.Node(replicas[2]), replicas[1]
		}
		// The other follower's slow download delays the append until this one has restarted.
		c.storeOf[other].Inject(storetest.Rule{Ops: storetest.Get, Delay: 900 * time.Millisecond})
		done := make(chan error)
		c.Kafka.Produce(c.Ctx, &kgo.Record{Topic: orders, Value: value(0, 0)}, func(_ *kgo.Record, err error) { done <- err })
		c.written[0]++
		c.Await("the follower has staged the batch", func() bool { return follower.Counter("chronik_zone_relay_memory_bytes") > 0 })
		time.Sleep(50 * time.Millisecond) // its answer reaches the leader
		follower.Kill()
		follower.Start()
		c.Must(<-done)
		c.Must(c.AwaitReady(c.Ctx))
		c.check()
		if got := c.metric("chronik_zone_relay_failures_total", "redeem"); got != 1 {
			t.Errorf("%v tickets were not staged, want 1", got)
		}
	})
}

func TestLeadersChangeWhileBatchesAreHeld(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"remote.storage.sweep.interval.ms": "4000"}}, 2, relayOn)
		stop := c.stream(150 * time.Millisecond)
		time.Sleep(time.Second)
		leader := c.leader(0)
		c.Must(leader.Stop())
		c.StartNodes(leader)
		c.awaitHealthy()

		c.store.Inject(storetest.Rule{Ops: storetest.Delete, Mode: storetest.Hang})
		time.Sleep(time.Second)
		leader = c.leader(0)
		leader.Kill()
		c.store.Heal()
		time.Sleep(time.Second)
		c.StartNodes(leader)
		stop()
		c.awaitHealthy()
		c.check()
		c.awaitClean()
	})
}

// openEpochLate removes a follower of a topic's first partition. That starts a new epoch, which the leader of orders-0 opens only
// after the delay, because it creates another log first. The caller must call wait.
func (c *cluster) openEpochLate(topic string, delay time.Duration) (wait func()) {
	c.leader(0).Disk().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Delay: delay, Times: 1})
	admin := kadm.NewClient(c.NewClient())
	var creating sync.WaitGroup
	creating.Go(func() {
		if _, err := admin.CreateTopic(c.Ctx, 1, 3, nil, "slow"); err != nil {
			c.T.Error(err)
		}
	})
	time.Sleep(100 * time.Millisecond)
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(topic, 0, c.Image().TopicByName(topic).Partitions[0].Replicas[:2])
	results, err := c.Admin.AlterPartitionAssignments(c.Ctx, request)
	c.Must(errors.Join(err, results.Error()))
	return creating.Wait
}

func TestHeldBatchesWaitForTheLeadersNewEpoch(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 400 * time.Millisecond})
		conn := c.dial()
		conn.send(produce(-1, time.Minute, c.batch(value(0, 0))))
		c.written[0]++
		defer c.openEpochLate(orders, 800*time.Millisecond)()
		if got := conn.produced(); got.ErrorCode != 0 {
			t.Fatalf("got code %d", got.ErrorCode)
		}
		c.check()
	})
}

func TestSweepsRemoveTheObjectsOfADeadLeader(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const interval = 5 * time.Second
		c := start(t, testcluster.Options{Properties: map[string]string{"remote.storage.sweep.interval.ms": "5000"}}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Delete, Mode: storetest.Fail, Times: 1})
		c.write(c.Kafka)
		c.Must(c.setRelay(orders, false))
		c.leader(0).Kill()
		if got := c.objects(); len(got) != 1 {
			t.Fatalf("got the objects %q, want one", got)
		}
		time.Sleep(2 * interval)
		if got := c.objects(); len(got) != 0 {
			t.Errorf("after two sweeps: %q", got)
		}
		time.Sleep(2 * interval)
		lists := c.store.Count(storetest.List)
		time.Sleep(2 * interval)
		if more := c.store.Count(storetest.List) - lists; more != 0 {
			t.Errorf("%d sweeps ran long after the relay was disabled", more)
		}
	})
}

func TestSweepsFollowARestartAfterTheRelayWasDisabled(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const interval = 10 * time.Second
		c := start(t, testcluster.Options{Properties: map[string]string{"remote.storage.sweep.interval.ms": "10000"}}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Delete, Mode: storetest.Fail, Times: 1})
		c.write(c.Kafka)
		c.Must(c.setRelay(orders, false))
		c.Must(c.Stop())
		if got := c.objects(); len(got) != 1 {
			t.Fatalf("got the objects %q, want one", got)
		}
		c.StartAll()
		time.Sleep(2*interval + time.Second)
		if got := c.objects(); len(got) != 0 {
			t.Errorf("after two sweeps: %q", got)
		}
	})
}
