// Package moves moves replicas between the data directories of a node: on request, to drain a directory, to relieve
// a disk that is filling up, and to keep the disks evenly used. One replica is copied at a time, while it serves.
package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/rate"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// interval is the pause between two plans, and before a move is retried.
	interval = time.Second
	// caughtUp is the most that a pass may have copied, and that the log may have gained meanwhile, for the move to finish. The
	// replica pauses while the rest is copied, without the throttle.
	caughtUp = 2 << 20
	// briefPass is the longest that a pass may take for a move to finish although it gets no closer. The flushes of a pass
	// can last long enough for a busy log to grow by more than caughtUp.
	briefPass = 2 * time.Second
	// maxFailures is how many consecutive attempts may fail before a move is canceled.
	maxFailures = 10
	// cancelWait is how long a request waits for a move that is finishing, which needs the controller.
	cancelWait = 2 * time.Second
)

// ErrBusy means that an earlier move of the replica has not stopped yet.
var ErrBusy = errors.New("an earlier move of the replica is still finishing")

// errYielded ends a pass in favor of an urgent move.
var errYielded = errors.New("another move is more urgent")

// errTooSmall means that a log would not fit in the destination even if that were empty.
var errTooSmall = errors.New("the destination's disk is too small")

// errPostponed means that a move has caught up, but must not finish yet.
var errPostponed = errors.New("the end of the move is postponed")

// Options configure a Mover. All fields are required.
type Options struct {
	NodeID   int32
	Replicas *replica.Manager
	// Rate returns the limit in bytes per second, or 0 for none.
	Rate func() int64
	// Drained reports whether all replicas must leave the directory at a path.
	Drained func(path string) bool
	// WasOffline reports whether a directory was offline at the end of the node's previous run, or has failed since.
	WasOffline func(*storage.Directory) bool
	// Balance reports whether the disks are to be evenly used.
	Balance func() bool
	Image   func() *metadata.Image
	// Pin makes the controller pin the partitions of some replicas.
	Pin    func(context.Context, []storage.MoveID) error
	Logger *slog.Logger
}

// Mover runs the moves of a node.
type Mover struct {
	o     Options
	pacer rate.Pacer
	gate  gate
	wake  chan struct{} // capacity 1

	// changing is held while a move starts or ends, which waits for a disk. It is locked by sending.
	changing chan struct{}
	// requested has the destination of the last request or resumed move for each replica, because a directory that was
	// offline may return with an earlier move. changing guards it.
	requested map[storage.MoveID][16]byte

	mu   sync.Mutex
	jobs []*job // in the order in which they have started

	canceled   cancellations
	corrupted  atomic.Pointer[cancellation] // the last corrupt copy, which stays reported when its log has moved
	pins       pins
	quotas     map[[16]byte]quota       // by directory ID; only Run uses it
	badTargets backoff                  // only Run uses it
	checkedAt  time.Time                // when mustYield last checked; only Run uses it
	yielded    bool                     // the other moves of this round may no longer be due; only Run uses it
	stuck      atomic.Pointer[[]string] // the drained directories whose replicas fit nowhere, or wait for a promotion
}

// job is one move.
type job struct {
	move *storage.Move
	lag  atomic.Pointer[lag] // set while the passes get no shorter or the end is postponed
	// automatic is set if this process has planned the move, and would plan it again after a failure.
	automatic bool
	// forDrain is set if a drain has started the move, and no operator has requested it.
	forDrain atomic.Bool
	// running is held while the move copies or finishes. It is locked by sending.
	running    chan struct{}
	ctx        context.Context // ends when the move is canceled
	cancel     context.CancelFunc
	failures   int
	repairs    int64        // Log.Repairs when a repair last let the copy advance
	reached    int64        // Move.Copied at that time
	unreadable *storage.Log // a log that is to be replaced with a copy from another node
	lastPass   pass         // the zero value if it was interrupted, had stalled, or tried to finish
}

// New returns a mover.
func New(o Options) *Mover {
	return &Mover{
		o: o, requested: map[storage.MoveID][16]byte{}, wake: make(chan struct{}, 1), changing: make(chan struct{}, 1),
		pins: pins{accepted: map[storage.MoveID]bool{}}, quotas: map[[16]byte]quota{}, badTargets: backoff{},
	}
}

func (m *Mover) list() []*job {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.jobs)
}

