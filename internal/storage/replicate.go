package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// These errors mean that an append first needs a durable change to the log, and is then retried.
var (
	errFirstHole  = errors.New("storage: the log has no offset gaps yet")
	errBelowStart = errors.New("storage: the first batch starts below the log start offset")
)

// Replicated is a follower's append to one log.
type Replicated struct {
	Log *Log
	// Batches have the offsets and epochs that the leader assigned. They must have passed record.Batch.Check,
	// and must continue the log.
	Batches []record.Batch
	// LeaderEpoch is the epoch of the leader that sent them. If the log is in a later epoch, Err is
	// ErrFencedEpoch.
	LeaderEpoch int32
	// PurgeOffset is the purge offset of the leader's log, read after the batches. A log that ends below it
	// inherits it.
	PurgeOffset int64
	// CompactedTo is the result of the leader's Log.CompactedTo, read after the batches, or 0. The log inherits it.
	CompactedTo int64
	// Err is set if some or all batches were not appended. Log.End shows how many were.
	Err error

	flush flushRequest
}

// AppendReplicated appends batches to many logs as a follower. A log may appear only once. A leader epoch that
// is new to a log starts with its first batch.
//
// There may be an offset gap before any batch, because the leader's log may be compacted. The first batch of an
// empty log may span the log start, because the leader's log may start inside a batch. AppendReplicated waits
// for a sync in three cases: at the log's first offset gap, when it needs a new segment for a batch that spans
// the log start, and when the log inherits an offset from the leader.
//
// AppendReplicated queues the logs for one round, which the caller starts with StartRound or RunRound, and
// reports whether a flush is pending. If so, flushed is called once the appends are durable. A log with write
// caching is waited for only if it has an unflushed transaction marker. Logs that fail, are truncated or are
// closed are not waited for, so the caller must check Log.Flushed.
//
// The committer calls flushed after OnFlush. Neither callback may wait for the disk.
func (d *Directory) AppendReplicated(appends []Replicated, flushed func()) (waiting bool) {
	d.inheritPurges(appends)
	d.inheritReach(appends)
	var holes []*Log
	for i := range appends {
		a := &appends[i]
		if a.Err != nil {
			continue
		}
		a.flush, a.Err = a.Log.appendReplicated(a.LeaderEpoch, a.Batches)
		if errors.Is(a.Err, errFirstHole) {
			holes = append(holes, a.Log)
		}
	}
	if len(holes) > 0 {
		_ = d.cleaner.expectHoles(holes...) // after a failure, each log retries and gets its own error
	}
	for i := range appends {
		if a := &appends[i]; errors.Is(a.Err, errFirstHole) || errors.Is(a.Err, errBelowStart) {
			a.Err = a.Log.appendPrepared(a.LeaderEpoch, a.Batches)
		}
	}
	return d.committer.enqueueAppends(appends, flushed)
}

// inheritance is an offset that an append has taken from the leader, and that is not durable yet.
type inheritance struct {
	append *Replicated
	offset *atomic.Int64
	before int64
}

func inherit(a *Replicated, offset *atomic.Int64, value int64) inheritance {
	return inheritance{append: a, offset: offset, before: offset.Swap(value)}
}

// saveInherited reverts the changes and fails their appends if it cannot write the file.
func saveInherited(f *offsetFile, changes []inheritance) {
	if len(changes) == 0 {
		return
	}
	if err := f.save(); err != nil {
		for _, c := range changes {
			c.offset.Store(c.before)
			c.append.Err = err
		}
	}
}

// WhenFlushed arranges for flushed to be called, as in AppendReplicated, once the log's current records are
// durable. It never calls flushed if they already are, or if the log has write caching and no unflushed marker.
func (d *Directory) WhenFlushed(l *Log, flushed func()) {
	if l.Flushed() < l.End() && l.awaitsFlush() {
		d.committer.enqueueAppends([]Replicated{{Log: l, flush: flushNow}}, flushed)
		d.StartRound()
	}
}

// appendPrepared makes the durable changes that an append to one log requires, and then appends.
func (l *Log) appendPrepared(leaderEpoch int32, batches []record.Batch) error {
	for {
		flush, err := l.appendReplicated(leaderEpoch, batches)
		l.requestFlush(flush)
		switch {
		case errors.Is(err, errFirstHole):
			err = l.dir.cleaner.expectHoles(l)
		case errors.Is(err, errBelowStart):
			err = l.beginBelowStart(leaderEpoch, batches[0].BaseOffset())
		default:
			return err
		}
		if err != nil {
			return err
		}
	}
}

