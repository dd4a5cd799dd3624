package group

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// topicGroup is what consumer groups and share groups have in common: their members subscribe to topics, and an assignor
// distributes the partitions (topic_assign.go).
type topicGroup struct {
	roster[consumer.TopicID, consumer.Subscription]
	hash    int64               // see consumer.GroupValue
	matches map[string][]string // the topics of each resolved pattern; a share group has none
	census  consumer.Census

	encodeGroup func(consumer.GroupValue) []byte
	parseGroup  func([]byte) (consumer.GroupValue, error)

	// These two fields are not in the log.
	changes uint64     // counts the records that can affect the assignment
	checked planInputs // of the last job whose result was stored
}

func (c *topicGroup) apply(key Key, r coordinator.Record) error {
	switch key.Version {
	case c.format.groupKey:
		return applyValue(r, c.parseGroup, func(v consumer.GroupValue) { c.Epoch, c.hash = v.Epoch, v.Hash })
	case c.format.profileKey:
		c.changes++
		c.count(key.Name, -1)
		defer c.count(key.Name, 1)
	}
	return c.roster.apply(key, r)
}

func (c *topicGroup) bytes() int {
	return c.roster.bytes() + consumer.CensusEntryBytes*len(c.census.Topics)
}

func (c *topicGroup) groupValue(epoch int32) []byte {
	return c.encodeGroup(consumer.GroupValue{Epoch: epoch, Hash: c.hash})
}

func (c *topicGroup) count(memberID string, n int) {
	if mb := c.Member(memberID); mb != nil && mb.Profile != nil {
		c.census.Add(mb.Profile.Spec, n)
	}
}

// wanted leaves out the topics that a member has lost since its target was computed, through a change of its
// subscription, a deletion or an ACL.
func (c *topicGroup) wanted(mb *consumer.Member) consumer.Set {
	view, matches := importedView{c.m.o.View(), c.matches}, c.matches[mb.Profile.Spec.Pattern]
	wanted := maps.Clone(mb.Target)
	maps.DeleteFunc(wanted, func(id consumer.TopicID, _ []int32) bool {
		t, exists := view.TopicByID(id)
		return !exists || !consumer.Subscribes(mb.Profile, t.Name, matches, view)
	})
	return wanted
}

func (c *topicGroup) subscribedTopics() (map[string]struct{}, bool) {
	for pattern := range c.census.Patterns {
		if _, resolved := c.matches[pattern]; !resolved {
			return nil, false
		}
	}
	topics := map[string]struct{}{}
	for topic := range c.subscribers() {
		topics[topic] = struct{}{}
	}
	return topics, true
}

// subscribers returns an upper bound of the number of members that subscribe to each topic.
func (c *topicGroup) subscribers() map[string]int {
	counts := make(map[string]int, len(c.census.Topics))
	maps.Copy(counts, c.census.Topics)
	for pattern, members := range c.census.Patterns {
		for _, topic := range c.matches[pattern] {
			counts[topic] += members
		}
	}
	return counts
}

func (c *topicGroup) newHeartbeat(req *ConsumerRequest, answer func(ConsumerAnswer)) *consumerHeartbeat {
	return &consumerHeartbeat{
		Sender: req.Sender,
		owned:  req.Owned,
		full:   req.RebalanceTimeout >= 0 && (req.Topics != nil || req.Pattern != nil) && req.Owned != nil,
		update: req.subscription,
		admit:  func(s consumer.Subscription) (int, error) { return c.admitSubscription(req.MemberID, s) },
		// A static member of the classic protocol does not announce its shutdown.
		preempts: func(holder consumer.Subscription) bool { return holder.Classic != nil },
		fail:     func(err error) { answer(ConsumerAnswer{Err: err}) },
		respond: func(_ coordinator.Now, o outcome[consumer.TopicID], res *coordinator.Result) {
			a := ConsumerAnswer{Epoch: o.epoch, Assignment: o.assignment}
			if o.epoch >= 0 {
				a.Interval = c.m.settings(c.id).millis(c.property("heartbeat.interval.ms"))
			}
			res.Replies = append(res.Replies, func(err error) {
				if err != nil {
					a = ConsumerAnswer{Err: err}
				}
				answer(a)
			})
		},
	}
}

// admitSubscription implements heartbeat.admit. It rejects a subscription with which an assignment might not fit into
// one batch. The topics of a new pattern are not known yet; checkNewPatterns checks those.
func (c *topicGroup) admitSubscription(memberID string, s consumer.Subscription) (memory int, err error) {
	view, subscribers := c.m.o.View(), c.subscribers()
	for _, topic := range slices.Concat(s.Topics, c.matches[s.Pattern]) {
		subscribers[topic]++
		if subscribers[topic] == 1 {
			t, _ := view.TopicByName(topic)
			memory += consumer.CensusEntryBytes + membership.PartitionBytes*int(t.Partitions)
		}
	}
	if mb := c.Member(memberID); mb != nil {
		for _, topic := range slices.Concat(mb.Profile.Spec.Topics, c.matches[mb.Profile.Spec.Pattern]) {
			subscribers[topic]--
		}
	}
	size := c.keyBytes(memberID)
	for topic, members := range subscribers {
		if t, ok := view.TopicByName(topic); ok && members > 0 {
			size += consumer.TopicEntryBytes*min(members, int(t.Partitions)) + 4*int(t.Partitions)
		}
	}
	return memory, c.checkBatch("its assignment", size)
}

// ConsumerDescription describes a consumer group or a share group to an admin client.
type ConsumerDescription struct {
	State              State
	Epoch, TargetEpoch int32
	Assignor           string
	Members            []consumer.Member // sorted by id
}

func (c *topicGroup) description(state State, assignor string) ConsumerDescription {
	return ConsumerDescription{State: state, Epoch: c.Epoch, TargetEpoch: c.TargetEpoch, Assignor: assignor, Members: c.Snapshot()}
}