func (m *Mover) find(id storage.MoveID) *job {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.jobs, func(j *job) bool { return j.move.ID == id }); i >= 0 {
		return m.jobs[i]
	}
	return nil
}

func (m *Mover) add(move *storage.Move, automatic bool) {
	j := &job{move: move, automatic: automatic, running: make(chan struct{}, 1)}
	j.forDrain.Store(move.ForDrain())
	j.ctx, j.cancel = context.WithCancel(context.Background())
	m.mu.Lock()
	m.jobs = append(m.jobs, j)
	m.mu.Unlock()
	chans.Signal(m.wake)
}

// endLocked stops a move, and removes its files. The caller holds changing.
func (m *Mover) endLocked(j *job) error {
	j.cancel()
	select {
	case j.running <- struct{}{}:
	case <-time.After(cancelWait):
		return ErrBusy // Run ends the move later
	}
	defer func() { <-j.running }()
	m.mu.Lock()
	at := slices.Index(m.jobs, j)
	if at >= 0 {
		m.jobs = slices.Delete(m.jobs, at, at+1)
	}
	m.mu.Unlock()
	if at < 0 || j.move.Destination().Err() != nil {
		return nil
	}
	if err := j.move.End(); err != nil {
		return fmt.Errorf("%w: end the move: %w", storage.ErrStorage, err)
	}
	return nil
}

func (m *Mover) end(j *job) {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	if err := m.endLocked(j); err != nil && !errors.Is(err, ErrBusy) {
		m.o.Logger.Warn("cannot remove the files of a move; the next start retries", "data_dir", j.move.Destination().Path(), "error", err)
	}
}

// Request durably starts to move a replica, whose log must have been opened, to a directory. It cancels a move to
// any other directory, so a request for the current directory only cancels. It also pins the partition, so that balancing
// does not undo the operator's choice.
func (m *Mover) Request(p *replica.Partition, to *storage.Directory) error {
	if m.o.Replicas.Directories().Several() {
		m.pins.set(false, p.LocalLog().ID().MoveID())
	}
	return m.begin(p, to, true)
}

// Prefer is Request for a replica that the node does not have yet. It pins the partition when its log is created there.
func (m *Mover) Prefer(topic string, partition int32, to *storage.Directory) {
	m.o.Replicas.Directories().Prefer(topic, partition, to, func(id storage.LogID) { m.pins.set(false, id.MoveID()) })
}

func (m *Mover) begin(p *replica.Partition, to *storage.Directory, chosen bool) error {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	id := p.LocalLog().ID().MoveID()
	m.requested[id] = to.ID()
	if j := m.find(id); j != nil {
		if j.move.Destination() == to && j.ctx.Err() == nil {
			if chosen && j.forDrain.Swap(false) {
				return j.move.SetForDrain(false)
			}
			return nil
		}
		if err := m.endLocked(j); err != nil {
			return err
		}
	}
	log := p.LocalLog() // the earlier move may just have finished
	if log.Directory() == to {
		return nil
	}
	move, err := to.BeginMove(log.ID())
	if err != nil {
		return err
	}
	if !chosen && m.o.Drained(log.Directory().Path()) {
		if err := move.SetForDrain(true); err != nil {
			return errors.Join(err, move.End())
		}
	}
	m.o.Logger.Info("moving log to another data directory", "log", log.String(), "from", log.Directory().Path(), "to", to.Path(), "bytes", log.Size())
	m.add(move, !chosen)
	return nil
}

// Resume continues the moves into a directory that was just opened. If it was offline before a restart, its moves end instead,
// because the node has forgotten the requests that canceled or replaced them meanwhile.
func (m *Mover) Resume(dir *storage.Directory) {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	moves, err := dir.Moves()
	for _, move := range moves {
		to, requested := m.requested[move.ID]
		switch j := m.find(move.ID); {
		case j == nil && !requested && m.o.WasOffline(dir):
			m.recordCancellation(move, "the destination was offline before the restart, or its state is outdated or corrupt; "+
				"repeat the request if you still need the move")
			err = errors.Join(err, move.End())
		case j == nil && (!requested || to == dir.ID()):
			m.requested[move.ID] = dir.ID()
			m.add(move, false)
		case j == nil || j.move.Destination() != dir: // a later request has replaced it
			err = errors.Join(err, move.End())
		}
	}
	if err != nil {
		m.o.Logger.Warn("cannot resume all moves into data directory", "data_dir", dir.Path(), "error", err)
	}
}

