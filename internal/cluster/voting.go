package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/cluster/voters"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
)

// The controller keeps the voters spread over the racks. Package voters plans one Raft configuration change at a
// time from the current members, and this file applies it.

const (
	// voterCheck is how often the controller checks whether the voters should change.
	voterCheck = 500 * time.Millisecond
	// voterProbation is how long a node must have been healthy before it votes. A new controller waits as long
	// before it changes anything, because it does not know yet which nodes are healthy.
	voterProbation = 3 * time.Second
	// leavingFor is how long a node cannot become a voter again after demoteBeforeRemoval has demoted it, which
	// gives the operator time to stop it.
	leavingFor = 10 * time.Minute
)

// watchVoters changes the voters while this node is the controller, until ctx ends.
func (c *Cluster) watchVoters(ctx context.Context) {
	healthySince := map[int32]time.Time{}
	stable := func(node int32) bool {
		since, ok := healthySince[node]
		return ok && time.Since(since) >= voterProbation
	}
	for clock.Sleep(ctx, clock.UntilTick(voterCheck)) == nil {
		healthy := c.healthy()
		maps.DeleteFunc(healthySince, func(node int32, _ time.Time) bool { return !slices.Contains(healthy, node) })
		for _, node := range healthy {
			if healthySince[node].IsZero() {
				healthySince[node] = time.Now()
			}
		}
		if !stable(c.opts.NodeID) {
			continue
		}
		resigned, err := c.changeVoter(ctx, stable)
		if resigned {
			clear(healthySince) // restart the probation, so that a failed leadership transfer is not retried immediately
		}
		if err != nil {
			c.log.Debug("cannot change voters", "error", err)
		}
	}
}

// changeVoter makes the next change of the voters, if one is due. If this node is to lose its vote, it resigns
// as leader instead, and its successor demotes it.
func (c *Cluster) changeVoter(ctx context.Context, stable func(node int32) bool) (resigned bool, err error) {
	if err := c.admission.enter(ctx); err != nil {
		return false, err
	}
	defer c.admission.leave()
	img, conf := c.ctl.Image(), c.configuration()
	if img == nil {
		return false, nil
	}
	nodes := c.candidates(img, conf)
	for i := range nodes {
		nodes[i].Stable = stable(nodes[i].ID)
	}
	switch step := voters.Next(nodes, c.voterPolicy(img)); {
	case step.Action == voters.Promote:
		return false, c.promote(ctx, serverOf(conf, step.Node))
	case step.Action == voters.Demote && step.Node == c.opts.NodeID:
		c.log.Info("transferring Raft leadership before this node is demoted", "node", c.opts.NodeID)
		c.member.handOver()
		return true, nil
	case step.Action == voters.Demote:
		return false, c.demote(ctx, serverOf(conf, step.Node))
	}
	return false, nil
}

func (c *Cluster) promote(ctx context.Context, s *raft.Server) error {
	err := c.changeMembers(ctx, func(r *raft.Raft, timeout time.Duration) raft.IndexFuture {
		return r.AddVoter(s.ID, s.Address, 0, timeout)
	})
	if err == nil {
		c.logVoters("promoted node to voter", s)
	}
	return err
}

func (c *Cluster) demote(ctx context.Context, s *raft.Server) error {
	err := c.changeMembers(ctx, func(r *raft.Raft, timeout time.Duration) raft.IndexFuture {
		return r.DemoteVoter(s.ID, 0, timeout)
	})
	if err == nil {
		c.logVoters("demoted voter to observer", s)
	}
	return err
}

func (c *Cluster) logVoters(msg string, changed *raft.Server) {
	node, _ := raftrpc.ParseServerID(changed.ID)
	c.log.Info(msg, "node", node, "voters", idList(otherVoters(c.configuration(), NoNode)))
}

