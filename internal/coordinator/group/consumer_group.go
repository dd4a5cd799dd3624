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
	topicGroup
	matchBytes, matchPeak int

	// oversized has the new patterns with which the last assignment did not fit into one batch. It is not in the log.
	oversized map[string]error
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
	c.encodeGroup, c.parseGroup = consumer.GroupValue.Encode, consumer.ParseGroup
	return c
}

// consumerGroup returns the consumer group with an id, or nil.
func (m *Machine) consumerGroup(id string) *consumerGroup {
	c, _ := m.groups[id].modern().(*consumerGroup)
	return c
}

func (c *consumerGroup) apply(key Key, r coordinator.Record) error {
	if key.Version == consumer.KeyPattern {
		return applyValue(r, consumer.ParsePattern, func(v *consumer.PatternValue) { c.setMatches(key.Name, v) })
	}
	return c.topicGroup.apply(key, r)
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

func (c *consumerGroup) bytes() int { return c.topicGroup.bytes() + c.matchBytes }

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

func (c *consumerGroup) sessionTimeout(p *consumer.Profile) time.Duration {
	if classic := p.Spec.Classic; classic != nil {
		return classic.SessionTimeout
	}
	return c.roster.sessionTimeout(p)
}

func (c *consumerGroup) reconcile(mb *consumer.Member, owned consumer.Set) *consumer.Current {
	blocked := func(topic consumer.TopicID, partition int32) bool { return c.HeldByOther(mb.ID, topic, partition) }
	return mb.Current.Reconcile(c.TargetEpoch, c.wanted(mb), owned, blocked)
}

func (c *consumerGroup) exclusive(consumer.TopicID) bool { return true }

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

func (c *consumerGroup) maintain(now coordinator.Now) coordinator.Result {
	if res, ok := c.downgrade(now); ok {
		return res
	}
	var res coordinator.Result
	for _, pattern := range c.patterns() {
		if c.census.Patterns[pattern] == 0 {
			res.Then = append(res.Then, write(c.id, c.record(consumer.KeyPattern, pattern, nil)))
		}
	}
	if c.needsPlan(now) {
		c.startPlan(consumer.Named(c.assignor()), c.storeMatches, &res)
	}
	return res
}

func (c *consumerGroup) assignor() string { return c.census.Assignor(c.m.settings(c.id).assignors()) }

// storeMatches writes the topics of the patterns that have changed, and then the assignment.
func (c *consumerGroup) storeMatches(now coordinator.Now, job *planJob) (res coordinator.Result) {
	var records []coordinator.Record
	growth := 0
	for _, pattern := range slices.Sorted(maps.Keys(job.plan.Matches)) {
		topics := job.plan.Matches[pattern]
		if old, resolved := c.matches[pattern]; c.census.Patterns[pattern] > 0 && (!resolved || !slices.Equal(old, topics)) {
			v := consumer.PatternValue{Topics: topics, Version: int64(job.inputs.cluster), Millis: now.Millis}
			records = append(records, c.record(consumer.KeyPattern, pattern, v.Encode()))
			growth += matchBytes(pattern, topics) - consumer.NamesBytes(old)
		}
	}
	if err := c.checkNewPatterns(now, job, records); err != nil {
		c.postpone(now, err)
	} else if c.store(now, records, growth, &res) {
		res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return c.storeAssignment(now, job) })
	}
	return res
}

// checkNewPatterns sets oversized. It returns an error if a job has resolved new patterns, and either the records of its
// matches or its assignment exceed one batch.
func (c *consumerGroup) checkNewPatterns(now coordinator.Now, job *planJob, matches []coordinator.Record) error {
	c.oversized = nil
	added := slices.DeleteFunc(slices.Collect(maps.Keys(job.plan.Matches)), func(pattern string) bool {
		_, resolved := c.matches[pattern]
		return resolved
	})
	if len(added) == 0 || job.targets == nil {
		return nil
	}
	targets, _ := c.targetRecords(job.members, job.targets)
	targets = append(targets, c.epochRecord(c.Epoch), c.targetEpochRecord(now, c.Epoch))
	err := c.checkBatch("its assignment with the topics of the pattern", max(coordinator.Size(matches), coordinator.Size(targets)))
	if err != nil {
		c.oversized = map[string]error{}
		for _, pattern := range added {
			c.oversized[pattern] = err
		}
	}
	return err
}

// DescribeConsumer describes a consumer group, once its records are committed. For a group of another type the error
// is ErrGroupNotFound, after which admin clients try DescribeGroups.
func (m *Machine) DescribeConsumer(id string, answer func(ConsumerDescription, error)) coordinator.Result {
	return readModern(m, id, Consumer, answer, func(c *consumerGroup) ConsumerDescription {
		return c.description(c.state(), c.assignor())
	})
}
