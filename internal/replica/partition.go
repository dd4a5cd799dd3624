package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Partition is this broker's replica of one partition.
type Partition struct {
	Topic   string
	TopicID metadata.ID
	Index   int32

	manager *Manager
	view    atomic.Pointer[view]
	hw      atomic.Int64
	tenure  atomic.Uint32 // see Tenure; changes under mu

	freeze  atomic.Pointer[freeze] // nil unless a failback has suspended the writes; see Freeze
	stalled atomic.Bool            // this follower fails to store the leader's records; see SetStalled

	opened broadcast // wakes WaitOpen when the partition leaves the opening state

	restored      bool // a repair has reopened the log without the controller; only Run uses it
	wasReplicated bool // the partition had other replicas at the last reconcile; only Run uses it

	mu               sync.Mutex
	want             want        // the desired state, from the newest image
	lead             *leadership // nil unless this broker leads and the log has started the leader epoch
	log              *storage.Log
	released         bool         // log was closed for a move, or its directory has failed; Run opens the log again
	move             *pause       // nil unless a move has paused the replica; see move.go
	pausedAt         time.Time    // when a move or a new leader epoch last paused this leader; see AwaitMove
	keptWatermark    bool         // the high watermark was current in this leader's previous epoch; see watermarkLagsLocked
	strandedIn       metadata.ID  // the directory that was not online when Run last looked for the log; see directories.go
	applyingFetch    bool         // a fetch response is changing the log
	alignment        *alignment   // nil unless a new leader had to align its log with the object store; see tier_align.go
	copyBegun        bool         // BeginCopy has prepared the log for the current leader epoch
	truncated        Truncation   // for a failback in the current leader epoch
	copyEpoch        int32        // the leader epoch in which the whole log is being copied from a leader of version 0.2.0
	failed           error        // why the log cannot be used; see failed.go
	failedIn         int32        // the leader epoch at the failure; the log was not used in a later one
	corrupt          error        // why the log should be replaced, although it is still usable
	irreplaceable    bool         // the log has failed, and the controller has responded that no other replica can take over
	backup           purgeLease   // the tombstones that a running backup still needs; see KeepTombstones
	wasInSync        bool         // the replica has been in the ISR since this process started
	waiters          []registered // in order of arrival
	subs             []*Subscription
	lastConsumerLeft time.Time       // when the last consumer of this follower unsubscribed
	onReader         func()          // makes this follower send a new fetch; see OnReader
	tails            []*Subscription // the followers' subscriptions; see Follow
	unannounced      []appended      // appends of which readers have not been notified
}

// view is the state of a partition for appends and reads. It is immutable, and replaced as a whole.
type view struct {
	err     error // why this broker cannot serve the partition as leader; if nil, log is set
	log     *storage.Log
	leader  int32 // -1 if there is none
	epoch   int32 // the leader epoch
	since   int32 // the leader has led in every epoch from this one on
	caching bool  // write.caching: appends are acknowledged before they are flushed
	inSync  bool  // there are enough in-sync replicas for acks=all
	inISR   bool  // this broker's replica is in sync
	shared  bool  // other brokers have replicas too
	removed bool  // this broker no longer has a replica
	offline bool  // the log cannot be used
	moving  bool  // a reassignment is running; the next leader may have only the records below the high watermark
	topic   *config.Topic
	access  metadata.Access // whether clients may read and write; changes only with the leader epoch
}

// acksOneWaitsForISR reports whether acks=1 waits for the high watermark, because a reassignment may make
// another replica the leader. acks=1 does not wait below the minimum ISR, where the high watermark stalls.
func (v *view) acksOneWaitsForISR() bool { return v.moving && v.inSync }

// want is the desired state of a partition on this broker, according to the cluster metadata.
type want struct {
	leader, epoch int32
	state         *metadata.Partition
	minISR        int
	directory     metadata.ID
	topic         *config.Topic
	deleted       bool
}

