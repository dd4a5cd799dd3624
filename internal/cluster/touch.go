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

// A broker that is cut off from the others goes on as the leader of its partitions, while the controller gives them other leaders. Records that it
// acknowledges by itself are lost then, and what it says of its logs is old. So it has to know that it is cut off. It is in touch while one of these
// holds, and its image lacks nothing that the nodes it hears have in their metadata logs: when it is back, it hears them before it has caught up.
//
//   - it hears the Raft leader, who hears a majority;
//   - it is the Raft leader, and hears a majority;
//   - a majority, this node included, knows no Raft leader: then nobody can give its partitions to others.

// CutOff reports whether other brokers are likely to lead the partitions that this one led by its newest image: it was out of touch for twice the time
// after which the controller gives them to others.
func (c *Cluster) CutOff() bool { return c.sinceTouch() > 2*c.o.Timing.Session }

// Deposed reports whether this node is cut off while the cluster continues without it: a peer has just reported a
// Raft leader that this node does not hear, and changes that it lacks. That is never so if the quorum is lost.
func (c *Cluster) Deposed() bool {
	at := time.Duration(c.bypassed.Load())
	return at > 0 && time.Since(c.began)-at < 2*c.o.Timing.Session && c.CutOff()
}

// Lease reports whether it is certain that no other broker leads the partitions that this one leads by its newest image: the controller gives them to
// others when a session has ended, or tells this broker at once.
func (c *Cluster) Lease() bool { return c.sinceTouch() < c.o.Timing.Session }

// sinceTouch returns how long ago this node was in touch with the others last.
func (c *Cluster) sinceTouch() time.Duration {
	return time.Since(c.began) - time.Duration(c.touched.Load())
}

// touch notes that this node was in touch with the others at a time; zero: it is not known.
func (c *Cluster) touch(at time.Time) {
	for after := int64(at.Sub(c.began)); !at.IsZero(); {
		if last := c.touched.Load(); after <= last || c.touched.CompareAndSwap(last, after) {
			return
		}
	}
}

// noteTouch finds out whether this node is in touch with the others. It may have to ask them. It returns false if it is not, as far as that can be told.
func (c *Cluster) noteTouch(ctx context.Context) bool {
	now := time.Now()
	leader, _, leaderCtx := c.leader.get()
	inst, answered := c.member.current.Load(), c.lifecycle.answered.Load()
	leads := leader == c.o.NodeID
	switch {
	case inst == nil:
		return false
	case leads && c.touchAsLeader():
		return true
	case !leads && leader != NoNode && answered != nil && now.Sub(answered.sent) < 2*c.o.Timing.Beat && c.touchByBeat(answered):
		return true
	}
	asked, needed := []int32{leader}, 1 // it may not be the controller yet, or this broker sends no heartbeats
	if leads || leader == NoNode {
		asked, needed = majorityWith(inst, c.o.NodeID)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	agreed := c.agree(ctx, asked, leader, needed)
	if agreed {
		c.touch(now)
	}
	return agreed
}

// touchAsLeader notes when this node, the Raft leader, heard a majority last. It returns false if that cannot be told without asking: after a pause of this
// process, what it hears may have been sent before others took over.
func (c *Cluster) touchAsLeader() bool {
	inst := c.member.current.Load()
	leader, _, _ := c.leader.get()
	if inst == nil || leader != c.o.NodeID || !c.ctl.Leads() && !c.hasImage(c.member.lastChange(inst)) {
		return false
	}
	others, needed := majorityWith(inst, c.o.NodeID)
	if needed == 0 {
		c.touch(time.Now())
		return true
	}
	if c.sinceTouch() > 2*c.o.Timing.Beat {
		return false
	}
	heard := make([]time.Time, len(others))
	for i, id := range others {
		heard[i] = c.peers.Heard(id)
	}
	slices.SortFunc(heard, func(a, b time.Time) int { return b.Compare(a) })
	c.touch(heard[needed-1])
	return true
}

// touchByBeat notes that the controller has answered a heartbeat. It returns false if this node's image is older than the controller's was.
func (c *Cluster) touchByBeat(b *answeredBeat) bool {
	if !c.hasImage(b.index) {
		return false
	}
	c.touch(b.sent.Add(-b.silence))
	return true
}

// majorityWith returns the other voters, and how many of them make a majority with this node.
func majorityWith(inst *instance, node int32) (others []int32, needed int) {
	others = otherVoters(inst.configuration(), node)
	return others, (len(others) + 1) / 2
}

// hasImage reports whether this node's image is at least as new as that of an index.
func (c *Cluster) hasImage(index uint64) bool { return c.images.current.Load().Index() >= index }

// agree asks nodes for the Raft leader, and reports whether as many as are needed name this one, NoNode for none, and know of no change that this node's image
// lacks. It waits for no more answers than that takes: one of the nodes may be away.
func (c *Cluster) agree(ctx context.Context, nodes []int32, leader int32, needed int) bool {
	ctx, cancel := context.WithTimeout(ctx, max(c.o.Timing.Beat, c.o.Timing.Heartbeat/2)) // the second grows with the round trip
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	answers := make(chan bool, len(nodes))
	for _, id := range nodes {
		asked.Go(func() {
			r, err := clusterv1.NewClusterClient(c.conn(id)).CurrentIndex(ctx, &clusterv1.CurrentIndexRequest{})
			if leader == NoNode && leaderOf(r) != NoNode && !c.hasImage(r.GetLastChange()) {
				c.bypassed.Store(int64(time.Since(c.began)))
			}
			answers <- err == nil && leaderOf(r) == leader && c.hasImage(r.GetLastChange())
		})
	}
	for left := len(nodes); 0 < needed && needed <= left; left-- {
		if <-answers {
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
