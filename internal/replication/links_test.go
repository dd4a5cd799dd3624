package replication

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/replica"
)

func (b *brokers) wantISR(topic metadata.ID, want ...int32) {
	b.t.Helper()
	if got := b.image().Partition(topic, 0).ISR; !slices.Equal(got, want) {
		b.t.Errorf("the ISR is %v, want %v", got, want)
	}
}

func (b *brokers) wantBrokenLinks(id int32, want ...int32) {
	b.t.Helper()
	if got := b.nodes[id].replicas.BrokenLinks(); !slices.Equal(got, want) {
		b.t.Errorf("broker %d reports broken links to %v, want %v", id, got, want)
	}
}

func TestABrokenLinkShrinksTheISR(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		orders, idle := b.topic("orders", nil), b.topic("idle", nil)
		strict := b.topic("strict", map[string]string{"min.insync.replicas": "3"})
		b.disconnectFor(3)
		b.write(1, "strict", "a")
		began := time.Now()
		b.acked(orders, "orders", "a")
		if took := time.Since(began); took > 2100*time.Millisecond {
			t.Errorf("the write waited for %v", took)
		}
		time.Sleep(3 * time.Second)
		b.wantBrokenLinks(1, 3)
		b.wantISR(orders, 1, 2)
		b.wantISR(strict, 1, 2, 3) // a smaller ISR would not let the write complete
		b.wantISR(idle, 1, 2, 3)   // no write waits

		began = time.Now()
		b.acked(idle, "idle", "a")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the first write after the link was found broken waited for %v", took)
		}
		b.rejoin(3)
		if took := b.untilInSync(orders); took > 2*time.Second {
			t.Errorf("the follower returned to the ISR after %v", took)
		}
		b.wantBrokenLinks(1)
	})
}

// These followers send no fetch for longer than a broken link is tolerated, but their links work.
func TestABusyFollowerStaysInTheISR(t *testing.T) {
	for name, x := range map[string]struct {
		slowLinks bool
		delay     func(b *brokers)
	}{
		"slow link": {true, func(b *brokers) { b.write(1, "t", strings.Repeat("x", 2<<20)) }},
		"hung write": {false, func(b *brokers) {
			b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "t-0/*.log", Delay: 5 * time.Second, Times: 1})
		}},
		"hung flush": {false, func(b *brokers) {
			b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Delay: 5 * time.Second, Times: 1})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				id := b.topic("t", map[string]string{"min.insync.replicas": "1"})
				x.delay(b)
				began := time.Now()
				b.acked(id, "t", "a")
				if took := time.Since(began); took < 4*time.Second {
					t.Errorf("the write waited only for %v", took)
				}
				if shrinks := b.metric(1, "chronik_replica_isr_shrinks_total"); shrinks > 0 {
					t.Errorf("the ISR shrank %v times", shrinks)
				}
			}, func(b *brokers) { b.slow = x.slowLinks })
		})
	}
}

func TestAFollowerThatStopsFollowingRejectsConsumers(t *testing.T) {
	for name, x := range map[string]struct {
		configs map[string]string
		stop    func(b *brokers, topic metadata.ID) (resume func())
	}{
		"full disk": {nil, func(b *brokers, _ metadata.ID) func() {
			return b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "t-0/*.log", Err: syscall.ENOSPC}).Heal
		}},
		"broken link at the min ISR": {map[string]string{"min.insync.replicas": "3"}, func(b *brokers, _ metadata.ID) func() {
			b.disconnectFor(3)
			return func() { b.rejoin(3) }
		}},
		"out of the ISR": {nil, func(b *brokers, topic metadata.ID) func() {
			stall := b.nodes[3].disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "t-0/*.log", Stall: true})
			b.acked(topic, "t", "waits for the lag")
			return stall.Heal
		}},
	} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				id := b.topic("t", x.configs)
				b.acked(id, "t", "a")
				time.Sleep(time.Second)
				leader, follower := b.partition(1, "t"), b.partition(3, "t")
				read := func() error {
					r, err := follower.ReadReplica(replica.ReadRequest{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: -1})
					r.Records.Release()
					return err
				}
				woken := make(waiter, 1000)
				sub := replica.Subscription{Reader: woken}
				follower.Subscribe(&sub)
				defer sub.Unsubscribe()
				synctest.Wait()

				resume := x.stop(b, id)
				b.write(1, "t", "b")
				time.Sleep(2100 * time.Millisecond)
				if err, near := read(), leader.Nearest("rack3", 1); !errors.Is(err, replica.ErrNotLeader) || near != -1 || len(woken) == 0 {
					t.Errorf("the follower returns %v, the leader names replica %d, and the consumer was woken %d times", err, near, len(woken))
				}
				resume()
				time.Sleep(5 * time.Second)
				if err, near := read(), leader.Nearest("rack3", 1); err != nil || near != 3 {
					t.Errorf("after its recovery the follower returns %v, and the leader names replica %d", err, near)
				}
			})
		})
	}
}
