package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	groupSize      = 3
	groupHeartbeat = 500 * time.Millisecond
	groupSession   = 3 * time.Second // also the rebalance timeout
)

// WithGroupProperties adds the broker properties that Workload.Groups and Workload.Queue need, and returns the map.
func WithGroupProperties(properties map[string]string) map[string]string {
	for _, name := range []string{"group.min.", "group.consumer.min.", "group.consumer.", "group.share.min.", "group.share."} {
		properties[name+"session.timeout.ms"] = fmt.Sprint(groupSession.Milliseconds())
	}
	for _, name := range []string{"group.consumer.min.", "group.consumer.", "group.share.min.", "group.share."} {
		properties[name+"heartbeat.interval.ms"] = fmt.Sprint(groupHeartbeat.Milliseconds())
	}
	for _, name := range []string{"group.share.min.", "group.share."} {
		properties[name+"record.lock.duration.ms"] = fmt.Sprint(lockDuration.Milliseconds())
	}
	properties["group.share.delivery.count.limit"] = fmt.Sprint(deliveryLimit)
	properties["share.coordinator.state.topic.num.partitions"] = "2"
	return properties
}

// The events that the groups count.
const (
	classicCommit  = "classic commits"
	consumerCommit = "consumer commits"
	lostResponse   = "lost responses"
	zombieRejected = "rejected zombies"
	protocolChange = "protocol changes"
)

// GroupEvents counts what the members of the groups did.
type GroupEvents map[string]int

// Missing returns the events that never happened.
func (e GroupEvents) Missing() []string {
	all := []string{classicCommit, consumerCommit, lostResponse, zombieRejected, protocolChange}
	return slices.DeleteFunc(all, func(name string) bool { return e[name] > 0 })
}

// String is one line.
func (e GroupEvents) String() string { return formatEvents("groups", e) }

// groupWorkload runs a classic, a consumer and a mixed group on two data topics. Members join, leave, crash, stall
// and lose responses. They send the requests themselves, because a client library hides when it owns a partition.
type groupWorkload struct {
	*Workload
	groups     []*churningGroup
	topicIDs   map[string][16]byte
	partitions []partition
	calm       atomic.Bool // the members cause no more faults

	statsMu sync.Mutex
	events  GroupEvents
}

type churningGroup struct {
	name         string
	classicShare float64 // the probability that a new member uses the classic protocol
	history      groupHistory
	claims       [groupSize]claim // since the calm began; guarded by statsMu
}

func newGroupWorkload(w *Workload) *groupWorkload {
	x := &groupWorkload{Workload: w, topicIDs: map[string][16]byte{}, events: GroupEvents{}, groups: []*churningGroup{
		{name: "classic-" + w.Run, classicShare: 1}, {name: "consumer-" + w.Run}, {name: "mixed-" + w.Run, classicShare: 0.6},
	}}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, topic := range w.topics[:min(2, len(w.topics))] {
		x.topicIDs[topic] = w.created[topic]
		for i := range w.Partitions {
			x.partitions = append(x.partitions, partition{topic, i})
		}
	}
	return x
}

func (x *groupWorkload) subscription() []string { return slices.Sorted(maps.Keys(x.topicIDs)) }

func (x *groupWorkload) count(event string) {
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	x.events[event]++
}

// oneIn decides whether a member causes a fault.
func (x *groupWorkload) oneIn(n int) bool { return !x.calm.Load() && rand.IntN(n) == 0 }

func (x *groupWorkload) run(ctx context.Context) {
	var members sync.WaitGroup
	defer members.Wait()
	for _, g := range x.groups {
		for slot := range groupSize {
			members.Go(func() { x.staff(ctx, g, slot) })
		}
	}
}

// staff runs one member after another. The members of slot 0 are static.
func (x *groupWorkload) staff(ctx context.Context, g *churningGroup, slot int) {
	k := x.Clients(nil)
	defer k.Close()
	var wasClassic bool
	for n := 0; ctx.Err() == nil; n++ {
		m := &groupMember{groupWorkload: x, group: g, slot: slot, owned: map[partition]*tenure{}}
		m.coordinatorClient = coordinatorClient{k: k, groupID: g.name}
		if slot == 0 {
			m.instance = new("static")
		}
		classic := rand.Float64() < g.classicShare
		if n > 0 && classic != wasClassic {
			x.count(protocolChange)
		}
		if wasClassic = classic; classic {
			m.live(ctx, &classicMember{groupMember: m}, classicCommit)
		} else {
			m.id = fmt.Sprint("member-", slot, "-", n)
			m.live(ctx, &consumerMember{groupMember: m}, consumerCommit)
		}
		x.pause(ctx, rand.N(2*groupHeartbeat))
	}
}

// CalmGroups ends the faults that the members of the groups cause themselves.
func (w *Workload) CalmGroups() {
	if x := w.groups.Load(); x != nil {
		x.calm.Store(true)
	}
}

// UnstableGroups describes the groups whose members have not committed for an even assignment since CalmGroups.
func (w *Workload) UnstableGroups() (unstable []string) {
	x := w.groups.Load()
	if x == nil {
		return []string{"the groups have not started"}
	}
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	for _, g := range x.groups {
		if !stable(g.claims[:], len(x.partitions)) {
			unstable = append(unstable, fmt.Sprintf("%s with the epochs and partitions %v", g.name, g.claims))
		}
	}
	return unstable
}

// check adds the anomalies of the groups to a summary. The members must have exited.
func (x *groupWorkload) check(ctx context.Context, s *Summary) error {
	s.Groups = maps.Clone(x.events)
	for _, g := range x.groups {
		offsets, err := x.fetchOffsets(ctx, g.name)
		if err != nil {
			return err
		}
		final := map[partition]int64{}
		for _, p := range x.partitions {
			final[p] = -1
			if o, ok := offsets.Lookup(p.topic, p.index); ok {
				final[p] = o.At
			}
		}
		for _, f := range g.history.check(final) {
			s.wrong("%s in group %s: %s", f.anomaly, g.name, f.detail)
		}
	}
	return nil
}
