package fetch

import (
	"context"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/replica"
)

// partition is a share partition in one state epoch, while this broker leads without interruption. It is
// unloaded when either ends, or when it has no sessions, no waits to finish and nothing left to write.
type partition struct {
	m      *Manager
	key    sharestate.Key
	source *replica.Partition
	// fenceEpoch is the leader epoch of the load. It remains valid at the coordinator until another leader reads.
	fenceEpoch  int32
	leaderEpoch atomic.Int32 // as of the last call of live
	jitterSeed  uint64

	ctx      context.Context // ends when the partition is unloaded
	unload   context.CancelFunc
	work     signal        // wakes run
	reading  chan struct{} // a semaphore: concurrent fetches would all read the same batches
	verified verifiedRange // guarded by reading

	// These belong to run, which sets stateEpoch together with state.
	stateEpoch int32
	epochBound int32 // of the loaded snapshot
	agreed     int64 // see delivery.WithAgreed
	resetTo    int64 // the result of share.auto.offset.reset, kept across failed writes
	stored     bool  // the last round of reading and writing has succeeded

	mu        sync.Mutex
	state     *delivery.Partition // nil until it is loaded
	loadErr   error               // why it cannot be loaded
	settings  groupSettings
	next      *commit // of the acknowledgements that wait for the next write
	deleted   int64   // records that were deleted while they waited, and are not yet reported
	archiving bool    // writeDeadLetters is running
	closed    bool    // run has returned
	charged   charge
	timer     *time.Timer
	timerSet  bool
	timerAt   time.Duration

	// A reset or deletion changes the stored state without notice to the leader. It requires an empty group, so a
	// session gets no records until a read that started after it joined has confirmed the state epoch.
	sessions        map[*session]uint64 // the read that each waits for
	requested, read uint64
	requestedAt     time.Duration
	confirmed       sync.Cond // follows each read, and the unload
}

// commit is the outcome of a state write.
type commit struct {
	done chan struct{}
	err  error
}

func (c *commit) finish(err error) {
	if c != nil {
		c.err = err
		close(c.done)
	}
}

func newPartition(m *Manager, key sharestate.Key, source *replica.Partition, leaderEpoch int32) *partition {
	p := &partition{
		m: m, key: key, source: source, fenceEpoch: leaderEpoch, resetTo: delivery.NoOffset, requested: 1,
		work: newSignal(), reading: make(chan struct{}, 1), sessions: map[*session]uint64{},
	}
	p.leaderEpoch.Store(leaderEpoch)
	p.jitterSeed = uint64(crc32.ChecksumIEEE([]byte(key.String())))
	p.confirmed.L = &p.mu
	p.ctx, p.unload = context.WithCancel(m.ctx)
	p.chargeLocked()
	return p
}

// live reports whether the partition is still in use. It unloads one that another broker may have led, or whose
// log was truncated. The removal of a follower and each move between disks start a leader epoch too, which the locks
// survive.
func (p *partition) live() bool {
	known := p.leaderEpoch.Load()
	switch epoch, led := p.source.LedSince(p.fenceEpoch); {
	case !led:
		p.unload()
	case epoch > p.fenceEpoch && p.truncatedBy(epoch):
		p.unload()
	case epoch > known:
		p.leaderEpoch.CompareAndSwap(known, epoch)
	}
	return p.ctx.Err() == nil
}

// truncatedBy reports whether a mirror has truncated the log between the load and a leader epoch. That needs no other
// leader. Locks and arrival times would then apply to the source's records, which reuse the offsets.
func (p *partition) truncatedBy(epoch int32) bool {
	current := p.m.o.Image().Partition(p.key.Topic, p.key.Partition)
	if current == nil {
		return false
	}
	truncated := current.Mirror().GetTruncatedEpoch()
	return p.fenceEpoch < truncated && truncated <= epoch
}

// logError returns why the log of a live partition cannot be used. A new leader epoch is no error: the log opens
// shortly, and then wakes the sessions.
func (p *partition) logError() error {
	if !p.source.Offline() {
		return nil
	}
	return p.source.CheckLeader(-1)
}

func (p *partition) loadError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loadErr
}

// join adds s, unless it is nil, and rereads the state epoch for it. It reports false after the unload.
func (p *partition) join(s *session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s != nil {
		p.requestReadLocked()
		p.sessions[s] = p.requested
	}
	return p.ctx.Err() == nil
}

func (p *partition) requestReadLocked() {
	p.requested++
	p.requestedAt = p.m.now()
	p.work.notify()
}

// confirmIfDueLocked confirms the state epoch once per confirmInterval. A read makes the coordinator store the whole
// state again, so a partition with records in backoff writes an empty update instead. A reset fences both.
func (p *partition) confirmIfDueLocked() {
	switch now := p.m.now(); {
	case now-p.requestedAt < confirmInterval:
	case p.state.InBackoff() > 0:
		p.requestedAt = now
		p.state.Touch()
		p.work.notify()
	default:
		p.requestReadLocked()
	}
}

