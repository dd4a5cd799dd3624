// Package balancer drains nodes and rebalances the cluster. It runs on the controller: it measures the disks, has
// package planner compute the moves, and starts a few of them at a time as ordinary reassignments.
//
// The goals are stored in the metadata log: the states of the nodes, whether a rebalance was requested, and
// which reassignments the balancer has started. The plan is only a cache, so a new controller plans again and
// continues.
//
// The goroutine of Run owns the balancer's state, and publishes each plan as an immutable value for Status.
package balancer

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// idleStep and busyStep are the intervals between two steps without and with work.
	idleStep = 500 * time.Millisecond
	busyStep = 100 * time.Millisecond
	// settleTime is how long the nodes must be unchanged before a rebalance moves anything. Nodes that are added
	// together then share one plan.
	settleTime = 5 * time.Second
	// planLifetime bounds the age of the sizes that moves are based on.
	planLifetime = 5 * time.Minute
	// hinderedLifetime replaces planLifetime while a part of the plan cannot be carried out.
	hinderedLifetime = 10 * time.Second
	// A plan is kept for at least replanPause, and for at least replanRest times as long as it took to compute.
	// That bounds the CPU time that a blocked drain costs in a large cluster.
	replanPause = time.Second
	replanRest  = 5
	// maxRefinements is how many plans may follow a completed one only to even out replicas and leaders. Without a
	// limit, a rebalance would never finish while applications keep creating and deleting topics.
	maxRefinements = 3
	// diskCheck is the interval between checks for disks near their limit.
	diskCheck = 30 * time.Second
	// reclaimTime is how long the files of a removed replica may still occupy the disk. It is a little more than
	// the default of file.delete.delay.ms.
	reclaimTime = 75 * time.Second
)