// Progress returns the destination of a log's move and how many bytes were copied, or nil if it is not moving.
func (m *Mover) Progress(log *storage.Log) (to *storage.Directory, copied int64) {
	j := m.find(log.ID().MoveID())
	if j == nil || j.move.Destination() == log.Directory() {
		return nil, 0
	}
	return j.move.Destination(), min(j.move.Copied(), log.Size())
}

// Run moves replicas until ctx ends. The partitions must have been reconciled with the metadata.
func (m *Mover) Run(ctx context.Context) error {
	dirs := m.o.Replicas.Directories()
	for _, dir := range dirs.All() {
		m.Resume(dir)
	}
	var tick <-chan time.Time
	if dirs.Several() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		tick = ticker.C
		var background sync.WaitGroup
		defer background.Wait()
		background.Go(func() { m.prune(ctx) })
		background.Go(func() { m.recheck(ctx) })
		background.Go(func() { m.submitPins(ctx) })
	}
	for {
		busy, copying := false, false
		m.yielded = false
		for _, j := range m.due() {
			ran, again := m.pursue(ctx, j)
			copying, busy = copying || ran, busy || again
		}
		if busy && ctx.Err() == nil {
			continue
		}
		if !copying && dirs.Several() {
			m.start(m.choose(m.o.Balance()))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		case <-tick:
		}
	}
}

// obsolete reports whether a move must not continue: it or its drain was canceled, its replica is gone, or its destination
// has failed, is being drained or has left log.dirs.
func (m *Mover) obsolete(j *job) bool {
	to := j.move.Destination()
	return m.gone(j.move.ID) || j.ctx.Err() != nil || to.Err() != nil || m.o.Drained(to.Path()) || to.MetadataOnly() || m.drainCanceled(j)
}

// drainCanceled reports whether the log of a drain's move is in a directory that is not drained.
func (m *Mover) drainCanceled(j *job) bool {
	p, err := m.o.Replicas.ByID(j.move.ID.TopicID, j.move.ID.Partition)
	if err != nil || !j.forDrain.Load() {
		return false
	}
	log := p.LocalLog()
	return log != nil && log.Directory() != j.move.Destination() && !m.o.Drained(log.Directory().Path())
}

// gone reports whether the node no longer has a replica.
func (m *Mover) gone(id storage.MoveID) bool {
	_, err := m.o.Replicas.ByID(id.TopicID, id.Partition)
	return err != nil
}

// prune ends obsolete moves and sweeps the others until ctx ends. Run cannot do that alone, because one pass may take hours.
func (m *Mover) prune(ctx context.Context) {
	for clock.Sleep(ctx, interval) == nil {
		for _, j := range m.list() {
			if ctx.Err() == nil && (m.obsolete(j) || m.evict(j)) {
				m.end(j)
			} else if ctx.Err() == nil {
				m.sweep(j)
			}
		}
		m.canceled.forget(m.gone)
		m.changing <- struct{}{}
		maps.DeleteFunc(m.requested, func(id storage.MoveID, _ [16]byte) bool { return m.gone(id) })
		<-m.changing
	}
}

// sweep removes deleted records from the copy of a waiting move. A move that is copying does that itself.
func (m *Mover) sweep(j *job) {
	select {
	case j.running <- struct{}{}:
		defer func() { <-j.running }()
	default:
		return
	}
	if log := m.original(j); log != nil && j.ctx.Err() == nil {
		if err := j.move.Sweep(log); err != nil {
			m.o.Logger.Debug("cannot remove deleted segments from the copy of a move; retrying", "log", log.String(), "error", err)
		}
	}
}

// pursue is step for as long as a move gains on its log. Finishing it before the next one starts frees the space of its
// original, which the next one may need. Even a lagging move gets two passes, because the first one also copies what the log
// has gained during other moves.
func (m *Mover) pursue(ctx context.Context, j *job) (ran, again bool) {
	for ctx.Err() == nil && !m.yielded {
		ran, again = m.step(ctx, j)
		if !again || j.ctx.Err() != nil || j.lag.Load() != nil && j.lastPass.copied == 0 {
			break
		}
	}
	return ran, again
}