func (l *Log) appendReplicated(leaderEpoch int32, batches []record.Batch) (flushRequest, error) {
	now := l.dir.clock.NowMillis()
	l.mu.Lock()
	err := l.followerAppendLocked(leaderEpoch, batches, now)
	flush := l.flushRequestLocked(followerCachingBytes)
	l.mu.Unlock()
	if err != nil {
		l.announce()
	}
	return flush, err
}

func (l *Log) followerAppendLocked(leaderEpoch int32, batches []record.Batch, now int64) error {
	if err := l.writableLocked(); err != nil {
		return err
	}
	if err := l.fencedLocked(leaderEpoch); err != nil {
		return err
	}
	if err := l.continuedLocked(batches); err != nil {
		return err
	}
	o := l.options.Load()
	if err := l.roomFor(o.Internal || !slices.ContainsFunc(batches, isData), false); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrStorage, l.id, err)
	}
	if o.Copied {
		l.dir.copyRoom.Load().charge(batches)
	}
	if len(batches) > 0 && batches[0].LeaderEpoch() < l.LatestEpoch() {
		// This replica led the latest epoch without writing a record, and the batches belong to an earlier
		// epoch. Drop the empty epoch, which the current leader's log does not have.
		l.setCutEpochsLocked(l.offsets.end.Load())
	}
	for _, b := range batches {
		if err := l.stageLocked(b, producers.Rules{}, o, now); err != nil {
			l.abandonLocked()
			return err
		}
	}
	err := l.writeLocked(o)
	l.abandonLocked()
	return err
}

// continuedLocked returns why the batches cannot be appended to the log in its current state, or nil.
func (l *Log) continuedLocked(batches []record.Batch) (wait error) {
	next, epoch := l.offsets.end.Load(), int32(-1)
	for _, e := range slices.Backward(*l.epochs.Load()) {
		if e.Start < next { // the newest epoch that has records
			epoch = e.Epoch
			break
		}
	}
	for i, b := range batches {
		base, last := b.BaseOffset(), b.LastOffset()
		spansStart := i == 0 && base < next && last >= next && l.offsets.start.Load() == next
		switch {
		case base < next && !spansStart, last-next > math.MaxInt32: // an overlap, or a gap too long for any segment
			return fmt.Errorf("%w: the batch has offsets %d to %d, but the log ends at %d", ErrNotContiguous, base, last, next)
		case b.LeaderEpoch() < epoch:
			return fmt.Errorf("%w: the batch at offset %d has epoch %d after epoch %d", ErrNotContiguous, base, b.LeaderEpoch(), epoch)
		case spansStart && !l.emptyFromLocked(base):
			wait = errBelowStart
		case base > next && wait == nil && !l.cleaning.holes.Load():
			wait = errFirstHole
		}
		next, epoch = last+1, b.LeaderEpoch()
	}
	return wait
}

// emptyFromLocked reports whether the log consists of one empty segment that can hold a batch at offset.
func (l *Log) emptyFromLocked(offset int64) bool {
	s := l.active()
	return l.Segments() == 1 && s.size == 0 && s.base <= offset
}

// beginBelowStart gives an empty log a segment for a first batch that begins at offset, below the log's start.
func (l *Log) beginBelowStart(leaderEpoch int32, offset int64) error {
	// Allow offset gaps first. The batch that is eventually appended may start at the log start instead of at
	// offset, and the new segment would then start with a gap.
	if err := l.dir.cleaner.expectHoles(l); err != nil {
		return err
	}
	cut := &truncation{log: l, leaderEpoch: leaderEpoch, offset: l.offsets.end.Load(), base: offset}
	l.dir.truncate([]*truncation{cut})
	return cut.err
}

// expectHoles durably gives logs a clean point before their first offset gap; see logSegment.mayLackOffsets.
func (c *cleaner) expectHoles(logs ...*Log) error {
	for _, l := range logs {
		l.cleaning.point.CompareAndSwap(-1, 0)
	}
	if err := c.points.save(); err != nil {
		return err
	}
	for _, l := range logs {
		l.cleaning.holes.Store(true)
	}
	return nil
}