// Controller is the controller on this node.
type Controller interface {
	// Image returns the newest metadata, or nil if this node is not the active controller.
	Image() *metadata.Image
	// Decide returns the response to a command once its records are applied.
	Decide(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
}

// Nodes are the members of the cluster, including this node.
type Nodes interface {
	DiskUsage(ctx context.Context, node int32, req *clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error)
	// RemoveDeparted removes those of the given decommissioned nodes that have no vote, and completes earlier removals.
	RemoveDeparted(ctx context.Context, empty []int32) error
	// PendingVoterChange describes the change of the voters that is due, or returns "".
	PendingVoterChange() string
}

// Options configures a Balancer. Only Auto may be nil.
type Options struct {
	Controller Controller
	Nodes      Nodes
	// Auto is this node's static cluster.balance.auto, if it is set.
	Auto *bool
	// CopyRate returns the current replica.copy.rate.
	CopyRate   func() int64
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Balancer runs drains and rebalances while this node is the controller.
type Balancer struct {
	opts         Options
	started      *prometheus.CounterVec
	plan         atomic.Pointer[plan] // nil while there is no drain or rebalance
	progress     atomic.Pointer[progress]
	reviewedWork atomic.Pointer[clusterv1.BalanceStatus_Work] // for Problems, which must not block
	unverified   atomic.Pointer[[]int32]                      // see emptyNodes; nil before this controller's first step

	nodes       []nodeView // as of the last step
	nodesSince  time.Time
	replanAfter time.Time
	reviewed    time.Time
	room        headroom // as of the last review, less the moves that have started since
	checkedDisk time.Time
	relieved    time.Time // when a move off a full disk was last planned or in progress
	drained     bool      // a drain has run, and the preferred leaders that it chose may not lead yet
}

// plan is the work that remains.
type plan struct {
	moves       []planner.Move // not started yet
	blocked     []planner.Blocked
	rejected    []string // the controller's errors for moves that it did not start
	nodes       []nodeView
	rebalancing bool
	relieves    bool // some moves are for the sake of free disk space
	reclaiming  bool // waiting for the disks to free the space of moved replicas
	refinements int  // plans so far that only refined the result; see maxRefinements
	made        time.Time
}

// current reports whether the plan was made for these nodes and this goal.
func (p *plan) current(img *metadata.Image) bool {
	return p != nil && p.rebalancing == img.Balancer().Rebalancing && slices.Equal(p.nodes, viewNodes(img))
}

// succeed makes p the successor of a plan for the same nodes and goal. It drops the moves of p if p would exceed
// maxRefinements.
func (p *plan) succeed(old *plan, now activity) {
	p.refinements = old.refinements
	completed := len(old.moves)+len(old.rejected)+len(now.moving) == 0
	urgent := slices.ContainsFunc(p.moves, func(m planner.Move) bool { return m.Reason < planner.ForReplicas })
	if !p.rebalancing || !completed || urgent || len(p.moves) == 0 {
		return
	}
	p.refinements++
	if p.refinements > maxRefinements {
		p.moves = nil
	}
}

// New returns a balancer. It starts nothing.
func New(o Options) *Balancer {
	b := &Balancer{opts: o}
	b.progress.Store(&progress{})
	b.registerMetrics()
	return b
}

// Run balances the cluster whenever this node is the controller, until ctx ends.
func (b *Balancer) Run(ctx context.Context) {
	for interval := idleStep; clock.Sleep(ctx, clock.UntilTick(interval)) == nil; {
		interval = idleStep
		busy, err := b.step(ctx)
		if err != nil { // the next step or the next controller tries again
			b.opts.Logger.Debug("balancer step failed", "error", err)
		} else if busy {
			interval = busyStep
		}
	}
}

// step does what can be done now, and reports whether moves are making progress.
func (b *Balancer) step(ctx context.Context) (busy bool, err error) {
	img := b.opts.Controller.Image()
	if img == nil || !img.HasMembership() {
		b.plan.Store(nil)
		b.unverified.Store(nil)
		b.nodes, b.drained = nil, false
		return false, nil
	}
	if nodes := viewNodes(img); !slices.Equal(nodes, b.nodes) {
		b.nodes, b.nodesSince = nodes, time.Now()
	}
	if err := b.opts.Nodes.RemoveDeparted(ctx, b.emptyNodes(ctx, img)); err != nil {
		b.opts.Logger.Debug("cannot remove node yet", "error", err)
	}
	draining := replicasToDrain(img) > 0
	b.drained = b.drained || draining
	if !draining && !img.Balancer().Rebalancing {
		b.plan.Store(nil)
		if b.drained {
			// The periodic election tolerates some imbalance per node, which can leave a topic permanently
			// uneven.
			elected, err := b.electPreferred(ctx, img)
			b.drained = elected || err != nil
			return elected, err
		}
		return false, b.checkDisks(ctx, img)
	}
	if !draining && time.Since(b.nodesSince) < settleTime {
		return false, nil
	}
	now := survey(img)
	if canceled, err := b.review(ctx, img, now); canceled || err != nil {
		b.plan.Store(nil)
		return canceled, err
	}
	quiet := img.Balancer().Rebalancing && len(now.moving)+len(now.pauses)+len(now.short) == 0
	if p := b.plan.Load(); quiet && (!p.current(img) || len(p.moves) == 0) {
		// A plan balances only the preferred leaders, which has no effect until they are elected.
		if elected, err := b.electPreferred(ctx, img); elected || err != nil {
			return elected, err
		}
	}
	p, err := b.replan(ctx, img, now)
	if p == nil {
		return false, err
	}
	if len(p.moves) == 0 && len(now.moving) == 0 { // replan never reuses an exhausted plan, so p is up to date
		if quiet && p.current(b.imageOr(img)) {
			return false, b.finish(ctx)
		}
		return false, nil
	}
	if p.relieves {
		b.relieved = time.Now()
	}
	return len(now.pauses) == 0 && (draining || len(now.short) == 0), b.startMoves(ctx, img, now, p)
}

// imageOr returns the newest image, or img if this node is no longer the controller.
func (b *Balancer) imageOr(img *metadata.Image) *metadata.Image {
	if newest := b.opts.Controller.Image(); newest != nil {
		return newest
	}
	return img
}

// replan returns the plan to follow. It computes a new one if the last is exhausted or outdated, and returns nil
// if it is too early for that.
func (b *Balancer) replan(ctx context.Context, img *metadata.Image, now activity) (*plan, error) {
	old := b.plan.Load()
	if old.current(img) && !b.expired(img, now, old) {
		if len(old.moves) > 0 || len(now.moving) > 0 {
			return old, nil
		}
		// An exhausted plan is followed by another, because topics may have been created since.
		if time.Now().Before(b.replanAfter) {
			return nil, nil
		}
	}
	began := time.Now()
	planned := planFor(img, b.measure(ctx, img, &clusterv1.DiskUsageRequest{All: true}))
	b.replanAfter = time.Now().Add(max(replanPause, replanRest*time.Since(began)))
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	p := &plan{
		moves: planned.Moves, blocked: planned.Blocked, nodes: viewNodes(img), rebalancing: img.Balancer().Rebalancing,
		relieves: relieves(planned), made: time.Now(),
	}
	if p.relieves && time.Since(b.relieved) < reclaimTime && old.current(img) && len(old.moves) == 0 {
		// The disks may only look full, because the files of moved replicas are not deleted yet. Moving more now
		// would empty them further than necessary.
		waiting := *old
		waiting.made, waiting.reclaiming = time.Now(), true
		b.plan.Store(&waiting)
		return nil, nil
	}
	if old.current(img) {
		p.succeed(old, now)
	}
	b.plan.Store(p)
	if len(p.moves) > 0 && (!old.current(img) || len(p.moves) != len(old.moves)+len(old.rejected)) {
		copies, bytes := copiesOf(p.moves)
		b.opts.Logger.Info("planned partition moves", "partitions", len(p.moves), "copies", copies, "bytes", bytes, "rebalance", p.rebalancing)
	}
	return p, nil
}

// expired reports whether a plan is too old to follow.
func (b *Balancer) expired(img *metadata.Image, now activity, p *plan) bool {
	age := time.Since(p.made)
	if age < hinderedLifetime || time.Now().Before(b.replanAfter) {
		return false
	}
	paused := len(now.pauses)+len(now.short) > 0
	return age >= planLifetime || paused || len(p.blocked)+len(p.rejected) > 0 ||
		slices.ContainsFunc(p.moves, func(m planner.Move) bool { return obstructed(img, b.room, m) })
}

func relieves(p planner.Plan) bool {
	return slices.ContainsFunc(p.Moves, func(m planner.Move) bool { return m.Reason == planner.ForDisk })
}

// checkDisks starts a rebalance if a disk is near its limit and other disks have room.
func (b *Balancer) checkDisks(ctx context.Context, img *metadata.Image) error {
	if time.Since(b.checkedDisk) < diskCheck || time.Since(b.relieved) < reclaimTime ||
		len(img.Brokers()) < 2 || !controller.AutoBalance(img, b.opts.Auto) {
		return nil
	}
	b.checkedDisk = time.Now()
	full := b.measure(ctx, img, &clusterv1.DiskUsageRequest{}).nearLimit()
	if len(full) == 0 {
		return nil
	}
	usage := b.measure(ctx, img, &clusterv1.DiskUsageRequest{All: true})
	if !relieves(planner.Rebalance(clusterOf(img, usage))) {
		return nil
	}
	b.opts.Logger.Info("starting rebalance: disk is near its limit", "nodes", full)
	return b.setRebalancing(ctx, clusterv1.SetRebalancing_ACTION_START)
}

func (b *Balancer) finish(ctx context.Context) error {
	err := b.setRebalancing(ctx, clusterv1.SetRebalancing_ACTION_FINISH)
	if err == nil {
		b.plan.Store(nil) // another rebalance may start before the next step
		b.opts.Logger.Info("rebalance finished")
	}
	return err
}

// electPreferred elects up to reordersPerStep preferred leaders, and reports whether any leader changed.
func (b *Balancer) electPreferred(ctx context.Context, img *metadata.Image) (elected bool, err error) {
	cmd, left := &clusterv1.ElectLeaders{}, reordersPerStep
	for _, t := range controller.Misplaced(img, 0) {
		t.Partitions = t.Partitions[:min(len(t.Partitions), left)]
		if len(t.Partitions) > 0 {
			cmd.Topics, left = append(cmd.Topics, t), left-len(t.Partitions)
		}
	}
	if len(cmd.Topics) == 0 {
		return false, nil
	}
	response, err := b.opts.Controller.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: cmd}})
	for _, t := range response.GetElectLeaders().GetTopics() {
		for _, p := range t.GetPartitions() {
			elected = elected || p.GetCode() == 0
		}
	}
	return elected, err
}

func (b *Balancer) setRebalancing(ctx context.Context, action clusterv1.SetRebalancing_Action) error {
	response, err := b.opts.Controller.Decide(ctx, &clusterv1.Command{
		Kind: &clusterv1.Command_SetRebalancing{SetRebalancing: &clusterv1.SetRebalancing{Action: action}},
	})
	if err != nil {
		return err
	}
	return metadata.AnswerError(response)
}