// leave removes a session and releases its records. After a clean close, they are available without a backoff.
func (p *partition) leave(s *session, clean bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sessions, s)
	if p.refreshLocked() {
		if clean {
			p.state.Return(p.m.now(), s.owner)
		} else {
			p.state.Abandon(p.m.now(), s.owner)
		}
		p.changedLocked()
	}
	p.work.notify()
}

// leaveIfIdle removes a session unless it has locks, and reports whether it did.
func (p *partition) leaveIfIdle(s *session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refreshLocked() && p.state.Holds(s.owner) {
		return false
	}
	delete(p.sessions, s)
	p.work.notify()
	return true
}

// acknowledge applies acks. The commit is nil if they need no write.
func (p *partition) acknowledge(s *session, acks []delivery.Ack, closing bool) (*commit, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.refreshLocked() {
		return nil, delivery.ErrNotLocked
	}
	acknowledge := p.state.Acknowledge
	if closing {
		acknowledge = p.state.AcknowledgeOnClose
	}
	needsWrite, err := acknowledge(p.m.now(), s.owner, acks)
	p.scheduleLocked()
	if !needsWrite {
		return nil, err
	}
	if p.next == nil {
		p.next = &commit{done: make(chan struct{})}
	}
	return p.next, nil
}

// refreshLocked applies the current settings, time and log offsets. It reports whether the state is usable.
func (p *partition) refreshLocked() bool {
	if p.state == nil || !p.live() {
		return false
	}
	now := p.m.now()
	p.state.Rules = p.rulesLocked()
	p.state.Observe(now, p.source.HighWatermark())
	offsets, err := p.source.Offsets()
	trimmed := err == nil && p.trimLocked(offsets.Start)
	if p.state.Advance(now) || trimmed {
		p.changedLocked()
	}
	return true
}

// trimLocked applies the log start offset, and reports whether it has advanced.
func (p *partition) trimLocked(logStart int64) bool {
	p.deleted += p.state.WaitingBelow(logStart)
	return p.state.Trim(logStart)
}

// reportDeletedLocked logs the loss of waiting records that a committed write has archived. Without that commit, they may
// belong to a group that was reset or deleted.
func (p *partition) reportDeletedLocked(records int64) {
	if records == 0 {
		return
	}
	p.deleted -= records
	const msg = "records were deleted while they waited for delivery"
	p.m.warnings.Warn(p.m.o.Logger, msg+p.key.Group, msg, "group", p.key.Group, "topic", p.source.Topic, "partition", p.key.Partition,
		"records", records, "advice", "raise the topic's retention, or shorten the group's delay and backoff")
}

func (p *partition) rulesLocked() delivery.Rules {
	p.settings.refresh(&p.m.o, p.key.Group)
	rules := p.settings.rules
	rules.Backoff.Seed = p.jitterSeed
	if p.m.o.Budget.Overdrawn() {
		rules.MaxLocks = min(rules.MaxLocks, overdrawnRecords)
	}
	if p.lacksBackoffMemoryLocked() {
		rules.MaxWaiting = min(rules.MaxWaiting, overdrawnRecords)
	}
	return rules
}

// changedLocked follows a change that may have made records available, or room under the lock limit.
func (p *partition) changedLocked() {
	p.state.Advance(p.m.now())
	p.scheduleLocked()
	if first, _, ok := p.state.Wanted(1); ok && first < p.source.HighWatermark() {
		p.wakeLocked()
	}
}

// scheduleLocked starts the write and the timer that the state needs.
func (p *partition) scheduleLocked() {
	p.chargeLocked()
	if p.state.Dirty() {
		p.work.notify()
	}
	if at, locked := p.state.NextExpiry(); locked {
		p.tickAtLocked(at)
	}
	if at, waits := p.state.NextDue(); waits {
		p.tickAtLocked(at)
	}
}

// tickAtLocked makes the timer fire no later than at a time.
func (p *partition) tickAtLocked(at time.Duration) {
	if p.closed || p.timerSet && p.timerAt <= at {
		return
	}
	p.timerAt, p.timerSet = at, true
	if p.timer == nil {
		p.timer = time.AfterFunc(at-p.m.now(), p.tick)
	} else {
		p.timer.Reset(at - p.m.now())
	}
}

// tick expires locks and ends waits.
func (p *partition) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timerSet = false
	if !p.refreshLocked() {
		return
	}
	p.m.metrics.expired.Add(float64(p.state.Expire(p.m.now())))
	p.changedLocked()
	if len(p.sessions) == 0 {
		p.work.notify() // the partition may be idle now
	}
}

func (p *partition) wakeLocked() {
	for s := range p.sessions {
		s.wake()
	}
}

// Moved implements replica.Reader.
func (p *partition) Moved(*replica.Subscription, int64) bool { return true }

// Wake implements replica.Reader.
func (p *partition) Wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.live() {
		return
	}
	if p.state != nil && p.state.Rules.Delay > 0 {
		p.state.Observe(p.m.now(), p.source.HighWatermark())
	}
	p.wakeLocked()
}

func (p *partition) warn(msg string, err error) {
	p.m.warnings.Warn(p.m.o.Logger, msg, msg, "group", p.key.Group, "topic", p.source.Topic, "partition", p.key.Partition, "error", err)
}
