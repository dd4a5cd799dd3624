package group

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// A classic member of a consumer group rebalances on its own. Its generation is its member epoch. Heartbeat tells it
// when to rejoin, JoinGroup reports what it owns and reconciles it, and SyncGroup returns the result. It is never the
// leader.

// classicMember returns the classic member that sent a request.
func (c *consumerGroup) classicMember(id string, instance *string) (*consumer.Member, error) {
	mb, err := c.Find(id, orEmpty(instance))
	if err == nil && mb.Profile.Spec.Classic == nil {
		return nil, ErrUnknownMember
	}
	return mb, err
}

// classicJoin handles a JoinGroup.
func (c *consumerGroup) classicJoin(now coordinator.Now, g *group, req JoinRequest, answer func(JoinAnswer)) coordinator.Result {
	fail := failJoin(req.MemberID, answer)
	if _, ok := c.census.CommonProtocol(req.Protocols); !ok || req.ProtocolType != consumerProtocol {
		return reject(c.id, ErrInconsistentProtocol, fail)
	}
	subscription, err := consumer.ParseClassicSubscription(req.Protocols[0].Metadata, c.m.o.View())
	if err != nil {
		return reject(c.id, fmt.Errorf("%w: %w", ErrInconsistentProtocol, err), fail)
	}
	switch {
	case req.MemberID == "" && req.InstanceID != nil:
		req.MemberID = c.m.newMemberID(*req.InstanceID)
	case req.MemberID == "" && req.RequireMemberID:
		res := coordinator.Result{Key: c.id}
		c.m.joinNew(now, g, req, answer, &res) // it only hands out a member id
		return res
	case req.MemberID == "":
		req.MemberID = c.m.newMemberID(req.Client.ID)
	case req.InstanceID == nil && g.removePending(req.MemberID):
	default:
		if _, err := c.classicMember(req.MemberID, req.InstanceID); err != nil {
			return reject(c.id, err, fail)
		}
	}
	spec := consumer.Subscription{
		Topics: subscription.Topics, Classic: &consumer.Classic{SessionTimeout: req.SessionTimeout, Protocols: req.Protocols},
	}
	return c.heartbeat(now, &consumerHeartbeat{
		Sender: Sender{
			Group: c.id, MemberID: req.MemberID, InstanceID: req.InstanceID, Rack: orNil(subscription.Rack),
			RebalanceTimeout: req.RebalanceTimeout, Client: req.Client,
		},
		owned:    subscription.Owned,
		update:   func(old consumer.Subscription) (consumer.Subscription, bool) { return spec, !spec.SameTopics(old) },
		admit:    func(s consumer.Subscription) (int, error) { return c.admitSubscription(req.MemberID, s) },
		preempts: func(consumer.Subscription) bool { return true }, // the newer process wins in the classic protocol
		fail:     fail,
		respond: func(now coordinator.Now, o outcome[consumer.TopicID], res *coordinator.Result) {
			c.expectRequest(now, c.Member(req.MemberID), res)
			protocol, _ := c.census.CommonProtocol(req.Protocols)
			replyJoin(answer, JoinAnswer{MemberID: req.MemberID, Generation: o.epoch, ProtocolType: consumerProtocol, Protocol: protocol}, res)
		},
	})
}

// expectRequest gives a member its rebalance timeout to send the next JoinGroup or SyncGroup.
func (c *consumerGroup) expectRequest(now coordinator.Now, mb *consumer.Member, res *coordinator.Result) {
	if s := c.session(mb.ID); s.rebalanceEnds.IsZero() {
		s.rebalanceEnds = now.Time.Add(mb.Profile.RebalanceTimeout)
		c.arm(now, mb.ID, s, res)
	}
}

// renewClassic validates a SyncGroup or a Heartbeat, and renews the member's session.
func (c *consumerGroup) renewClassic(now coordinator.Now, req HeartbeatRequest, res *coordinator.Result) (*consumer.Member, error) {
	mb, err := c.classicMember(req.MemberID, req.InstanceID)
	if err != nil {
		return nil, err
	}
	if req.Generation != mb.Current.Epoch {
		return nil, ErrIllegalGeneration
	}
	c.renew(now, mb, res)
	return mb, nil
}

// classicSync handles a SyncGroup.
func (c *consumerGroup) classicSync(now coordinator.Now, req SyncRequest, res *coordinator.Result) SyncAnswer {
	mb, err := c.renewClassic(now, HeartbeatRequest{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}, res)
	if err != nil {
		return SyncAnswer{Err: err}
	}
	protocols := mb.Profile.Spec.Classic.Protocols
	protocol := protocols[0].Name
	if req.Protocol != nil {
		protocol = *req.Protocol
	}
	switch {
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol, protocolMetadata(protocols, protocol) == nil:
		return SyncAnswer{Err: ErrInconsistentProtocol}
	case mb.Current.State == membership.Unrevoked: // its deadline runs until it has released the partitions
	case mb.Current.Epoch < c.TargetEpoch:
		c.expectRequest(now, mb, res)
		return SyncAnswer{Err: ErrRebalanceInProgress}
	default:
		c.session(mb.ID).rebalanceEnds = time.Time{}
	}
	return SyncAnswer{ProtocolType: consumerProtocol, Protocol: protocol, Assignment: consumer.ClassicAssignment(mb, c.m.o.View())}
}

// classicHeartbeat handles a Heartbeat.
func (c *consumerGroup) classicHeartbeat(now coordinator.Now, req HeartbeatRequest, res *coordinator.Result) error {
	mb, err := c.renewClassic(now, req, res)
	if err != nil || now.Stalled || !c.mustRejoin(mb) {
		return err
	}
	c.expectRequest(now, mb, res)
	return ErrRebalanceInProgress
}

// mustRejoin reports whether a JoinGroup would advance a member. An eager consumer stops for each rejoin, so a member
// that waits for partitions rejoins only when all of them are free.
func (c *consumerGroup) mustRejoin(mb *consumer.Member) bool {
	if mb.Current.State == membership.Unrevoked || mb.Current.Epoch < c.TargetEpoch {
		return true
	}
	next := c.reconcile(mb, nil)
	return next != mb.Current && next.State != membership.Unreleased
}
