package group

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// consumerGroup is a consumer group of KIP-848. Its members may use either protocol.
type consumerGroup struct {
	roster[consumer.TopicID, consumer.Subscription]
	hash                  int64               // see consumer.GroupValue
	matches               map[string][]string // the topics of each resolved pattern
	matchBytes, matchPeak int
	census                consumer.Census

	// These two fields are not in the log.
	profileChanges uint64
	checked        planInputs // of the last job whose result was stored
}

var consumerFormat = &format[consumer.TopicID, consumer.Subscription]{
	typ:      Consumer,
	groupKey: consumer.KeyGroup, targetEpochKey: consumer.KeyTargetEpoch,
	profileKey: consumer.KeyProfile, encodeProfile: consumer.EncodeProfile, parseProfile: consumer.ParseProfile,
	targetKey: consumer.KeyTarget, encodeTarget: consumer.EncodeTarget, parseTarget: consumer.ParseTarget,
	currentKey: consumer.KeyCurrent, encodeCurrent: consumer.EncodeCurrent, parseCurrent: consumer.ParseCurrent,
}

func newConsumerGroup(m *Machine, id string) *consumerGroup {
	c := &consumerGroup{}
	c.m, c.id, c.format, c.rules = m, id, consumerFormat, c
	return c
}

// consumerGroup returns the consumer group with an id, or nil.
func (m *Machine) consumerGroup(id string) *consumerGroup {
	c, _ := m.groups[id].modern().(*consumerGroup)
	return c
}

func (c *consumerGroup) apply(key Key, r coordinator.Record) error {
	switch key.Version {
	case consumer.KeyGroup:
		return applyValue(r, consumer.ParseGroup, func(v consumer.GroupValue) { c.Epoch, c.hash = v.Epoch, v.Hash })
	case consumer.KeyPattern:
		return applyValue(r, consumer.ParsePattern, func(v *consumer.PatternValue) { c.setMatches(key.Name, v) })
	case consumer.KeyProfile:
		c.profileChanges++
		c.count(key.Name, -1)
		defer c.count(key.Name, 1)
	}
	return c.roster.apply(key, r)
}

func (c *consumerGroup) count(memberID string, n int) {
	if mb := c.Member(memberID); mb != nil && mb.Profile != nil {
		c.census.Add(mb.Profile.Spec, n)
	}
}

func (c *consumerGroup) setMatches(pattern string, v *consumer.PatternValue) {
	if topics, ok := c.matches[pattern]; ok {
		c.matchBytes -= matchBytes(pattern, topics)
		membership.Delete(&c.matches, &c.matchPeak, pattern)
	}
	if v != nil {
		if c.matches == nil {
			c.matches = map[string][]string{}
		}
		c.matches[pattern] = v.Topics
		c.matchBytes += matchBytes(pattern, v.Topics)
	}
}

func matchBytes(pattern string, topics []string) int {
	return 2*consumer.CensusEntryBytes + len(pattern) + consumer.NamesBytes(topics)
}

func (c *consumerGroup) patterns() []string { return slices.Sorted(maps.Keys(c.matches)) }

func (c *consumerGroup) hasRecords() bool { return c.roster.hasRecords() || len(c.matches) > 0 }

func (c *consumerGroup) bytes() int {
	return c.roster.bytes() + c.matchBytes + consumer.CensusEntryBytes*len(c.census.Topics)
}

func (c *consumerGroup) tombstones() []coordinator.Record {
	var records []coordinator.Record
	for _, pattern := range c.patterns() {
		records = append(records, c.record(consumer.KeyPattern, pattern, nil))
	}
	return append(records, c.roster.tombstones()...)
}

func (c *consumerGroup) dump(b *strings.Builder) {
	c.roster.dump(b)
	fmt.Fprintf(b, "  hash=%d matches=%q subscribers=%v protocols=%v\n", c.hash, c.matches, c.subscribers(), c.census.Protocols)
}

func (c *consumerGroup) groupValue(epoch int32) []byte {
	return consumer.GroupValue{Epoch: epoch, Hash: c.hash}.Encode()
}

func (c *consumerGroup) sessionTimeout(p *consumer.Profile) time.Duration {
	if classic := p.Spec.Classic; classic != nil {
		return classic.SessionTimeout
	}
	return c.roster.sessionTimeout(p)
}

// wanted leaves out the topics that a member has lost since its target was computed, through a change of its
// subscription, a deletion or an ACL.
func (c *consumerGroup) wanted(mb *consumer.Member) consumer.Set {
	view, matches := c.m.o.View(), c.matches[mb.Profile.Spec.Pattern]
	wanted := maps.Clone(mb.Target)
	maps.DeleteFunc(wanted, func(id consumer.TopicID, _ []int32) bool {
		t, exists := view.TopicByID(id)
		return !exists || !consumer.Subscribes(mb.Profile, t.Name, matches, view)
	})
	return wanted
}

func (c *consumerGroup) reconcile(mb *consumer.Member, owned consumer.Set) *consumer.Current {
	blocked := func(topic consumer.TopicID, partition int32) bool { return c.HeldByOther(mb.ID, topic, partition) }
	return mb.Current.Reconcile(c.TargetEpoch, c.wanted(mb), owned, blocked)
}

func (c *consumerGroup) exclusive(consumer.TopicID) bool { return true }

func (c *consumerGroup) subscribedTopics() (map[string]struct{}, bool) {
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
func (c *consumerGroup) subscribers() map[string]int {
	counts := make(map[string]int, len(c.census.Topics))
	maps.Copy(counts, c.census.Topics)
	for pattern, members := range c.census.Patterns {
		for _, topic := range c.matches[pattern] {
			counts[topic] += members
		}
	}
	return counts
}

func (c *consumerGroup) mayCommit(req *CommitRequest) error {
	mb := c.Member(req.MemberID)
	if mb != nil && mb.Profile.Spec.Classic == nil && req.ClassicOnly {
		return ErrCommitVersion
	}
	return inProtocolOf(mb, c.checkCommit(req, func(o *Offset) consumer.TopicID { return o.TopicID }))
}

func (c *consumerGroup) mayFetch(sender MemberEpoch) error {
	return inProtocolOf(c.Member(sender.ID), c.roster.mayFetch(sender))
}

// inProtocolOf replaces an error that a classic member does not know.
func inProtocolOf(mb *consumer.Member, err error) error {
	if errors.Is(err, ErrStaleEpoch) && mb.Profile.Spec.Classic != nil {
		return ErrIllegalGeneration
	}
	return err
}
