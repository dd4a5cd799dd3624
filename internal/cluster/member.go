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
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
)

// logCache is how many of the newest entries are kept in memory for replication.
const logCache = 512

// transferPoll is how often a leader that transfers its leadership checks whether it still leads.
const transferPoll = 5 * time.Millisecond

// member is this node as a member of the Raft group: it owns the stores and the
// raft instance over them, and restarts raft in place when the store has been
// poisoned by a late write or when a snapshot conflicts with the log.
type member struct {
	o         *Options
	log       *slog.Logger
	m         *metrics
	transport *raftrpc.Transport
	stores    *raftstore.Stores
	ctl       *loop.Loop
	images    *images
	// checkImage is called with each new image; an error is final.
	checkImage func(*metadata.Image) error
	// serverID returns this node's name in the Raft configuration.
	serverID func() raft.ServerID
	fatal    func(error)
	// setMembers is called with the Raft configuration of each new instance; an error is final.
	setMembers func(raft.Configuration) error
	// campaignAtOnce may make a new instance a candidate without waiting for the election timeout.
	campaignAtOnce func(*instance)
	// heard returns when another node was last heard.
	heard func(node int32) time.Time
	// probe makes another node write to the disk of its metadata log.
	probe func(ctx context.Context, node int32) error

	committed   atomic.Uint64 // see committed.go
	stalled     atomic.Bool   // a late write was given up and has not returned
	storeFailed atomic.Bool   // the store has failed for good
	late        lateWrites

	// Owned by the goroutine of watchLateWrites.
	stepDowns    int // recent leaderships given up because of a slow disk
	lastStepDown time.Time

	current  atomic.Pointer[instance] // nil while none runs
	restarts chan restart
	leader   *leaderView
}

// restart asks for a new raft instance on the same stores.
type restart struct {
	from uint64    // before the new instance starts, delete the log from this index on; 0: keep all of it
	term uint64    // of the entry at from. If another one has taken its place since, the log stays
	of   *instance // the instance that reported the conflict at from
}

// instance is one raft with its transport and its FSM.
type instance struct {
	raft *raft.Raft
	rpc  *raftrpc.Instance
	fsm  *fsm

	node    int32         // this one
	timeout time.Duration // how long raft may take to accept a request

	notify      chan bool             // raft blocks on it, so it is buffered, and drained by watch
	observed    chan raft.Observation // a hint that the leader may have changed
	snapshotDue chan struct{}         // one token: the entries since the last snapshot are many bytes

	candidacies atomic.Int32 // elections that this node has stood for since it last knew a leader
	reloadMu    sync.Mutex   // held while the configuration is changed

	ctx     context.Context // ends when the instance is being stopped
	stop    context.CancelFunc
	stopped chan struct{} // closed when raft has ended: no future is answered any more
	work    sync.WaitGroup
}

// The stores and the transport call these; they do not block.

func (m *member) onStall()   { m.stalled.Store(true) }
func (m *member) onDrained() { m.requestRestart(restart{}) }

func (m *member) onConflict(inst *instance, index, term uint64) {
	m.requestRestart(restart{from: index, term: term, of: inst})
}

func (m *member) requestRestart(r restart) {
	select {
	case m.restarts <- r:
	default: // a restart is requested already; a conflict that remains is reported again
	}
}

// run keeps a raft instance running until ctx ends. Then it transfers the leadership and
// stops the instance.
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
		if r.of != inst {
			// An earlier instance reported the conflict while it was stopped for another
			// reason. Entries that this one has acknowledged since must stay.
			r.from = 0
		}
		m.log.Warn("restarting Raft in place", "node", m.o.NodeID, "delete_from", r.from)
		m.m.restarts.Inc()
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

// reset makes the stores usable again. It returns false when ctx has ended, or with an error.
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

