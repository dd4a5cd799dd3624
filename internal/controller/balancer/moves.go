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
	// reordersPerStep is how many partitions get another preferred leader in one step, so that clients do not have to
	// find all new leaders at once.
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

// activity is what happens in the cluster right now.
type activity struct {
	moving []partition   // being moved by the balancer, or off a draining node
	copies map[int32]int // replicas that each node is copying, for any reassignment
	pauses []string      // why only repairs may start
}

func survey(img *metadata.Image) activity {
	a := activity{copies: map[int32]int{}}
	var short []string
	for t := range img.Topics() {
		for _, state := range t.Partitions {
			p := partition{t, state}
			if p.Balancing || img.Drains(p.Removing) {
				a.moving = append(a.moving, p)
			}
			if p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas) && len(p.ISR) < img.MinISR(t, state) {
				short = append(short, p.String())
			}
			for _, node := range p.Adding {
				if p.Leader != metadata.NoLeader && !slices.Contains(p.ISR, node) {
					a.copies[node]++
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
	if len(short) > 0 {
		a.pauses = append(a.pauses, "paused while partitions are below their min ISR: "+some(short))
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

// obstacle returns why a node cannot copy a replica now, or "".
func obstacle(img *metadata.Image, node int32) string {
	switch b := img.Broker(node); {
	case b == nil || !b.Active():
		return fmt.Sprintf("node %d is down", node)
	case b.DiskProblem() != "":
		return fmt.Sprintf("the disk of node %d is %s", node, b.DiskProblem())
	}
	return ""
}

// mayStart reports whether a move can start now.
func (a activity) mayStart(img *metadata.Image, m planner.Move, p partition) bool {
	switch {
	case p.Leader == metadata.NoLeader:
		return false
	case len(a.pauses) > 0 && !repairs(m, p):
		return false
	case p.reassigning() && !img.Drains(m.From): // a drain redirects it, because its destination may be dead
		return false
	}
	return !slices.ContainsFunc(m.Added(), func(node int32) bool { return a.copies[node] >= copiesPerNode || obstacle(img, node) != "" })
}

// due splits the moves of a plan into those that start now and those that wait. It drops outdated moves.
//
// Moves that copy nothing go first. A drain ends with its last copy, and would leave them undone.
func (a activity) due(img *metadata.Image, moves []planner.Move) (start, wait []planner.Move) {
	var rest []planner.Move
	for _, m := range moves {
		switch p, ok := partitionOf(img, m); {
		case !ok:
		case len(start) < reordersPerStep && len(m.Added()) == 0 && a.mayStart(img, m, p):
			start = append(start, m)
		default:
			rest = append(rest, m)
		}
	}
	if len(start) == reordersPerStep {
		return start, rest
	}
	for _, m := range rest {
		if p, _ := partitionOf(img, m); !a.mayStart(img, m, p) {
			wait = append(wait, m)
			continue
		}
		start = append(start, m)
		for _, node := range m.Added() {
			a.copies[node]++
		}
	}
	return start, wait
}

// startMoves starts the moves that are due, and publishes the rest of the plan.
func (b *Balancer) startMoves(ctx context.Context, img *metadata.Image, now activity, p *plan) error {
	start, wait := now.due(img, p.moves)
	if len(start) > 0 {
		cmd := &clusterv1.AlterPartitionReassignments{KeepReplicationFactor: true, Origin: clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER}
		for _, m := range start {
			state, _ := partitionOf(img, m)
			cmd.Topics = append(cmd.Topics, &clusterv1.AlterPartitionReassignments_Topic{
				Name:       m.Topic,
				Partitions: []*clusterv1.AlterPartitionReassignments_Partition{{Index: m.Partition, Replicas: m.To, PartitionEpoch: &state.PartitionEpoch}},
			})
		}
		answer, err := b.o.Controller.Decide(ctx, &clusterv1.Command{
			Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: cmd},
		})
		if err == nil {
			err = metadata.AnswerError(answer)
		}
		if err != nil {
			return err
		}
		for i, t := range answer.GetAlterPartitionReassignments().GetTopics() {
			switch result := t.GetPartitions()[0]; int16(result.GetCode()) {
			case metadata.CodeNone:
				b.started.WithLabelValues(start[i].Reason.String()).Inc()
			case metadata.CodeInvalidUpdateVersion: // its ISR has just changed
				wait = append(wait, start[i])
			default: // the next plan has another move, if one is still needed
				b.o.Logger.Debug("cannot start move", "topic", t.GetName(), "partition", result.GetIndex(), "error", result.GetMessage())
			}
		}
	}
	rest := *p
	rest.moves = wait
	b.plan.Store(&rest)
	return nil
}