// step runs one pass of a move, and finishes the move if it has caught up. It reports whether the log could be copied,
// and whether there is more to do immediately.
func (m *Mover) step(ctx context.Context, j *job) (ran, again bool) {
	to := j.move.Destination()
	p, err := m.o.Replicas.ByID(j.move.ID.TopicID, j.move.ID.Partition)
	if err != nil || m.obsolete(j) {
		m.end(j)
		return false, false
	}
	log := p.MovableLog()
	switch {
	case log == nil:
		if j.unreadable != nil {
			p.RecopyLog(j.unreadable) // the controller may have rejected the last request
		}
		return false, false
	case log.Directory() == to:
		m.end(j)
		return false, true
	}
	finished, err := m.advance(ctx, j, p, log)
	switch {
	case ctx.Err() != nil, j.ctx.Err() != nil, errors.Is(err, replica.ErrNotMovable):
		return true, false
	case errors.Is(err, errPostponed):
		j.failures = 0
		return false, false
	case errors.Is(err, errYielded):
		m.yielded = true
		return true, true
	case err != nil:
		m.failed(j, p, log, err)
		return true, false
	case finished:
		m.finished(j, p, log)
		m.yielded = j.automatic // its successor may precede the move that it has interrupted
		if j.automatic && !j.forDrain.Load() {
			awaitRemoval(ctx, log)
		}
	}
	j.failures = 0
	return true, true
}

