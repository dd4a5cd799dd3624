package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/raftrpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A broker that is cut off from the cluster keeps acting as the leader of its partitions while the controller
// elects new leaders. Records that it acknowledges alone are then lost, and the offsets that it reports are
// stale. It must therefore detect that it is cut off.
//
// A node is in contact with the cluster while one of these holds:
//   - It hears from the Raft leader, which hears from a majority.
//   - It is the Raft leader, and hears from a majority.
//   - A majority, including this node, knows no Raft leader, so no controller can move its partitions.
//
// In addition, the node's image must contain every change in the metadata logs of the nodes that it hears from.
// A node that reconnects after an outage reaches those nodes before it has caught up, and its image is stale
// until then.

// CutOff reports whether other brokers have probably taken over the partitions that this broker leads according
// to its image. That is the case after two session timeouts without contact.
func (c *Cluster) CutOff() bool { return c.sinceContact() > 2*c.sessionTimeout() }

// Deposed reports whether this node is cut off while the cluster continues without it: within the last two
// session timeouts, a peer has reported a Raft leader that this node cannot hear, and changes that this node
// lacks. A lost quorum alone does not make it true, because then no peer has a leader.
func (c *Cluster) Deposed() bool {
	at := time.Duration(c.bypassed.Load())
	return at > 0 && time.Since(c.began)-at < 2*c.sessionTimeout() && c.CutOff()
}

// Lease reports whether this node was in contact with the cluster within the last session timeout. If so, no
// other broker has taken over the partitions that this broker leads according to its image: the controller
// moves a leadership only after the session has expired, or else notifies this broker immediately.
func (c *Cluster) Lease() bool { return c.sinceContact() < c.sessionTimeout() }

// sinceContact returns the time since this node's last contact with the cluster.
func (c *Cluster) sinceContact() time.Duration {
	return time.Since(c.began) - time.Duration(c.contactAt.Load())
}

// recordContact records that this node was in contact with the cluster at the given time. It ignores the zero time, and
// never moves the last contact backward.
func (c *Cluster) recordContact(at time.Time) {
	for after := int64(at.Sub(c.began)); !at.IsZero(); {
		if last := c.contactAt.Load(); after <= last || c.contactAt.CompareAndSwap(last, after) {
			return
		}
	}
}

// checkContact checks whether this node is in contact with the cluster, and records the contact. It queries other
// nodes if necessary. It returns false if it cannot confirm contact.
func (c *Cluster) checkContact(ctx context.Context) bool {
	now := time.Now()
	leader, _, leaderCtx := c.leader.get()
	inst, responded := c.member.current.Load(), c.lifecycle.responded.Load()
	leads := leader == c.opts.NodeID
	switch {
	case inst == nil:
		return false
	case leads && c.recordLeaderContact():
		return true
	case !leads && leader != NoNode && responded != nil && now.Sub(responded.sent) < 2*c.beatInterval() && c.recordBeatContact(responded):
		return true
	}
	asked, needed := []int32{leader}, 1 // no usable heartbeat response: the leader may not be the controller yet, or heartbeats are suspended
	if leads || leader == NoNode {
		asked, needed = majorityWith(inst, c.opts.NodeID)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	agreed := c.agree(ctx, asked, leader, needed)
	if agreed {
		c.recordContact(now)
	}
	return agreed
}

// recordLeaderContact records when this node, as the Raft leader, last heard from a majority. It returns false
// if this node is not the leader, if its controller is inactive and its image lags its log, or if the last
// recorded contact is more than two heartbeat intervals old. In the last case this process may have been
// paused, so the messages that it reads now may have been sent before another leader took over.
func (c *Cluster) recordLeaderContact() bool {
	inst := c.member.current.Load()
	leader, _, _ := c.leader.get()
	if inst == nil || leader != c.opts.NodeID || !c.ctl.Leads() && !c.hasImage(c.member.lastChange(inst)) {
		return false
	}
	others, needed := majorityWith(inst, c.opts.NodeID)
	if needed == 0 {
		c.recordContact(time.Now())
		return true
	}
	if c.sinceContact() > 2*c.beatInterval() {
		return false
	}
	heard := make([]time.Time, len(others))
	for i, id := range others {
		heard[i] = c.peers.Heard(id)
	}
	slices.SortFunc(heard, func(a, b time.Time) int { return b.Compare(a) })
	c.recordContact(heard[needed-1])
	return true
}

// recordBeatContact uses a heartbeat that the controller accepted as proof of contact with the cluster. It
// records nothing and returns false if this node's image has not reached the index in the controller's
// response.
func (c *Cluster) recordBeatContact(b *respondedBeat) bool {
	if !c.hasImage(b.index) {
		return false
	}
	c.recordContact(b.sent.Add(-b.silence))
	return true
}

// majorityWith returns the other voters, and how many of them make a majority with this node.
func majorityWith(inst *instance, node int32) (others []int32, needed int) {
	others = otherVoters(inst.configuration(), node)
	return others, (len(others) + 1) / 2
}

// hasImage reports whether this node's image has reached index.
func (c *Cluster) hasImage(index uint64) bool { return c.images.current.Load().Index() >= index }

// agree queries nodes, and reports whether at least needed of them have the given Raft leader (NoNode for none)
// and no change that this node's image lacks. It returns as soon as the result is certain, because one of the
// nodes may be down.
func (c *Cluster) agree(ctx context.Context, nodes []int32, leader int32, needed int) bool {
	ctx, cancel := context.WithTimeout(ctx, max(c.beatInterval(), c.opts.Timing.Heartbeat/2)) // Heartbeat is configured higher on slow links
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	responses := make(chan bool, len(nodes))
	for _, id := range nodes {
		asked.Go(func() {
			r, err := clusterv1.NewClusterClient(c.conn(id)).CurrentIndex(ctx, &clusterv1.CurrentIndexRequest{})
			if leader == NoNode && leaderOf(r) != NoNode && !c.hasImage(r.GetLastChange()) {
				c.bypassed.Store(int64(time.Since(c.began)))
			}
			responses <- err == nil && leaderOf(r) == leader && c.hasImage(r.GetLastChange())
		})
	}
	for left := len(nodes); 0 < needed && needed <= left; left-- {
		if <-responses {
			needed--
		}
	}
	return needed == 0
}

// leaderOf returns the Raft leader that a response names, or NoNode.
func leaderOf(r *clusterv1.CurrentIndexResponse) int32 {
	if r.GetLeader() == 0 && !r.GetLeaderKnown() {
		return NoNode
	}
	return r.GetLeader()
}

// otherVoters returns the voters of a configuration without one node, sorted.
func otherVoters(c raft.Configuration, node int32) (voters []int32) {
	for _, s := range c.Servers {
		if id, err := raftrpc.ParseServerID(s.ID); err == nil && s.Suffrage == raft.Voter && id != node {
			voters = append(voters, id)
		}
	}
	slices.Sort(voters)
	return voters
}
