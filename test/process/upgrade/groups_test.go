//go:build upgrade

package upgrade

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRollingUpgradeKeepsGroups follows a classic group through an upgrade from 0.2.0, a rollback and a second upgrade.
// When the features are raised, the same members continue in a consumer group.
func TestRollingUpgradeKeepsGroups(t *testing.T) {
	underLoad(t, v020, history.Kind{Replicas: 3}, func(r *rolling) {
		defer r.member(kgo.InstanceID("static"))()
		defer r.member()()
		before := r.awaitGroup(groups.Classic, 2)
		for _, bin := range []string{r.latest, r.earlier, r.latest} {
			for _, n := range r.Nodes {
				r.restart(n, bin)
				awaitInSync(r.ctx, t, r.adm, 3)
			}
			if r.advertises(kmsg.ConsumerGroupHeartbeat) || r.advertises(kmsg.StreamsGroupHeartbeat) {
				t.Error("a new group protocol is advertised before the features are raised")
			}
			if after := r.awaitGroup(groups.Classic, 2); !reflect.DeepEqual(before, after) {
				t.Errorf("the restart with %s changed the group from %+v to %+v", bin, before, after)
			}
			r.probe("for the group")
			before = r.awaitGroup(groups.Classic, 2) // the members can still commit
		}

		r.done("cluster", "upgrade")
		for !r.advertises(kmsg.ConsumerGroupHeartbeat) {
			time.Sleep(50 * time.Millisecond)
		}
		defer r.member(kgo.ServerSideBalancer())()
		r.awaitGroup(groups.Consumer, 3)
		r.probe("for the consumer group")
		if after := r.awaitGroup(groups.Consumer, 3); after.Members[0].MemberID != before.Members[0].MemberID {
			t.Errorf("the conversion replaced the static member: %+v", after.Members)
		}
	})
}

// member consumes the probes in a group of the same name. It commits only after new records, so lost offsets stay lost.
func (r *rolling) member(opts ...kgo.Opt) (leave func()) {
	k := r.client(nil, append(opts, kgo.ConsumerGroup(probes), kgo.ConsumeTopics(probes), kgo.Balancers(kgo.RangeBalancer()),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.AutoCommitInterval(100*time.Millisecond))...)
	ctx, cancel := context.WithCancel(r.ctx)
	go func() {
		for ctx.Err() == nil {
			k.PollFetches(ctx)
		}
	}()
	return func() {
		cancel()
		k.Close()
	}
}

// awaitGroup waits until the group of the probes is stable and has no lag.
func (r *rolling) awaitGroup(groupType string, members int) groups.Description {
	r.t.Helper()
	k := r.client(nil)
	defer k.Close()
	c := groups.Client{Kafka: k, Admin: r.adm, AllowPartial: client.AllowPartial}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		list, err := c.Describe(r.ctx, probes)
		if err == nil && c.AddLag(r.ctx, list) == nil {
			d, caughtUp := list[0], 0
			for _, p := range d.Partitions {
				if p.Lag != nil && *p.Lag == 0 {
					caughtUp++
				}
			}
			if d.Type == groupType && d.State == "Stable" && len(d.Members) == members && caughtUp == probed {
				d.Coordinator = 0 // it moves with the restarts
				return d
			}
		}
		if time.Since(began) > proctest.Patience {
			r.t.Fatalf("no stable %s group of %d members without lag: %+v, error %v", groupType, members, list, err)
		}
	}
}

// advertises reports whether every node advertises an API.
func (r *rolling) advertises(key kmsg.Key) bool {
	r.t.Helper()
	nodes, err := r.adm.ApiVersions(r.ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, versions := range nodes {
		if _, ok := versions.KeyMaxVersion(key.Int16()); !ok {
			return false
		}
	}
	return true
}