// inSync reports whether the ISR is large enough for acks=all.
func (w *want) inSync() bool { return len(w.state.ISR) >= w.minISR }

// appended describes an append by its end offset and its size in bytes. The field from is 0 unless join has
// merged several appends. It is then the offset that the high watermark must pass before readers are notified
// again.
type appended struct{ from, end, bytes int64 }

// registered is a waiter and the offset that it waits for.
type registered struct {
	waiter Waiter
	target int64
	all    bool // wait for the high watermark instead of the local flush
}

// Config returns the topic's settings, also before the log is open. They are shared and must not be changed.
func (p *Partition) Config() *config.Topic { return p.view.Load().topic }

// leaderLog returns the partition's log, or why appends and reads cannot use it.
func (p *Partition) leaderLog() (*storage.Log, error) {
	v := p.view.Load()
	if v.err == nil && !v.access.ServesReads() {
		return nil, v.closed()
	}
	return v.log, v.err
}

// LocalLog returns the partition's log even if this broker is not the leader, or nil if the log is not open. It
// is for questions about local storage, such as its size. Reads and offset lookups go through the Partition.
func (p *Partition) LocalLog() *storage.Log {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log
}

// hasLog reports whether the partition has a log that Run can keep. It returns false if no log was opened yet,
// or if the log has failed and may now be recovered or replaced (see renewable).
func (p *Partition) hasLog() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log != nil && !p.released && !p.renewableLocked()
}

// LeaderEpoch returns the leader and the leader epoch in this broker's newest image.
func (p *Partition) LeaderEpoch() (leader, epoch int32) {
	v := p.view.Load()
	return v.leader, v.epoch
}

// LedSince returns the leader epoch, and whether this broker has led in every epoch from first to that one.
func (p *Partition) LedSince(first int32) (epoch int32, led bool) {
	v := p.view.Load()
	return v.epoch, !v.removed && v.leader == p.manager.opts.NodeID && v.since <= first
}

// HighWatermark returns the offset below which consumers may read.
func (p *Partition) HighWatermark() int64 { return p.hw.Load() }

// Opening reports whether the partition's log is being prepared for a new leadership. It returns false during a
// restore or a truncation for a failback, which last too long for a request to wait.
func (p *Partition) Opening() bool {
	v := p.view.Load()
	return v.err == ErrOpening && v.access.ServesReads()
}

