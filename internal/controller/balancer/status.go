package balancer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Status returns the states of the nodes, the remaining work, and why it is waiting.
func (b *Balancer) Status(ctx context.Context) (*clusterv1.BalanceStatus, error) {
	p := b.plan.Load() // before the image, so that a move that starts in between is in the image
	img := b.opts.Controller.Image()
	if img == nil {
		return nil, ErrNotController
	}
	now := survey(img)
	r := b.report(img, now, p, b.measureCopies(ctx, img, now))
	s := &clusterv1.BalanceStatus{
		Nodes: r.nodes(), Rebalancing: img.Balancer().Rebalancing, Auto: controller.AutoBalance(img, b.opts.Auto), CopyRate: b.opts.CopyRate(),
	}
	s.Drains = r.work(replicasToDrain(img) > 0, img.Drains)
	s.All = r.allWork()
	return s, nil
}

// Problems implements problem.Source. A move that waits leaves the cluster healthy.
func (b *Balancer) Problems() (problems []problem.Problem) {
	reasons := slices.Sorted(maps.Values(b.stoppedUnverified(b.opts.Controller.Image())))
	if b.plan.Load() != nil { // the review has those reasons too
		reasons = b.reviewedWork.Load().GetWaiting()
	}
	for _, why := range reasons {
		problems = append(problems, problem.Problem{Kind: problem.Reassignments, Warning: true, Message: "a drain or rebalance is waiting: " + why})
	}
	return problems
}

func (b *Balancer) report(img *metadata.Image, now activity, p *plan, u usage) report {
	return report{img, now, p, u, b.progress.Load().lagging, b.opts.Nodes.PendingVoterChange(), b.stoppedUnverified(img)}
}

// report holds what a status is derived from.
type report struct {
	img         *metadata.Image
	now         activity
	plan        *plan
	usage       usage
	lagging     map[int32]bool
	voterChange string
	stopped     map[int32]string // see stoppedUnverified
}

func (r report) nodes() (nodes []*clusterv1.BalanceStatus_Node) {
	for _, b := range r.img.Brokers() {
		nodes = append(nodes, &clusterv1.BalanceStatus_Node{
			Id: b.ID, Rack: b.Rack, State: clusterv1.AdminState(r.img.NodeState(b.ID)), Down: b.Fenced, Volume: r.usage[b.ID].volume,
			Replicas: int32(r.img.BrokerPartitionCount(b.ID, metadata.RoleReplica)),
			Leaders:  int32(r.img.BrokerPartitionCount(b.ID, metadata.RoleLeader)),
		})
	}
	for _, id := range r.img.RemovedNodes() {
		nodes = append(nodes, &clusterv1.BalanceStatus_Node{Id: id, State: clusterv1.AdminState_ADMIN_STATE_REMOVED, Down: true})
	}
	slices.SortFunc(nodes, func(a, b *clusterv1.BalanceStatus_Node) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return nodes
}

// allWork sums up the drains and the rebalance.
func (r report) allWork() *clusterv1.BalanceStatus_Work {
	w := r.work(replicasToDrain(r.img) > 0 || r.img.Balancer().Rebalancing, func([]int32) bool { return true })
	if len(r.now.short) > 0 {
		w.Waiting = append(w.Waiting, fmt.Sprintf(
			"the rebalance is paused while partitions are below their min ISR: %s; %s", some(r.now.short), seeStatus))
	}
	return w
}

// work sums up the moves of the partitions whose replicas match. pending is whether a drain or rebalance is due.
func (r report) work(pending bool, match func(replicas []int32) bool) *clusterv1.BalanceStatus_Work {
	w, stalled, room := &clusterv1.BalanceStatus_Work{}, stalls{}, headroomOf(r.now, r.usage)
	for _, p := range r.now.moving {
		if !match(p.Replicas) {
			continue
		}
		w.InProgress++
		for _, node := range p.Adding {
			if !slices.Contains(p.ISR, node) {
				w.Bytes += r.usage.remaining(replicaCopy{p, node})
			}
		}
		stalled.addRunning(r.img, p, r.lagging)
	}
	w.Partitions = w.InProgress
	if pending {
		w.Waiting = slices.Clone(r.now.pauses)
	}
	if pending && r.plan.current(r.img) {
		var queued []planner.Move
		for _, m := range r.plan.moves {
			if p, ok := partitionOf(r.img, m); ok && match(m.From) {
				queued = append(queued, m)
				stalled.addQueued(r.img, p, m, room)
			}
		}
		_, bytes := copiesOf(queued)
		w.Partitions, w.Bytes = w.Partitions+int32(len(queued)+len(r.plan.blocked)), w.Bytes+bytes
		w.Waiting = append(w.Waiting, shortages(r.img, r.plan.blocked)...)
		for _, why := range r.plan.rejected[:min(len(r.plan.rejected), few)] {
			w.Waiting = append(w.Waiting, why+"; "+seeStatus)
		}
		if r.plan.reclaiming {
			w.Waiting = append(w.Waiting, "the files of moved replicas are not deleted yet, so the free disk space is unknown")
		}
	} else {
		w.Planning = pending
	}
	w.Waiting = append(w.Waiting, stalled.lines()...)
	for _, b := range r.img.Brokers() {
		switch {
		case !r.img.NodeState(b.ID).Drains() || r.img.BrokerPartitionCount(b.ID, metadata.RoleReplica) > 0:
		case r.stopped[b.ID] != "":
			w.Waiting = append(w.Waiting, r.stopped[b.ID])
		case r.usage.hasLogs(b.ID):
			w.Waiting = append(w.Waiting, fmt.Sprintf(
				"node %d keeps the logs of moved replicas until it has verified their records in the object store; %s", b.ID, seeStatus))
		case r.img.Departing(b.ID):
			w.Waiting = append(w.Waiting, fmt.Sprintf("node %d is empty; %s", b.ID, cmp.Or(r.voterChange, "it is about to be unregistered")))
		}
	}
	return w
}
