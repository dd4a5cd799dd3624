package history

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// poisonEvery is the distance between the offsets of records that every consumer releases.
const poisonEvery = 29

// shareConsumer is one incarnation of a share consumer. It sends the requests itself, because a client library hides
// when a record was acquired, and drops acknowledgments that it considers late.
type shareConsumer struct {
	*shareWorkload
	id       string
	k        *kgo.Client
	assigned atomic.Pointer[[]int32]
	leaders  map[int32]shareLeader   // by partition; nil: unknown
	sessions map[int32]*shareSession // by node
}

// live runs the consumer until it dies, which it does while it holds records.
func (c *shareConsumer) live(ctx context.Context) {
	c.k = c.Clients(nil)
	defer c.k.Close()
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	ctx, die := context.WithCancel(ctx)
	defer die()
	heartbeats.Go(func() { c.heartbeat(ctx) })

	for ctx.Err() == nil {
		s := c.nextSession(ctx)
		if s == nil || s.fetch(ctx) != nil {
			c.leaders = nil
		}
		if c.pause(ctx, rand.N(2*c.pace())); s == nil || len(s.held) == 0 {
			continue
		}
		if c.oneIn(30) {
			c.pause(ctx, lockDuration/2+rand.N(lockDuration))
		}
		if c.oneIn(30) {
			c.count(consumerDeath)
			return
		}
		if rand.IntN(2) == 0 { // otherwise with the next fetch
			s.acknowledge(ctx)
		}
	}
}

// heartbeat keeps the consumer in the group until ctx ends.
func (c *shareConsumer) heartbeat(ctx context.Context) {
	var epoch int32
	coordinator := &coordinatorClient{k: c.k, groupID: c.queue}
	for succeeded := false; ctx.Err() == nil; c.pause(ctx, groupHeartbeat) {
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.GroupID, req.MemberID, req.MemberEpoch = c.queue, c.id, epoch
		if !succeeded {
			req.SubscribedTopicNames = []string{c.queue}
		}
		resp, err := req.RequestWith(ctx, coordinator)
		if err == nil {
			err = coordinator.errorFor(resp.ErrorCode)
		}
		if isFenced(err) {
			epoch = 0
		}
		if succeeded = err == nil; !succeeded {
			continue
		}
		if epoch = resp.MemberEpoch; resp.Assignment != nil {
			var assigned []int32
			for _, t := range resp.Assignment.TopicPartitions {
				assigned = append(assigned, t.Partitions...)
			}
			c.assigned.Store(&assigned)
		}
	}
}

// nextSession returns the session with the leader of a random assigned partition, or nil if there is none. The
// consumer keeps a leader until a request fails, so it also fetches from leaders that have been replaced.
func (c *shareConsumer) nextSession(ctx context.Context) *shareSession {
	assigned := c.assigned.Load()
	if assigned == nil || len(*assigned) == 0 {
		return nil
	}
	if c.leaders == nil {
		c.leaders = c.findLeaders(ctx, c.k)
	}
	leader, ok := c.leaders[(*assigned)[rand.IntN(len(*assigned))]]
	if !ok {
		return nil
	}
	s := c.sessions[leader.node]
	if s == nil {
		s = &shareSession{consumer: c, node: leader.node}
		c.sessions[leader.node] = s
	}
	s.wanted = nil
	for _, index := range *assigned {
		if l, ok := c.leaders[index]; ok && l.node == leader.node {
			s.wanted = append(s.wanted, index)
		}
	}
	return s
}

// findLeaders returns nil if the request fails.
func (c *shareConsumer) findLeaders(ctx context.Context, from kmsg.Requestor) map[int32]shareLeader {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &c.queue}}
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return nil
	}
	leaders := map[int32]shareLeader{}
	for _, p := range resp.Topics[0].Partitions {
		if p.Leader >= 0 {
			leaders[p.Partition] = shareLeader{p.Leader, p.LeaderEpoch}
		}
	}
	return leaders
}

// decide chooses the acknowledgment of a record.
func (c *shareConsumer) decide(d *delivery) ackType {
	switch {
	case d.value == "":
		return ackGap
	case d.offset%poisonEvery == poisonEvery-1, c.oneIn(8):
		return ackRelease
	case c.oneIn(12):
		return ackReject
	}
	return ackAccept
}