// WaitOpen waits until Opening returns false. If ctx ends first, it returns context.Cause(ctx).
func (p *Partition) WaitOpen(ctx context.Context) error {
	for {
		opened := p.opened.changed()
		if !p.Opening() {
			return nil
		}
		select {
		case <-opened:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// showLocked publishes a new view to requests.
func (p *Partition) showLocked(v *view) {
	opened := p.view.Load().err == ErrOpening && v.err != ErrOpening
	p.view.Store(v)
	if opened {
		p.opened.signal()
	}
}

// Deleted reports whether the partition has been removed from this broker. Its name may belong to a new topic.
func (p *Partition) Deleted() bool { return p.view.Load().removed }

// InSync reports whether the ISR is large enough for acks=all.
func (p *Partition) InSync() bool { return p.view.Load().inSync }

// StillInSync reports whether enough replicas are in sync after an append with acks=all. The replicas of a
// proposed ISR are included, because the high watermark has waited for them. If this broker no longer leads the
// partition, the result is true.
func (p *Partition) StillInSync() bool {
	if p.InSync() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead == nil || p.lead.stillEnough()
}

// InISR reports whether a broker's replica is in the ISR of this broker's newest image.
func (p *Partition) InISR(broker int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.want.state.ISR, broker)
}

// Shared reports whether other brokers have replicas of the partition, and so could become its leader without
// this broker's knowledge.
func (p *Partition) Shared() bool { return p.view.Load().shared }

// CheckLeader returns nil if this broker leads the partition in the given leader epoch, and clients may read it.
// An epoch of -1 matches any epoch.
func (p *Partition) CheckLeader(epoch int32) error {
	v := p.view.Load()
	return v.check(epoch)
}

// Offline reports whether the partition's log is lost or has failed here.
func (p *Partition) Offline() bool { return p.view.Load().offline }

// Unreadable returns why some records of the local log could not be read at the last attempt. It returns nil if
// no records are known to be unreadable, or if the log is not open.
func (p *Partition) Unreadable() error {
	if l := p.LocalLog(); l != nil && l.Directory().Err() == nil {
		return l.Unreadable()
	}
	return nil
}

// check returns why a request with this leader epoch, or -1 for none, cannot be served.
func (v *view) check(epoch int32) error {
	err := v.leads(epoch)
	if err == nil && !v.access.ServesReads() {
		return v.closed()
	}
	return err
}

// closed returns the error for a partition that serves no reads because it is being truncated or restored.
func (v *view) closed() error {
	if v.access == metadata.AccessTruncating {
		return ErrTruncating
	}
	return ErrRestoring
}

// leads is like check, but also succeeds while the partition is closed to clients. Follower fetches and Copy use
// it, because both continue during a restore.
func (v *view) leads(epoch int32) error {
	switch {
	case v.err == ErrOpening:
		return ErrNotLeader
	case epoch >= 0 && epoch < v.epoch:
		return ErrFencedLeaderEpoch
	case epoch > v.epoch:
		return ErrUnknownLeaderEpoch
	}
	return v.err
}

// AppendLeader appends validated batches in one write. Each batch gets its own result in its Append; the
// returned error applies to all batches without one. Tenure.Await reports when the records are acknowledged. The
// waiters and readers to notify are added to n, which the caller sends after writing its own responses. Sending
// n also starts the flush and the replication.
//
// The leadership may be lost between loading the view and appending. If a newer epoch has started, the log
// rejects the append. If none has, because the partition has no leader, a second check of the view returns the
// error.
func (p *Partition) AppendLeader(batches []storage.Append, n *Notifications) error {
	if p.deposed(p.view.Load()) {
		return ErrNotLeader
	}
	if p.frozen() {
		return ErrFrozen
	}
	err := p.AppendInEpoch(AnyEpoch, batches, n)
	if err == nil && p.frozen() { // Freeze may have read the log's end before this append
		return ErrFrozen
	}
	return err
}

// AppendInEpoch is AppendLeader for a caller that must append in the given leader epoch or not at all. Unlike
// AppendLeader, it does not check whether this broker is deposed or isolated (see deposed.go).
func (p *Partition) AppendInEpoch(epoch int32, batches []storage.Append, n *Notifications) error {
	v := p.view.Load()
	if err := p.writable(v, epoch); err != nil {
		return err
	}
	return p.append(v, epoch, batches, n)
}

func (p *Partition) append(v *view, epoch int32, batches []storage.Append, n *Notifications) error {
	n.appends.linger = &p.manager.linger
	if err := v.log.AppendQueued(v.epoch, batches); err != nil {
		return err
	}
	for i := range batches {
		if a := &batches[i]; a.Err != nil {
			a.Err = p.retriableIfSuperseded(a.Err)
		}
	}
	a := sum(batches)
	p.manager.metrics.appendedBytes.Add(uint64(a.bytes))
	p.note(a, v.caching, n) // even after a lost leadership: the records may become readable in a later epoch
	now := p.view.Load()
	switch {
	case epoch < 0 && now.leader == v.leader && now.epoch <= v.epoch+1 && (now.err == nil || now.err == ErrOpening):
		return nil // this broker has remained the leader throughout, even if replicas were removed or a move has paused it
	case now.err != nil:
		return now.check(-1)
	case now.epoch != v.epoch:
		return ErrNotLeader
	}
	return nil
}

// retriableIfSuperseded replaces a log error that clients treat as final with a retriable one, if another
// replica may give a better response. After a final error, a producer resets its sequence numbers, which can
// duplicate records, and a consumer resets its position. Neither must happen because of a deposed leader's
// stale log.
func (p *Partition) retriableIfSuperseded(err error) error {
	if errors.Is(err, storage.ErrCorrupt) && p.replaceable() {
		return fmt.Errorf("%w: another replica is taking over: %s", storage.ErrStorage, err.Error()) // Java consumers stop at CORRUPT_MESSAGE
	}
	if slices.ContainsFunc(finalErrors, func(final error) bool { return errors.Is(err, final) }) && p.Superseded() {
		return ErrNotLeader
	}
	return err
}

var finalErrors = []error{
	storage.ErrOutOfRange, storage.ErrOutOfOrderSequence, storage.ErrInvalidProducerEpoch, storage.ErrInvalidTxnState, storage.ErrCoordinatorFenced,
}

// replaceable reports whether, as far as this broker knows, another replica can take over from this one.
func (p *Partition) replaceable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Shared() && !p.irreplaceable && len(p.want.state.ISR) > 1
}

// Superseded reports whether another broker may have become the leader without this broker's knowledge.
func (p *Partition) Superseded() bool { return p.Shared() && !p.manager.opts.Lease() }

// note records an append, so that consumers are notified as soon as it is below the high watermark.
func (p *Partition) note(a appended, caching bool, n *Notifications) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.bytes > 0 {
		if last := len(p.unannounced) - 1; last+1 < maxUnannounced {
			p.unannounced = append(p.unannounced, a)
		} else { // the list is full because the high watermark has stalled
			p.unannounced[last].join(a)
		}
		n.appended(p.tails, a.bytes)
	}
	if caching {
		p.advanceLocked(n)
	} else {
		p.announceReadableLocked(n) // the flush may already have moved the high watermark past this append
	}
}

