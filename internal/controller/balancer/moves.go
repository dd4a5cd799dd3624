package balancer

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// copiesPerNode is how many replicas one node copies at a time. The copy rate is per node, so more would only
	// make each of them slower.
	copiesPerNode = 8
	// reordersPerStep is how many partitions get another preferred leader in one step, so that clients do not
	// have to find all new leaders at the same time.
	reordersPerStep = 25
)

// partition is a partition with its topic.
type partition struct {
	topic *metadata.Topic
	*metadata.Partition
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic.Name, p.Index) }

func (p partition) reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// partitionOf returns the partition of a move, unless it has been deleted or reassigned since the plan.
func partitionOf(img *metadata.Image, m planner.Move) (p partition, ok bool) {
	t := img.TopicByName(m.Topic)
	if t == nil || int(m.Partition) >= len(t.Partitions) {
		return p, false
	}
	p = partition{t, t.Partitions[m.Partition]}
	return p, slices.Equal(p.Target(), m.From) && (!p.Pinned || m.Reason == planner.ForDrain)
}

// reassignment returns the request that moves the partition, or cancels its move if replicas is nil.
func (p partition) reassignment(replicas []int32) *clusterv1.AlterPartitionReassignments_Topic {
	return &clusterv1.AlterPartitionReassignments_Topic{
		Name: p.topic.Name,
		Partitions: []*clusterv1.AlterPartitionReassignments_Partition{
			{Index: p.Index, Replicas: replicas, Cancel: replicas == nil, PartitionEpoch: &p.PartitionEpoch},
		},
	}
}

// activity is a snapshot of the moves in progress, and of the conditions that pause new ones.
type activity struct {
	moving  []partition             // being moved by the balancer, or off a draining node
	copying map[int32][]replicaCopy // by destination, for any reassignment
	pauses  []string                // why only repairs may start
	short   []string                // partitions below their min ISR; they pause a rebalance, but not a drain
}

func survey(img *metadata.Image) activity {
	a := activity{copying: map[int32][]replicaCopy{}}
	for t := range img.Topics() {
		for _, state := range t.Partitions {
			p := partition{t, state}
			if p.Balancing || img.Drains(p.Removing) {
				a.moving = append(a.moving, p)
			}
			short := p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas) && len(p.ISR) < img.MinISR(t, state)
			if short && img.Balancer().Rebalancing {
				a.short = append(a.short, p.String())
			}
			for _, node := range p.Adding {
				if p.Leader != metadata.NoLeader && !slices.Contains(p.ISR, node) {
					a.copying[node] = append(a.copying[node], replicaCopy{p, node})
				}
			}
		}
	}
	for _, b := range img.Brokers() {
		if !b.Active() && img.AcceptsReplicas(b) {
			a.pauses = append(a.pauses, fmt.Sprintf("paused while node %d is down or restarting; to continue without it, run "+
				"'chronik-server node cordon %[1]d'", b.ID))
		}
	}
	return a
}

// repairs reports whether a move replaces a replica that is out of sync on a draining or full node. Such a move
// restores redundancy, so it runs during a pause.
func repairs(m planner.Move, p partition) bool {
	return (m.Reason == planner.ForDrain || m.Reason == planner.ForDisk) && slices.ContainsFunc(m.From, func(node int32) bool {
		return !slices.Contains(m.To, node) && !slices.Contains(p.ISR, node)
	})
}

// obstructed reports whether a destination of a move cannot copy the partition now.
func obstructed(img *metadata.Image, room headroom, m planner.Move) bool {
	return slices.ContainsFunc(m.Added(), func(node int32) bool {
		b := img.Broker(node)
		return b == nil || !b.Active() || b.DiskProblem() != "" || !room.fits(node, m.Size)
	})
}

// mayStart reports whether a move can start now.
func (a activity) mayStart(img *metadata.Image, room headroom, m planner.Move, p partition) bool {
	switch {
	case p.Leader == metadata.NoLeader:
		return false
	case len(a.pauses) > 0 && !repairs(m, p):
		return false
	case len(a.short) > 0 && m.Reason != planner.ForDrain && !repairs(m, p):
		return false
	case p.reassigning() && !img.Drains(m.From): // a drain redirects it, because its destination may be dead
		return false
	}
	busy := func(node int32) bool { return len(a.copying[node]) >= copiesPerNode }
	return !slices.ContainsFunc(m.Added(), busy) && !obstructed(img, room, m)
}

// due splits the moves of a plan into those that start now and those that wait. It drops outdated moves.
//
// Moves that copy nothing go first. A drain ends with its last copy, and would leave them undone.
func (a activity) due(img *metadata.Image, room headroom, moves []planner.Move) (start, wait []planner.Move) {
	var rest []planner.Move
	for _, m := range moves {
		switch p, ok := partitionOf(img, m); {
		case !ok:
		case len(start) < reordersPerStep && len(m.Added()) == 0 && a.mayStart(img, room, m, p):
			start = append(start, m)
		default:
			rest = append(rest, m)
		}
	}
	if len(start) == reordersPerStep {
		return start, rest
	}
	for _, m := range rest {
		p, _ := partitionOf(img, m)
		if !a.mayStart(img, room, m, p) {
			wait = append(wait, m)
			continue
		}
		start = append(start, m)
		for _, node := range m.Added() {
			a.copying[node] = append(a.copying[node], replicaCopy{p, node})
			room.take(node, m.Size)
		}
	}
	return start, wait
}

// startMoves starts the moves that are due, and publishes the rest of the plan.
func (b *Balancer) startMoves(ctx context.Context, img *metadata.Image, now activity, p *plan) error {
	start, wait := now.due(img, b.room, p.moves)
	requests := make([]*clusterv1.AlterPartitionReassignments_Topic, len(start))
	for i, m := range start {
		state, _ := partitionOf(img, m)
		requests[i] = state.reassignment(m.To)
	}
	results, err := b.reassign(ctx, requests)
	if err != nil {
		return err
	}
	rest := *p
	rest.moves = wait
	for i, result := range results {
		switch int16(result.GetCode()) {
		case metadata.CodeNone:
			b.started.WithLabelValues(start[i].Reason.String()).Inc()
		case metadata.CodeInvalidUpdateVersion: // its ISR has just changed
			rest.moves = append(rest.moves, start[i])
		default: // the next plan has another move, if one is still needed
			rest.rejected = append(slices.Clip(rest.rejected), result.GetMessage())
		}
	}
	b.plan.Store(&rest)
	return nil
}

// reassign submits requests for one partition each, and returns their results in the same order.
func (b *Balancer) reassign(
	ctx context.Context, requests []*clusterv1.AlterPartitionReassignments_Topic,
) (results []*clusterv1.AlterPartitionReassignmentsAnswer_Partition, err error) {
	if len(requests) == 0 {
		return nil, nil
	}
	response, err := b.opts.Controller.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{
		AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{
			Topics: requests, KeepReplicationFactor: true, Origin: clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER,
		},
	}})
	if err != nil {
		return nil, err
	}
	for _, t := range response.GetAlterPartitionReassignments().GetTopics() {
		results = append(results, t.GetPartitions()...)
	}
	return results, metadata.AnswerError(response)
}
