package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
)

// logCache is how many of the newest entries are kept in memory for replication.
const logCache = 512

// transferPoll is how often a leader that transfers its leadership checks whether it still leads.
const transferPoll = 5 * time.Millisecond

// member is this node as a member of the Raft group. It owns the stores and the Raft instance that uses them.
// It restarts Raft within the process when a late write was abandoned (disk.go), which leaves the store
// unusable until it is reset, or when a snapshot conflicts with the log.
type member struct {
	opts      *Options
	log       *slog.Logger
	metrics   *metrics
	transport *raftrpc.Transport
	stores    *raftstore.Stores
	ctl       *loop.Loop
	images    *images
	// checkImage is called with each new image. An error is fatal.
	checkImage func(*metadata.Image) error
	// serverID returns this node's server id in the Raft configuration.
	serverID func() raft.ServerID
	fatal    func(error)
	// setMembers is called with the Raft configuration of each new instance. An error is fatal.
	setMembers func(raft.Configuration) error
	// campaignImmediately may make a new instance a candidate without waiting for the election timeout.
	campaignImmediately func(*instance)
	// heard returns when a message from another node last arrived.
	heard func(node int32) time.Time
	// probe makes another node write to the disk of its metadata log.
	probe func(ctx context.Context, node int32) error

	committed   atomic.Uint64 // the recorded commit index; entries up to it are never truncated (committed.go)
	stalled     atomic.Bool   // a late write was abandoned and is still pending
	storeFailed atomic.Bool   // the store has failed permanently
	late        lateWrites

	// Owned by the goroutine of watchLateWrites.
	stepDowns    int // recent step-downs caused by a slow disk
	lastStepDown time.Time

	current  atomic.Pointer[instance] // the running Raft instance, or nil
	restarts chan restart
	leader   *leaderView
}

// restart is a request for a new Raft instance on the same stores.
type restart struct {
	from       uint64    // before the new instance starts, delete the log from this index on; 0: keep all of it
	term       uint64    // term of the entry at index from; if the entry now has another term, nothing is deleted
	reportedBy *instance // the instance that reported the conflict at from
}

// instance is one run of Raft, with its transport and its FSM.
type instance struct {
	raft *raft.Raft
	rpc  *raftrpc.Instance
	fsm  *fsm

	node    int32         // this node's id
	timeout time.Duration // how long Raft may take to accept a request

	notify      chan bool             // leadership changes; buffered and drained by watch, because Raft blocks on it
	observed    chan raft.Observation // a hint that the leader may have changed
	snapshotDue chan struct{}         // signals that the entries since the last snapshot have reached SnapshotBytes

	candidacies atomic.Int32 // elections that this node has started since it last knew a leader
	reloadMu    sync.Mutex   // held while the configuration is changed

	ctx     context.Context // canceled when the instance starts to shut down
	stop    context.CancelFunc
	stopped chan struct{} // closed when Raft has stopped; no future completes after that
	work    sync.WaitGroup
}

// The stores call onStall and onDrained, and the transport calls onConflict. These callbacks do not block.

func (m *member) onStall()   { m.stalled.Store(true) }
func (m *member) onDrained() { m.requestRestart(restart{}) }

func (m *member) onConflict(inst *instance, index, term uint64) {
	m.requestRestart(restart{from: index, term: term, reportedBy: inst})
}

func (m *member) requestRestart(r restart) {
	select {
	case m.restarts <- r:
	default: // a restart is requested already; a conflict that remains is reported again
	}
}