// candidates describes the members for package voters. Only the controller knows which of them are healthy.
func (c *Cluster) candidates(img *metadata.Image, conf raft.Configuration) (nodes []voters.Node) {
	healthy := c.healthy()
	for _, s := range conf.Servers {
		id, err := raftrpc.ParseServerID(s.ID)
		if err != nil {
			continue
		}
		n := voters.Node{ID: id, Voter: s.Suffrage == raft.Voter, Leader: id == c.opts.NodeID, Healthy: slices.Contains(healthy, id)}
		var roles metadata.Roles
		if b := img.Broker(id); b != nil {
			n.Rack, roles = b.Rack, b.Roles
		}
		switch {
		case roles == metadata.BrokerOnly, img.Departing(id), img.NodeState(id) == metadata.NodeRemoved, c.isLeaving(id):
			n.Fitness = voters.Barred
		case roles == metadata.ControllerOnly: // checked before Drains, because a broker that became controller-only is still marked as drained
			n.Fitness = voters.Dedicated
		case img.NodeState(id).Drains():
			n.Fitness = voters.Reluctant
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (c *Cluster) isLeaving(node int32) bool {
	since, ok := c.leaving.Load(node)
	return ok && time.Since(since.(time.Time)) < leavingFor
}

// voterPolicy returns how many nodes should vote. Until the cluster is upgraded to the membership feature
// (Image.HasMembership), it returns the zero Policy, under which every voter keeps its vote.
func (c *Cluster) voterPolicy(img *metadata.Image) voters.Policy {
	dedicated := len(img.Brokers()) - len(img.DataBrokers())
	switch size := c.opts.Voters(); {
	case !img.HasMembership():
		return voters.Policy{}
	case size != 0:
		return voters.Policy{Size: size}
	case max(len(c.identity().InitialVoters), dedicated) >= maxVoters:
		return voters.Policy{Size: maxVoters, Flexible: true}
	}
	return voters.Policy{Size: 3}
}

// pendingVoterChange describes the change of the voters that is due. It returns "" if there is none, or if this
// node is not the controller.
func (c *Cluster) pendingVoterChange() string {
	img := c.ctl.Image()
	if img == nil {
		return ""
	}
	switch step := voters.Next(c.candidates(img, c.configuration()), c.voterPolicy(img)); step.Action {
	case voters.Promote, voters.Await:
		return fmt.Sprintf("node %d is about to become a voter, which takes a few seconds", step.Node)
	case voters.Demote:
		return fmt.Sprintf("node %d is about to lose its vote, which takes a few seconds", step.Node)
	case voters.Blocked:
		return fmt.Sprintf("node %d must lose its vote, but the other voters would have no majority; "+
			"start the voters that are down, or add a node with the controller role", step.Node)
	}
	return ""
}

// rackAtRisk returns a rack that holds so many voters that its failure would lose the quorum, although the
// nodes span enough racks to avoid that. It returns "" if there is no such rack.
func (c *Cluster) rackAtRisk() string {
	return voters.RackAtRisk(c.candidates(c.Image(), c.configuration()))
}

// CheckQuorumWithout returns an error if the quorum would be lost without this node.
func (c *Cluster) CheckQuorumWithout() error {
	conf, img := c.configuration(), c.Image()
	all, others := otherVoters(conf, NoNode), otherVoters(conf, c.opts.NodeID)
	down := slices.DeleteFunc(slices.Clone(others), func(id int32) bool {
		b := img.Broker(id)
		return b != nil && b.Active()
	})
	switch {
	case len(others) == len(all), 2*(len(others)-len(down)) > len(all):
		return nil
	case len(down) > 0:
		return fmt.Errorf("the quorum needs this node, because these voters are down: %s; start them first", idList(down))
	}
	return fmt.Errorf("the quorum needs this node, because it has fewer than three voters: %s", idList(all))
}

// healthy returns the active brokers that send heartbeats and were caught up with the metadata log within the
// last voterProbation. It allows two more heartbeat intervals, because the controller learns a node's progress
// that late. It returns nil unless this node is the controller.
func (c *Cluster) healthy() []int32 { return c.ctl.Healthy(voterProbation + 2*c.opts.Timing.Beat) }
