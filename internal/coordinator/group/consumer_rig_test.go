package group

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// fakeView is a View. A change of topics or ACLs replaces the map, so a copy of the value is immutable.
type fakeView struct {
	version  uint64
	topics   map[string]membership.Topic
	denied   []string // as "principal topic"
	settings map[string]string
}

func (v fakeView) Version() uint64 { return v.version }

func (v fakeView) Topics() iter.Seq[membership.Topic] { return maps.Values(v.topics) }

func (v fakeView) Setting(_, name string) string { return v.settings[name] }

func (v fakeView) TopicByName(name string) (membership.Topic, bool) {
	t, ok := v.topics[name]
	return t, ok
}

func (v fakeView) TopicByID(id [16]byte) (membership.Topic, bool) {
	for _, t := range v.topics {
		if t.ID == id {
			return t, true
		}
	}
	return membership.Topic{}, false
}

func (v fakeView) MayDescribe(principal, _, topic string) bool {
	return !slices.Contains(v.denied, principal+" "+topic)
}

// setTopic creates or grows a topic, or deletes it if partitions is 0.
func (v *fakeView) setTopic(name string, partitions int32) {
	v.version++
	v.topics = maps.Collect(maps.All(v.topics))
	t, exists := v.topics[name]
	if !exists {
		t = membership.Topic{Name: name, ID: [16]byte{byte(v.version >> 8), byte(v.version)}}
	}
	t.Partitions = partitions
	v.topics[name] = t
	if partitions == 0 {
		delete(v.topics, name)
	}
}

func (v *fakeView) deny(denied ...string) { v.version, v.denied = v.version+1, denied }

// runJobs finishes the jobs that have started, and those that their results start.
func (b *bench) runJobs() {
	for len(b.jobs) > 0 {
		job := b.jobs[0]
		b.jobs = b.jobs[1:]
		b.take(job(b.t.Context())(b.when()))
	}
}

// compactLog removes the records before a point that a later record before that point replaces.
func compactLog(log []coordinator.Record, point int, keepTombstones bool) []coordinator.Record {
	var kept []coordinator.Record
	seen := map[string]bool{}
	for _, r := range slices.Backward(log[:point]) {
		if !seen[string(r.Key)] && (r.Value != nil || keepTombstones) {
			kept = append(kept, r)
		}
		seen[string(r.Key)] = true
	}
	slices.Reverse(kept)
	return append(kept, log[point:]...)
}

// checkCompaction compacts the log at every point, with and without its tombstones, and also shuffles the fully
// compacted log. Each must load to the state of the live machine.
func (b *bench) checkCompaction(rnd *rand.Rand) {
	b.t.Helper()
	want := b.m.Dump()
	check := func(what string, log []coordinator.Record) {
		m := New(b.o)
		for _, r := range log {
			if err := m.Apply(r); err != nil {
				b.t.Fatalf("%s: %v", what, err)
			}
		}
		if got := m.Dump(); got != want {
			b.t.Fatalf("the log %s loads to\n%s\nwant\n%s", what, got, want)
		}
	}
	for point := range len(b.log) + 1 {
		check(fmt.Sprint("compacted at ", point), compactLog(b.log, point, true))
		check(fmt.Sprint("without tombstones before ", point), compactLog(b.log, point, false))
	}
	log := compactLog(b.log, len(b.log), true)
	rnd.Shuffle(len(log), func(i, j int) { log[i], log[j] = log[j], log[i] })
	check("in a random order", log)
}

// rig is a bench with topics, and with clients of the group "g".
type rig struct {
	*bench
	view     fakeView
	holdJobs bool // the test calls runJobs itself
}

func newRig(t *testing.T) *rig {
	r := &rig{bench: newBench(t)}
	r.view.settings = map[string]string{
		"consumer.session.timeout.ms": "45000", "consumer.heartbeat.interval.ms": "5000", "consumer.assignment.interval.ms": "0",
		"consumer.max.size": "100000", "consumer.migration.policy": "BIDIRECTIONAL",
	}
	r.view.setTopic("t", 4)
	r.view.setTopic("u", 2)
	r.sparse, r.o.Account, r.o.View = true, NewAccount(100, 64<<20, nil), func() View { return r.view }
	r.reload(nil)
	t.Cleanup(func() {
		if r.m.Unload(); r.o.Account.bytes.Load() != 0 {
			t.Errorf("%d bytes remain in the account", r.o.Account.bytes.Load())
		}
	})
	return r
}