// run keeps a Raft instance running until ctx is done. It then transfers leadership and stops the instance.
func (m *member) run(ctx context.Context) error {
	m.loadCommitted()
	for {
		inst, err := m.start()
		if err != nil {
			return err
		}
		var r restart
		select {
		case <-ctx.Done():
			m.transfer(inst)
			m.stop(inst)
			return nil
		case r = <-m.restarts:
		}
		if r.reportedBy != inst {
			// An earlier instance reported the conflict while it was being stopped for another reason. The
			// entries that this instance has acknowledged since must be kept.
			r.from = 0
		}
		m.log.Warn("restarting Raft in place", "node", m.opts.NodeID, "delete_from", r.from)
		m.metrics.restarts.Inc()
		m.stop(inst)
		if ok, err := m.reset(ctx); !ok {
			return err
		}
		var conflicting raft.Log
		if r.from > 0 && m.stores.Log.GetLog(r.from, &conflicting) == nil && conflicting.Term == r.term {
			if err := m.mayDelete(r.from); err != nil {
				return err
			}
			if err := m.stores.DeleteFrom(r.from); err != nil {
				return fatalf(ReasonStorage, "delete the entries from %d on, which conflict with a snapshot: %w", r.from, err)
			}
		}
	}
}

// reset makes the stores usable again. It returns false if it fails or ctx is done.
func (m *member) reset(ctx context.Context) (bool, error) {
	for {
		err := m.stores.Reset()
		switch {
		case err == nil:
			m.stalled.Store(false)
			return true, nil
		case !errors.Is(err, raftstore.ErrStalled):
			return false, fatalf(ReasonStorage, "restart Raft in place: %w", err)
		}
		select { // another write is late; when it returns, onDrained requests a restart again
		case <-m.restarts:
		case <-ctx.Done():
			return false, nil
		}
	}
}