func (m *Mover) advance(ctx context.Context, j *job, p *replica.Partition, log *storage.Log) (finished bool, err error) {
	j.running <- struct{}{}
	defer func() { <-j.running }()
	if err := j.ctx.Err(); err != nil {
		return false, err
	}
	if err := log.CheckRecoverable(); err != nil { // even an in-sync replica may lack the same file
		return false, err
	}
	log.DeferCompaction(j.ctx.Done())
	copying, cancel := context.WithCancel(j.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	began, before, changed, end := time.Now(), j.lastPass, log.TrackChanges(), log.End()
	j.lastPass = pass{}
	copied, err := j.move.Copy(copying, log, func(bytes int) error {
		if err := checkRoom(j.move.Destination(), int64(bytes), log.Size()); err != nil {
			return err
		}
		if err := m.pacer.Admit(copying, int64(bytes), m.rate); err != nil { // first, because the bytes are already written
			return err
		}
		if m.mustYield(j) {
			return errYielded
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	stalled := before.copied > 0 && copied > before.copied/10*9
	if max(copied, changed()) <= caughtUp || stalled && time.Since(began) <= briefPass {
		source, to := m.pressure(log.Directory()), j.move.Destination()
		if warning := m.postponement(p, log, to, source); warning != "" {
			j.lag.Store(&lag{warning, func(source rank) bool { return m.postponement(p, log, to, source) == warning }})
			return false, errPostponed
		}
		j.lag.Store(nil)
		if !m.gate.enter(source <= relieving) {
			if m.mustYield(j) {
				return false, errYielded
			}
			return false, m.gate.awaitOpen(copying) // the next pass copies what the log gains meanwhile
		}
		defer m.gate.leave()
		return true, m.o.Replicas.FinishMove(ctx, p, log, j.move)
	}
	last := pass{began, end, copied}
	if stalled {
		j.lag.Store(m.outgrown(p, log, before, last))
		return false, nil
	}
	j.lastPass = last
	if before.copied > 0 {
		j.lag.Store(nil)
	}
	return false, nil
}

// postponement returns why a move may not finish yet, or "". The pause of the replica lasts for more than ten flushes of the
// destination, which only an urgent move justifies on a slow disk.
func (m *Mover) postponement(p *replica.Partition, log *storage.Log, to *storage.Directory, source rank) string {
	switch {
	case source == ordinary && to.Slow() && !log.Directory().Slow():
		return fmt.Sprintf("node %d postpones the end of the move of %s, because the disk of %s is slow, and the replica would "+
			"pause for long; the move finishes when the disk has recovered, or you can cancel it", m.o.NodeID, log, to.Path())
	case source > relieving && m.promoting(p):
		return fmt.Sprintf("node %d postpones the end of the move of %s until the promotion of its topic has finished or is canceled",
			m.o.NodeID, log)
	}
	return ""
}

// promoting reports whether a replica's topic is being promoted. Its applications are stopped until all its partitions have been
// compared with the source in their current leader epochs, which a series of moves would prevent.
func (m *Mover) promoting(p *replica.Partition) bool {
	t := m.o.Image().TopicByID(p.TopicID)
	return t != nil && t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_PROMOTING
}

// roomIn returns the bytes that moves may add to a directory now, and if its disk were empty. It rejects the writes of clients
// below 5% or 5 GiB of free space.
func roomIn(to *storage.Directory) (now, most int64) {
	total, free, err := to.Usage()
	if err != nil || total == 0 {
		return math.MaxInt64, math.MaxInt64
	}
	margin := int64(min(total/100*6, 6<<30))
	return int64(min(free, math.MaxInt64)) - margin, int64(min(total, math.MaxInt64)) - margin
}

// checkRoom stops a move before its next bytes make the destination reject the writes of clients. If the log can never fit, it
// does so immediately, because relief would otherwise move all other logs out of the way.
func checkRoom(to *storage.Directory, bytes, logSize int64) error {
	switch now, most := roomIn(to); {
	case now < bytes:
		return fmt.Errorf("the destination is nearly full: %w", syscall.ENOSPC)
	case most < logSize:
		return fmt.Errorf("%w for a log of %s; choose a larger one", errTooSmall, text.FormatBytes(logSize))
	}
	return nil
}

func (m *Mover) rate() int64 { return cmp.Or(m.o.Rate(), math.MaxInt64) }

func (m *Mover) finished(j *job, p *replica.Partition, from *storage.Log) {
	if to := j.move.Destination(); p.LocalLog().Directory() == to {
		m.o.Logger.Info("moved log to another data directory", "log", from.String(), "from", from.Directory().Path(), "to", to.Path())
		m.canceled.forget(func(id storage.MoveID) bool { return id == j.move.ID })
		m.end(j)
	}
}

// failed cancels a move that keeps failing, that would fill its destination, or whose copy is corrupt.
func (m *Mover) failed(j *job, p *replica.Partition, log *storage.Log, err error) {
	// A log with many bad sectors fails once for each of them.
	if repairs, copied := log.Repairs(), j.move.Copied(); repairs != j.repairs && copied > j.reached {
		j.failures, j.repairs, j.reached = 0, repairs, copied
	}
	j.failures++
	unreadable, corrupt := errors.Is(err, storage.ErrMoveSource), errors.Is(err, storage.ErrCorruptCopy)
	if j.failures < maxFailures && !vfs.OutOfSpace(err) && !errors.Is(err, errTooSmall) && !corrupt {
		m.o.Logger.Debug("move of log interrupted; retrying", "log", log.String(), "error", err)
		return
	}
	// Repairs cover only records. A log that awaits one must stay, because it may have records that no other replica has.
	if unreadable && j.unreadable == nil && !log.NeedsRepair() && p.RecopyLog(log) {
		m.o.Logger.Warn("cannot read log to move it; copying it from another node", "log", log.String(), "error", err)
		warning := fmt.Sprintf("node %d cannot read all files of %s in %s, so it copies the log from another node when the ISR can spare it",
			m.o.NodeID, log, log.Directory().Path())
		j.lag.Store(&lag{warning, func(rank) bool { return p.LocalLog() == log }})
		j.unreadable, j.failures = log, 0
		return
	}
	if vfs.OutOfSpace(err) {
		m.ranOutOfSpace(j.move.Destination())
	}
	to := j.move.Destination().Path()
	m.o.Logger.Error("cannot move log; it stays in its directory", "log", log.String(), "to", to, "error", err)
	m.recordFailure(log, j.move.Destination(), err)
	if corrupt {
		m.corrupted.Store(new(m.canceled.get(j.move.ID)))
	}
	if corrupt || j.automatic && !unreadable {
		m.badTargets.start(j.move.Destination())
	}
	m.end(j)
}

// Problems implements problem.Source.
func (m *Mover) Problems() (problems []problem.Problem) {
	var first *lag
	for _, j := range m.list() {
		first = cmp.Or(first, j.lag.Load())
	}
	messages := m.canceled.summary()
	if c := m.corrupted.Load(); c != nil && time.Since(c.at) < canceledAge &&
		!slices.ContainsFunc(messages, func(s string) bool { return strings.HasPrefix(s, c.message) }) {
		messages = append(messages, c.message)
	}
	if stuck := m.stuck.Load(); stuck != nil {
		messages = append(messages, *stuck...)
	}
	if first != nil {
		messages = append(messages, first.warning)
	}
	for _, message := range messages {
		problems = append(problems, problem.Problem{Kind: problem.Reassignments, Warning: true, Message: message})
	}
	return problems
}