// maxUnannounced is how many appends are tracked individually. Later ones are merged into the last entry.
const maxUnannounced = 512

// join merges the next append into a.
func (a *appended) join(next appended) {
	if a.from == 0 {
		a.from = a.end - 1
	}
	a.end, a.bytes = max(a.end, next.end), a.bytes+next.bytes
}

// sum returns the end offset and the bytes of the batches that were appended; duplicates do not count.
func sum(batches []storage.Append) (a appended) {
	for i := range batches {
		if b := &batches[i]; b.Err == nil && !b.Duplicate {
			a.bytes += int64(len(b.Batch))
			a.end = NextOffset(b)
		}
	}
	return a
}

// Subscribe adds s to the partition, and sets s.Partition.
func (p *Partition) Subscribe(s *Subscription) {
	p.mu.Lock()
	s.Partition, s.at = p, len(p.subs)
	known := p.watchedLocked()
	p.subs = append(p.subs, s)
	onReader := p.onReader
	p.mu.Unlock()
	if !known && onReader != nil {
		onReader()
	}
}

// Unsubscribe removes s from its partition. After it has returned, Reader.Moved is not called for s; Reader.Wake may be.
func (s *Subscription) Unsubscribe() {
	p := s.Partition
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.at < 0 || s.at >= len(p.subs) || p.subs[s.at] != s {
		return
	}
	last := len(p.subs) - 1
	p.subs[s.at] = p.subs[last]
	p.subs[s.at].at = s.at
	p.subs[last] = nil
	p.subs = p.subs[:last]
	s.at = -1
	if p.onReader != nil {
		p.lastConsumerLeft = time.Now()
	}
}

// advance moves the high watermark as far as the in-sync replicas allow.
func (p *Partition) advance(n *Notifications) {
	p.mu.Lock()
	p.advanceLocked(n)
	p.mu.Unlock()
}