// start creates a Raft instance on the stores.
func (m *member) start() (*instance, error) {
	inst := &instance{
		node: m.opts.NodeID, timeout: m.opts.Timing.DiskStall,
		fsm: newFSM(m.images, m.metrics, m.fatal, m.checkImage), notify: make(chan bool, 8), observed: make(chan raft.Observation, 64),
		snapshotDue: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	inst.ctx, inst.stop = context.WithCancel(context.Background())
	inst.fsm.onEntry = func() {
		if inst.fsm.bytes.Load() >= m.opts.Limits.SnapshotBytes {
			chans.Signal(inst.snapshotDue)
		}
	}
	var err error
	inst.rpc, err = m.transport.Attach(raftrpc.InstanceOptions{
		ID:          m.serverID(),
		Logs:        m.stores.Log,
		SyncTerm:    m.stores.SyncTerm,
		OnConflict:  func(index, term uint64) { m.onConflict(inst, index, term) },
		OnCandidacy: func() { m.onCandidacy(inst) },
		OnContact:   func() { m.onContact(inst) },
	})
	if err != nil {
		return nil, fmt.Errorf("cluster: start Raft: %w", err)
	}
	running := new(atomic.Bool)
	cache, err := raft.NewLogCache(logCache, readGuard{m.stores.Log, running, m.fatal})
	if err != nil {
		return nil, fmt.Errorf("cluster: start Raft: %w", err)
	}
	view := newLogView(inst.rpc.ParallelLog(cache), m.stores.Snapshots)
	inst.fsm.onRestore, view.mayDelete = view.restored, m.mayDelete
	inst.raft, err = newRaft(m.config(inst), inst.fsm, view, m.stores.Stable, m.stores.Snapshots, inst.rpc)
	if err != nil {
		_ = inst.rpc.Close()
		return nil, fatalf(ReasonStorage, "start Raft on %s: %w; keep a copy of that directory, and check the system log for disk errors", m.opts.Path, err)
	}
	running.Store(true)
	inst.rpc.Bind(inst.raft)
	m.current.Store(inst)
	// stop waits for these goroutines.
	inst.work.Go(func() { m.watch(inst) })
	inst.work.Go(func() { m.watchLateWrites(inst) })
	inst.work.Go(func() { m.snapshots(inst) })
	inst.work.Go(func() { m.keepCommitted(inst.ctx, inst) })
	if err := m.setMembers(inst.configuration()); err != nil {
		m.stop(inst)
		return nil, err
	}
	inst.work.Go(func() { m.campaignImmediately(inst) })
	return inst, nil
}

func (m *member) config(inst *instance) *raft.Config {
	t := m.opts.Timing
	c := raft.DefaultConfig()
	c.LocalID = m.serverID()
	c.HeartbeatTimeout = t.Heartbeat
	c.ElectionTimeout = m.electionTimeout(0)
	c.LeaderLeaseTimeout = t.Heartbeat // raftrpc fakes heartbeat responses of late followers; this timeout starts when it stops
	c.CommitTimeout = t.Commit
	c.MaxAppendEntries = 64
	c.BatchApplyCh = false // batching breaks Apply's timeout, and the controller batches anyway
	c.ShutdownOnRemove = false
	c.SnapshotThreshold = m.opts.Limits.SnapshotEntries
	c.SnapshotInterval = t.SnapshotInterval
	c.TrailingLogs = m.opts.Limits.TrailingEntries
	c.NotifyCh = inst.notify
	c.NoLegacyTelemetry = true
	c.Logger = raftstore.NewLogger(m.log.With("part", "raft"))
	return c
}

// stop stops an instance. The order matters. The controller stops first, because a stopped Raft never completes
// its futures. Raft's shutdown then waits for its calls in flight, which closing the transport aborts.
func (m *member) stop(inst *instance) {
	m.ctl.EndAndWait(inst)
	inst.stop()
	m.current.Store(nil)
	f := inst.raft.Shutdown()
	_ = inst.rpc.Close()
	if err := f.Error(); err != nil {
		m.log.Warn("cannot shut down Raft cleanly", "error", err)
	}
	close(inst.stopped)
	inst.work.Wait()
	m.leader.set(NoNode, inst.raft.CurrentTerm())
}

// handOver transfers Raft leadership while this node keeps running. If the transfer fails, this node resumes as
// the controller.
func (m *member) handOver() {
	inst := m.current.Load()
	if inst == nil {
		return
	}
	m.transfer(inst)
	if inst.raft.State() == raft.Leader && !m.ctl.Leads() {
		m.ctl.Begin(inst, inst.raft.CurrentTerm())
	}
}

// transfer transfers leadership to the follower that lags least, if one responds.
func (m *member) transfer(inst *instance) {
	// Only a leader with other voters can transfer. Also skip the transfer after a failure or a stall of the
	// store, because Raft's main goroutine may have exited.
	if m.stalled.Load() || m.storeFailed.Load() || inst.raft.State() != raft.Leader ||
		onlyVoter(inst.configuration(), m.opts.NodeID) {
		return
	}
	m.ctl.EndAndWait(inst)
	// Poll for the loss of leadership instead of waiting for the future. If the request arrives during a write
	// and Raft is then stopped, the future never completes.
	inst.raft.LeadershipTransfer()
	for end := time.Now().Add(2*m.opts.Timing.Election + time.Second); inst.raft.State() == raft.Leader; time.Sleep(transferPoll) {
		if time.Now().After(end) {
			m.log.Warn("cannot transfer Raft leadership; the other voters will elect a leader after their timeout")
			return
		}
	}
}

// watch drains Raft's notifications and keeps the leaderView up to date, until Raft has stopped. Raft starts
// before an observer can be registered, and announces a leader only once, so watch also reads the leader
// directly after it has registered.
func (m *member) watch(inst *instance) {
	ledTerm := uint64(0) // the term that this node leads, 0 if it does not lead
	update := func() {
		_, id := inst.raft.LeaderWithID()
		node, _ := raftrpc.ParseServerID(id)
		m.leader.set(node, inst.raft.CurrentTerm())
		if node != NoNode {
			inst.candidacies.Store(0)
		}
		m.onContact(inst)
	}
	inst.raft.RegisterObserver(raft.NewObserver(inst.observed, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	update()
	for {
		select {
		case leads := <-inst.notify:
			if leads {
				ledTerm = m.becameLeader(inst)
			} else if ledTerm != 0 {
				m.lostLeadership(inst, ledTerm)
				ledTerm = 0
			}
			update()
		case <-inst.observed:
			update()
		case <-inst.stopped:
			if ledTerm != 0 {
				m.lostLeadership(inst, ledTerm)
			}
			return
		}
	}
}

// becameLeader activates the controller and returns its term. It returns 0 if leadership is already lost.
func (m *member) becameLeader(inst *instance) uint64 {
	term := inst.raft.CurrentTerm()
	if inst.raft.State() != raft.Leader || inst.raft.CurrentTerm() != term {
		return 0 // the notification of the loss is already queued
	}
	m.log.Info(fmt.Sprintf("became leader at term %d", term), "node", m.opts.NodeID, "term", term)
	m.metrics.elected.Inc()
	m.ctl.Begin(inst, term)
	return term
}

// lostLeadership deactivates the controller and logs why leadership was lost.
func (m *member) lostLeadership(inst *instance, term uint64) {
	now := inst.raft.CurrentTerm()
	level, cause := slog.LevelWarn, "no majority responded within the leader lease"
	lost := time.Now()
	switch {
	case inst.ctx.Err() != nil:
		level, cause = slog.LevelInfo, "this node is stopping Raft"
	case now > term:
		cause = fmt.Sprintf("term %d has started", now)
	case m.stalled.Load():
		cause = "a write to the metadata log exceeded raft.storage.stall.timeout.ms while the disks of other voters are healthy"
	default:
		inst.work.Go(func() { m.regain(inst, term, lost) })
	}
	m.ctl.End(inst)
	m.log.Log(context.Background(), level, "leadership lost", "node", m.opts.NodeID, "term", term, "term_now", now, "cause", cause)
}

// snapshots takes a snapshot whenever the entries since the last snapshot have grown to SnapshotBytes, until
// the instance is stopped. Raft's own threshold only counts entries, and its default here, 8192 entries of up
// to 1 MiB each, would allow 8 GiB of log.
func (m *member) snapshots(inst *instance) {
	for {
		select {
		case <-inst.ctx.Done():
			return
		case <-inst.snapshotDue:
		}
		entries := max(1, inst.fsm.entries.Load())
		mean := max(1, inst.fsm.bytes.Load()/entries)
		m.setTrailing(inst, min(m.opts.Limits.TrailingEntries, uint64(m.opts.Limits.SnapshotBytes/mean)))
		if err := inst.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrRaftShutdown) {
			m.log.Error("cannot take metadata snapshot", "error", err)
		}
		m.setTrailing(inst, m.opts.Limits.TrailingEntries) // restore the default, because later entries may be small
	}
}

// setTrailing sets how many entries future snapshots leave in the log.
func (m *member) setTrailing(inst *instance, entries uint64) {
	if err := inst.reload(func(c *raft.ReloadableConfig) bool {
		changed := c.TrailingLogs != entries
		c.TrailingLogs = entries
		return changed
	}); err != nil {
		m.log.Error("cannot set the number of log entries kept after a snapshot", "error", err)
	}
}

func onlyVoter(c raft.Configuration, node int32) bool {
	voters := otherVoters(c, NoNode)
	return len(voters) == 1 && voters[0] == node
}

// leaderView is the leader as this node's Raft knows it. member.watch sets it, and every goroutine that calls
// the leader reads it.
type leaderView struct {
	mu   sync.Mutex
	node int32
	term uint64
	// lastNode is the most recent known leader, and lastTerm is its term. Both keep their values while node is
	// NoNode.
	lastNode int32
	lastTerm uint64
	// ctx is canceled when node changes, which aborts the calls to the former leader.
	ctx    context.Context
	cancel context.CancelFunc
}

func newLeaderView() *leaderView {
	l := &leaderView{node: NoNode, lastNode: NoNode}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

func (l *leaderView) set(node int32, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = term
	if node != NoNode {
		l.lastNode, l.lastTerm = node, term
	}
	if l.node == node {
		return
	}
	l.cancel()
	l.node = node
	l.ctx, l.cancel = context.WithCancel(context.Background())
}

// get returns the leader, NoNode if none is known, the term, and a context that ends when the
// leader changes.
func (l *leaderView) get() (node int32, term uint64, leaderCtx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node, l.term, l.ctx
}

// last returns the last leader that was known, and its term.
func (l *leaderView) last() (node int32, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastNode, l.lastTerm
}