func (r *rig) do(res coordinator.Result) {
	if r.take(res); !r.holdJobs {
		r.runJobs()
	}
}

// live lets time pass, with one request of each client per second.
func (r *rig) live(seconds int, clients ...*client) {
	for range seconds {
		r.advance(time.Second)
		r.runJobs()
		for _, c := range clients {
			c.step()
		}
	}
}

// status returns the group's type and state.
func (r *rig) status() string {
	l := r.m.groups["g"].listed()
	return fmt.Sprint(l.Type, " ", l.State)
}

func (r *rig) want(got any, want string) {
	r.t.Helper()
	if fmt.Sprint(got) != want {
		r.t.Fatalf("got %v, want %s\n%s", got, want, r.m.Dump())
	}
}

func (r *rig) wantErr(got, want error) {
	r.t.Helper()
	if !errors.Is(got, want) {
		r.t.Fatalf("got error %v, want %v", got, want)
	}
}

// client is a consumer of either protocol. It processes the partitions in owned.
type client struct {
	r                    *rig
	id                   string
	instance, pattern    *string
	principal            string
	topics               []string
	classic, cooperative bool

	epoch   int32
	owned   consumer.Set
	err     error // of the last response
	waiting bool  // for a response
	lossy   bool  // responses of the consumer protocol are lost

	reported    bool         // the coordinator knows the subscription and the owned partitions
	assigned    consumer.Set // a cooperative client releases the rest of owned before it rejoins
	next        func()       // a classic client's next request; nil: JoinGroup
	assignments map[string][]byte
}

func (r *rig) consumer(id string, topics ...string) *client {
	return &client{r: r, id: id, principal: id, topics: topics, owned: consumer.Set{}}
}

func (r *rig) classic(topics ...string) *client {
	return &client{r: r, topics: topics, classic: true, owned: consumer.Set{}}
}

func (c *client) static(instance string) *client { c.instance = &instance; return c }

func (c *client) matching(pattern string) *client { c.pattern = &pattern; return c }

// String returns the number of owned partitions by topic. A deleted topic has no name.
func (c *client) String() string {
	var list []string
	for id, partitions := range c.owned {
		t, _ := c.r.view.TopicByID(id)
		list = append(list, fmt.Sprint(t.Name, len(partitions)))
	}
	slices.Sort(list)
	return "{" + strings.Join(list, " ") + "}"
}

// step sends the client's next request.
func (c *client) step() *client {
	if c.waiting {
		return c
	}
	switch c.waiting = true; {
	case !c.classic:
		c.r.do(c.r.m.ConsumerHeartbeat(c.r.when(), c.request(), c.accept))
	case c.next == nil:
		c.join()
	default:
		c.next()
	}
	return c
}

func (c *client) request() ConsumerRequest {
	req := ConsumerRequest{Sender: Sender{Group: "g", MemberID: c.id, Epoch: c.epoch, RebalanceTimeout: -1}, Principal: c.principal}
	if c.epoch <= 0 {
		req.InstanceID, req.RebalanceTimeout = c.instance, 20*time.Second
	}
	if !c.reported {
		req.Topics, req.Pattern, req.Owned = c.topics, c.pattern, c.owned
	}
	return req
}

func (c *client) accept(a ConsumerAnswer) {
	c.finish(a.Err)
	if a.Err != nil || c.lossy {
		return
	}
	c.epoch, c.reported = a.Epoch, true
	if a.Assignment != nil && !membership.Equal(a.Assignment, c.owned) {
		c.owned, c.reported = a.Assignment, false
	}
}

// finish ends a request, and reports whether it succeeded.
func (c *client) finish(err error) bool {
	if c.err, c.waiting = err, false; err == nil {
		return true
	}
	c.next, c.reported = nil, false
	if slices.ContainsFunc([]error{ErrUnknownMember, ErrFencedEpoch, ErrGroupNotFound, ErrIllegalGeneration}, func(e error) bool { return errors.Is(err, e) }) {
		c.epoch, c.owned, c.assigned = 0, consumer.Set{}, nil
	}
	if c.classic && errors.Is(err, ErrUnknownMember) {
		c.id = ""
	}
	return false
}