func (p *Partition) advanceLocked(n *Notifications) {
	v := p.view.Load()
	if v.log == nil {
		return
	}
	old := p.hw.Load()
	hw := old
	if v.err == nil && p.lead != nil && v.log.Err() == nil && !p.manager.hold.active() { // a failed log must not raise the high watermark
		m := p.momentLocked(v)
		if to, moves := p.lead.watermark(&m); moves {
			hw = max(old, to)
		}
	}
	flushed := v.log.Flushed()
	if hw > old {
		invariant.Sometimes(p.lead != nil && old < p.lead.epochStart && hw >= p.lead.epochStart, "the high watermark reaches the start of the leader epoch by what followers have")
		p.hw.Store(hw)
		v.log.SetRetentionBound(hw)
		for _, s := range p.tails {
			s.Reader.Moved(s, WatermarkRose)
		}
		if old < p.lead.epochStart { // records of earlier leaders became readable, and p.unannounced does not list them
			n.moved(p.subs, Everything)
		}
	}
	if len(p.waiters) > 0 {
		p.completeWaitersLocked(n, hw, flushed)
	}
	p.announceReadableLocked(n)
}

// announceReadableLocked notifies readers of the appends that are below the high watermark. The high watermark
// may pass an append before note records it, so note calls this too.
func (p *Partition) announceReadableLocked(n *Notifications) {
	hw, bytes := p.hw.Load(), int64(0)
	kept := p.unannounced[:0]
	for _, a := range p.unannounced {
		if a.end <= hw {
			bytes += a.bytes
			continue
		}
		if a.from > 0 && a.from < hw { // the high watermark has passed a part of the merged appends
			bytes += a.bytes
			a.from = hw
		}
		kept = append(kept, a)
	}
	p.unannounced = kept
	if bytes > 0 {
		n.moved(p.subs, bytes)
	}
}

// momentLocked returns the current input for the leadership's decisions.
func (p *Partition) momentLocked(v *view) moment {
	m := moment{start: v.log.Start(), synced: v.log.Flushed(), end: v.log.End(), caching: v.caching}
	if v.caching {
		if end := v.log.MarkerEnd(); end > v.log.PurgeOffset() { // ignore a purged marker: no follower can receive and flush it
			m.markerEnd = end
		}
	}
	if len(p.lead.followers) > 0 || p.lead.recovering || p.lead.restamped {
		m.now, m.lag, m.img = time.Now(), p.manager.opts.MaxLag, p.manager.img.Load()
		if m.silent = load(&p.manager.links.silent); len(m.silent) > 0 {
			m.slow = p.manager.links.slowDisk.Load()
		}
	}
	return m
}

// completeWaitersLocked moves the waiters whose offset is reached to n.
func (p *Partition) completeWaitersLocked(n *Notifications, hw, flushed int64) {
	kept, waitsForISR := p.waiters[:0], p.view.Load().acksOneWaitsForISR()
	for _, w := range p.waiters {
		if w.target <= hw || !w.all && !waitsForISR && w.target <= flushed {
			n.completed = append(n.completed, completion{w.waiter, p, w.target, nil})
		} else {
			kept = append(kept, w)
		}
	}
	clear(p.waiters[len(kept):])
	p.waiters = kept
}

// failWaitersLocked is endWaitsLocked for a lost leadership. It also ends the tenure, and wakes the followers' streams.
func (p *Partition) failWaitersLocked(n *Notifications, err error) {
	p.tenure.Add(1)
	p.endWaitsLocked(n, err)
	p.unannounced = nil
	n.moved(p.tails, Everything)
}

// endWaitsLocked fails all waiters with err, and makes consumers read the partition again.
func (p *Partition) endWaitsLocked(n *Notifications, err error) {
	for _, w := range p.waiters {
		n.completed = append(n.completed, completion{w.waiter, p, w.target, err})
	}
	p.waiters = nil
	n.moved(p.subs, Everything)
}

// fail takes the partition offline here because its log cannot be used.
func (p *Partition) fail(err error) {
	n := new(Notifications)
	p.mu.Lock()
	p.failLocked(n, err)
	p.mu.Unlock()
	n.Send()
}

// NextOffset returns the offset after the last record of an accepted append.
func NextOffset(a *storage.Append) int64 {
	return a.BaseOffset + int64(record.Batch(a.Batch).LastOffsetDelta()) + 1
}
