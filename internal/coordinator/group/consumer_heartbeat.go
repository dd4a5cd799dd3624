package group

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// ConsumerRequest is a ConsumerGroupHeartbeat. Fields that are nil are unchanged since the member's last request.
type ConsumerRequest struct {
	Sender
	Principal         string
	Topics            []string
	Pattern, Assignor *string
	Owned             consumer.Set
}

// ConsumerAnswer is the response to a ConsumerRequest or a ShareRequest.
type ConsumerAnswer struct {
	Err        error
	Epoch      int32
	Interval   time.Duration
	Assignment consumer.Set // nil: unchanged
}

type consumerHeartbeat = heartbeat[consumer.TopicID, consumer.Subscription]

// Validate checks what does not depend on the group. Parsing a pattern takes time, so the caller of
// Machine.ConsumerHeartbeat does this before it submits the event.
func (req *ConsumerRequest) Validate() error {
	if err := req.validate(); err != nil {
		return err
	}
	switch joins := req.Epoch == membership.JoinEpoch; {
	case joins && (req.Owned == nil || len(req.Owned) > 0):
		return fmt.Errorf("%w: a joining member must send an empty list of owned partitions", ErrInvalidRequest)
	case joins && req.Topics == nil && req.Pattern == nil:
		return fmt.Errorf("%w: a joining member must send topic names or a pattern", ErrInvalidRequest)
	case req.Pattern != nil && req.Epoch >= 0:
		return consumer.CheckPattern(*req.Pattern)
	}
	return nil
}

// subscription implements heartbeat.update.
func (req *ConsumerRequest) subscription(old consumer.Subscription) (s consumer.Subscription, reassign bool) {
	if req.Epoch != membership.JoinEpoch { // a static member inherits no subscription from its predecessor
		s.Topics, s.Pattern, s.Assignor = old.Topics, old.Pattern, old.Assignor
	}
	if req.Topics != nil {
		s.Topics = consumer.SortedNames(req.Topics)
	}
	if req.Pattern != nil {
		s.Pattern = *req.Pattern
	}
	if req.Assignor != nil {
		s.Assignor = *req.Assignor
	}
	if s.Pattern != "" {
		s.Principal = req.Principal
	}
	return s, !s.SameTopics(old)
}

// ConsumerHeartbeat handles a valid ConsumerGroupHeartbeat. A join creates the group, or converts a classic one.
func (m *Machine) ConsumerHeartbeat(now coordinator.Now, req ConsumerRequest, answer func(ConsumerAnswer)) coordinator.Result {
	fail := func(err error) { answer(ConsumerAnswer{Err: err}) }
	if req.Assignor != nil {
		if enabled := m.settings(req.Group).assignors(); !slices.Contains(enabled, *req.Assignor) {
			return reject(req.Group, fmt.Errorf("%w: use one of %s instead of %q", ErrUnsupportedAssignor, strings.Join(enabled, ", "), *req.Assignor), fail)
		}
	}
	c := m.consumerGroup(req.Group)
	m.trackFence(now, &req.Sender, c != nil && c.Member(req.MemberID) != nil, len(req.Owned) > 0)
	if c != nil {
		if res, rejected := c.rejectOversized(now, &req, fail); rejected {
			return res
		}
		return c.heartbeat(now, c.newHeartbeat(&req, answer))
	}
	g := m.groups[req.Group]
	if req.Epoch != membership.JoinEpoch || g.modern() != nil {
		return reject(req.Group, m.errNoGroup(g, Consumer), fail)
	}
	draft := newConsumerGroup(m, req.Group)
	h := draft.newHeartbeat(&req, answer)
	retry := func(now coordinator.Now) coordinator.Result { return m.ConsumerHeartbeat(now, req, answer) }
	if g == nil || len(g.members) == 0 {
		return draft.create(now, h, retry)
	}
	return draft.upgrade(now, g, h, retry)
}

func (s settings) assignors() []string { return consumer.Assignors(s.text("consumer.assignors")) }

// rejectOversized rejects a member that keeps an oversized pattern, because it blocks the group's assignments.
func (c *consumerGroup) rejectOversized(now coordinator.Now, req *ConsumerRequest, fail coordinator.Reply) (res coordinator.Result, rejected bool) {
	mb := c.Member(req.MemberID)
	if mb == nil || req.Epoch != mb.Current.Epoch || req.Epoch < 0 || now.Stalled {
		return res, false
	}
	pattern := mb.Profile.Spec.Pattern
	err := c.oversized[pattern]
	if err == nil || req.Pattern != nil && *req.Pattern != pattern {
		return res, false
	}
	res.Key = c.id
	if len(mb.Current.Held()) == 0 { // otherwise it may still consume, and stays until it leaves or its session expires
		c.remove(now, []string{mb.ID}, &res)
	}
	replyError(fail, err, &res)
	return res, true
}