// start makes a raft instance over the stores.
func (m *member) start() (*instance, error) {
	inst := &instance{
		node: m.o.NodeID, timeout: m.o.Timing.DiskStall,
		fsm: newFSM(m.images, m.m, m.fatal, m.checkImage), notify: make(chan bool, 8), observed: make(chan raft.Observation, 64),
		snapshotDue: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	inst.ctx, inst.stop = context.WithCancel(context.Background())
	inst.fsm.onEntry = func() {
		if inst.fsm.bytes.Load() >= m.o.Limits.SnapshotBytes {
			signal(inst.snapshotDue)
		}
	}
	var err error
	if inst.rpc, err = m.transport.Attach(raftrpc.InstanceOptions{
		ID:          m.serverID(),
		Logs:        m.stores.Log,
		SyncTerm:    m.stores.SyncTerm,
		OnConflict:  func(index, term uint64) { m.onConflict(inst, index, term) },
		OnCandidacy: func() { m.onCandidacy(inst) },
		OnContact:   func() { m.onContact(inst) },
	}); err != nil {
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
		return nil, fatalf(ReasonStorage, "start Raft on %s: %w; keep a copy of that directory, and check the system log for disk errors", m.o.Path, err)
	}
	running.Store(true)
	inst.rpc.Bind(inst.raft)
	m.current.Store(inst)
	// All goroutines of an instance have ended when stop returns.
	inst.work.Go(func() { m.watch(inst) })
	inst.work.Go(func() { m.watchLateWrites(inst) })
	inst.work.Go(func() { m.snapshots(inst) })
	inst.work.Go(func() { m.keepCommitted(inst.ctx, inst) })
	if err := m.setMembers(inst.configuration()); err != nil {
		m.stop(inst)
		return nil, err
	}
	inst.work.Go(func() { m.campaignAtOnce(inst) })
	return inst, nil
}

func (m *member) config(inst *instance) *raft.Config {
	t := m.o.Timing
	c := raft.DefaultConfig()
	c.LocalID = m.serverID()
	c.HeartbeatTimeout = t.Heartbeat
	c.ElectionTimeout = m.electionTimeout(0)
	c.LeaderLeaseTimeout = t.Heartbeat // it begins when raftrpc no longer takes the followers for late
	c.CommitTimeout = t.Commit
	c.MaxAppendEntries = 64
	c.BatchApplyCh = false // it breaks the timeout of Apply, and the controller batches anyway
	c.ShutdownOnRemove = false
	c.SnapshotThreshold = m.o.Limits.SnapshotEntries
	c.SnapshotInterval = t.SnapshotInterval
	c.TrailingLogs = m.o.Limits.TrailingEntries
	c.NotifyCh = inst.notify
	c.NoLegacyTelemetry = true
	c.Logger = raftstore.NewLogger(m.log.With("part", "raft"))
	return c
}

// stop stops an instance. The order matters. The controller comes first, because a raft
// that has stopped leaves futures unanswered. Then raft is shut down; it waits for its
// calls in flight, which the closed transport ends.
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

// handOver transfers the leadership while this node goes on running. If nobody takes it, this node keeps it.
func (m *member) handOver() {
	inst := m.current.Load()
	if inst == nil {
		return
	}
	if m.transfer(inst); inst.raft.State() == raft.Leader && !m.ctl.Leads() {
		m.ctl.Begin(inst, inst.raft.CurrentTerm())
	}
}

// transfer transfers the leadership to the follower that lags least, if one answers.
func (m *member) transfer(inst *instance) {
	// After a failure or a stall of the store, raft's main goroutine may have ended.
	if m.stalled.Load() || m.storeFailed.Load() || inst.raft.State() != raft.Leader ||
		onlyVoter(inst.configuration(), m.o.NodeID) {
		return
	}
	m.ctl.EndAndWait(inst)
	// Wait for the loss of leadership and not for the future: raft does not answer a
	// request that arrives while it writes, if it is stopped afterwards.
	inst.raft.LeadershipTransfer()
	for end := time.Now().Add(2*m.o.Timing.Election + time.Second); inst.raft.State() == raft.Leader; time.Sleep(transferPoll) {
		if time.Now().After(end) {
			m.log.Warn("cannot transfer Raft leadership; the other voters will elect a leader after their timeout")
			return
		}
	}
}

// watch drains raft's notifications and keeps the leaderView up to date, until raft has
// ended. Raft runs before an observer can be registered, and announces a leader only
// once, so watch also reads the leader itself after it has registered.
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

// becameLeader begins a term of the controller and returns that term. It returns 0 if the
// leadership is already lost.
func (m *member) becameLeader(inst *instance) uint64 {
	term := inst.raft.CurrentTerm()
	if inst.raft.State() != raft.Leader || inst.raft.CurrentTerm() != term {
		return 0 // the notification of the loss is next in the channel
	}
	m.log.Info(fmt.Sprintf("became leader at term %d", term), "node", m.o.NodeID, "term", term)
	m.m.elected.Inc()
	m.ctl.Begin(inst, term)
	return term
}

// lostLeadership ends the term of the controller and logs why the leadership was lost.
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
	m.log.Log(context.Background(), level, "leadership lost", "node", m.o.NodeID, "term", term, "term_now", now, "cause", cause)
}

// snapshots takes a snapshot whenever the entries since the last one have grown to
// SnapshotBytes, until the instance is stopped. Raft itself only counts entries, and 8192
// entries of 1 MiB are 8 GiB.
func (m *member) snapshots(inst *instance) {
	for {
		select {
		case <-inst.ctx.Done():
			return
		case <-inst.snapshotDue:
		}
		entries := max(1, inst.fsm.entries.Load())
		mean := max(1, inst.fsm.bytes.Load()/entries)
		m.setTrailing(inst, min(m.o.Limits.TrailingEntries, uint64(m.o.Limits.SnapshotBytes/mean)))
		if err := inst.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrRaftShutdown) {
			m.log.Error("cannot take metadata snapshot", "error", err)
		}
		m.setTrailing(inst, m.o.Limits.TrailingEntries) // the next entries may be small ones
	}
}

// setTrailing sets how many entries stay in the log behind the snapshots from now on.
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

// leaderView is the leader as raft on this node knows it. member.watch sets it; every
// goroutine that sends something to the leader reads it.
type leaderView struct {
	mu   sync.Mutex
	node int32
	term uint64
	// lastNode was the leader in lastTerm. It stays when node is NoNode.
	lastNode int32
	lastTerm uint64
	// ctx ends when node changes, so that calls to that node end too.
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