// stop shuts the client down cleanly.
func (c *client) stop() {
	c.owned = nil
	switch req := c.request(); {
	case !c.classic:
		if req.Epoch, req.InstanceID = membership.LeaveEpoch, c.instance; c.instance != nil {
			req.Epoch = membership.AwayEpoch
		}
		c.r.do(c.r.m.ConsumerHeartbeat(c.r.when(), req, func(ConsumerAnswer) {}))
	case c.instance == nil:
		c.r.do(c.r.m.Leave(c.r.when(), "g", []Leaver{{MemberID: c.id}}, func(LeaveAnswer) {}))
	}
}

func (c *client) commit(epoch int32, topic string, partition int32) (err error) {
	offset := Offset{Topic: topic, TopicID: c.r.view.topics[topic].ID, Partition: partition, Offset: int64(len(c.r.log))}
	req := CommitRequest{Group: "g", MemberID: c.id, Generation: epoch, RetentionMillis: -1, Offsets: []Offset{offset}}
	c.r.do(c.r.m.Commit(c.r.when(), req, func(a CommitAnswer) { err = a.Err }))
	return err
}

func (c *client) join() {
	if c.owned = c.assigned; !c.cooperative {
		c.owned = nil
	}
	metadata := kmsg.ConsumerMemberMetadata{Version: 3, Topics: c.topics}
	for _, id := range consumer.SortedIDs(c.owned) {
		t, _ := c.r.view.TopicByID(id)
		metadata.OwnedPartitions = append(metadata.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: t.Name, Partitions: c.owned[id]})
	}
	c.r.do(c.r.m.Join(c.r.when(), JoinRequest{
		Group: "g", MemberID: c.id, InstanceID: c.instance, RequireMemberID: true, ProtocolType: consumerProtocol,
		SessionTimeout: 45 * time.Second, RebalanceTimeout: 20 * time.Second, Protocols: []Protocol{{Name: "p", Metadata: metadata.AppendTo(nil)}},
	}, func(a JoinAnswer) {
		if errors.Is(a.Err, ErrMemberIDRequired) {
			c.id = a.MemberID
		}
		if c.finish(a.Err) {
			c.id, c.epoch, c.next, c.assignments = a.MemberID, a.Generation, c.sync, c.r.assignAsLeader(a.Members)
		}
	}))
}

// assignAsLeader assigns in turn, and withholds a partition that another member still owns.
func (r *rig) assignAsLeader(members []JoinMember) map[string][]byte {
	subscriptions, assignments := make([]consumer.ClassicSubscription, len(members)), make([]kmsg.ConsumerMemberAssignment, len(members))
	subscribers := map[string][]int{}
	for i, mb := range members {
		subscriptions[i], _ = consumer.ParseClassicSubscription(mb.Metadata, r.view)
		for _, topic := range subscriptions[i].Topics {
			subscribers[topic] = append(subscribers[topic], i)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(subscribers)) {
		for p := range r.view.topics[name].Partitions {
			to := subscribers[name][int(p)%len(subscribers[name])]
			owner := slices.IndexFunc(subscriptions, func(s consumer.ClassicSubscription) bool {
				return membership.Contains(s.Owned, r.view.topics[name].ID, p)
			})
			if owner < 0 || owner == to {
				assignments[to].Topics = append(assignments[to].Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: []int32{p}})
			}
		}
	}
	encoded := map[string][]byte{}
	for i, mb := range members {
		encoded[mb.ID] = assignments[i].AppendTo(nil)
	}
	return encoded
}

func (c *client) sync() {
	req := SyncRequest{Group: "g", MemberID: c.id, InstanceID: c.instance, Generation: c.epoch, Assignments: c.assignments}
	c.r.do(c.r.m.Sync(c.r.when(), req, func(a SyncAnswer) {
		if !c.finish(a.Err) {
			return
		}
		c.assigned, c.err = consumer.ParseClassicAssignment(a.Assignment, c.r.view)
		both := maps.Clone(c.assigned)
		for id, partitions := range c.owned {
			both[id] = slices.Concat(both[id], partitions)
		}
		if c.owned, c.next = membership.Normalize(both), nil; membership.Equal(c.owned, c.assigned) {
			c.next = c.heartbeat
		}
	}))
}

func (c *client) heartbeat() {
	req := HeartbeatRequest{Group: "g", MemberID: c.id, InstanceID: c.instance, Generation: c.epoch}
	c.r.do(c.r.m.Heartbeat(c.r.when(), req, func(err error) { c.finish(err) }))
}
