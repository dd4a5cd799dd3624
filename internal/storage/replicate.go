package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Why an append has to wait for a change that is durable first. It is tried again after that.
var (
	errFirstHole  = errors.New("storage: the log has no offset gaps yet")
	errBelowStart = errors.New("storage: the first batch starts below the log start offset")
)

// Replicated is what one log is to append as a follower.
type Replicated struct {
	Log *Log
	// Batches have the offsets and epochs that the leader has given them. They have been checked (record.Batch.Check), and must continue the log.
	Batches []record.Batch
	// LeaderEpoch is that of the leader whom the log follows. Err is ErrFencedEpoch if the log is in a later one.
	LeaderEpoch int32
	// PurgeOffset is that of the leader's log, read after the batches. A log that ends below it inherits it.
	PurgeOffset int64
	// Err: the batches were refused, or not all were appended. Log.End tells how much was.
	Err error

	flush flushRequest
}

// AppendReplicated appends batches to many logs as a follower, each of which is there once. An epoch that is new to a log begins with its first
// batch.
//
// Offsets may be missing before each batch, because the leader's log is compacted. The first batch of an empty log may begin
// below its start, if it ends at or above it, because the leader's log may begin inside a batch. The first time that one of these
// occurs the append waits for the disk. It also waits when the log inherits a purge offset, and otherwise never.
//
// It queues the logs for one round, which the caller starts with StartRound or RunRound.
// It reports whether that is to be waited for. Then flushed is called once, when all is durable that
// logs without write caching, or with a marker, have taken. Logs that have failed, were truncated or closed are not waited for: Log.Flushed tells what is durable.
//
// The committer calls flushed after OnFlush, and the same holds for both: they must not wait for the disk.
func (d *Directory) AppendReplicated(appends []Replicated, flushed func()) (waiting bool) {
	d.inheritPurges(appends)
	var holes []*Log
	for i := range appends {
		a := &appends[i]
		if a.Err != nil {
			continue
		}
		if a.flush, a.Err = a.Log.appendReplicated(a.LeaderEpoch, a.Batches); errors.Is(a.Err, errFirstHole) {
			holes = append(holes, a.Log)
		}
	}
	if len(holes) > 0 {
		_ = d.cleaner.expectHoles(holes...) // if that fails each log tries it again, and has the error
	}
	for i := range appends {
		if a := &appends[i]; errors.Is(a.Err, errFirstHole) || errors.Is(a.Err, errBelowStart) {
			a.Err = a.Log.appendPrepared(a.LeaderEpoch, a.Batches)
		}
	}
	return d.committer.enqueueAppends(appends, flushed)
}

// WhenFlushed has flushed called, like that of AppendReplicated, once what the log has is durable. It does not if that is so already, or the log has
// write caching and no unflushed marker.
func (d *Directory) WhenFlushed(l *Log, flushed func()) {
	if l.Flushed() < l.End() && l.awaitsFlush() {
		d.committer.enqueueAppends([]Replicated{{Log: l, flush: flushNow}}, flushed)
		d.StartRound()
	}
}

// appendPrepared appends to one log, after the changes that must be durable first.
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
	if len(batches) > 0 && batches[0].LeaderEpoch() < l.LatestEpoch() {
		l.setCutEpochsLocked(l.offsets.end.Load()) // this replica led in that epoch and wrote nothing, so the present leader does not know it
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

// continuedLocked returns why the batches cannot be appended to the log as it is, nil if they can.
func (l *Log) continuedLocked(batches []record.Batch) (wait error) {
	next, epoch := l.offsets.end.Load(), int32(-1)
	for _, e := range slices.Backward(*l.epochs.Load()) {
		if e.Start < next { // it has records
			epoch = e.Epoch
			break
		}
	}
	for i, b := range batches {
		base, last := b.BaseOffset(), b.LastOffset()
		spansStart := i == 0 && base < next && last >= next && l.offsets.start.Load() == next
		switch {
		case base < next && !spansStart, last-next > math.MaxInt32: // no segment holds a longer hole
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

// emptyFromLocked reports whether the log has one segment, without a batch, which may take one at offset.
func (l *Log) emptyFromLocked(offset int64) bool {
	s := l.active()
	return l.Segments() == 1 && s.size == 0 && s.base <= offset
}

// beginBelowStart gives an empty log a segment for a first batch that begins at offset, below the log's start.
func (l *Log) beginBelowStart(leaderEpoch int32, offset int64) error {
	if err := l.dir.cleaner.expectHoles(l); err != nil { // the next batch may begin at the start after all
		return err
	}
	cut := &truncation{log: l, leaderEpoch: leaderEpoch, offset: l.offsets.end.Load(), base: offset}
	l.dir.truncate([]*truncation{cut})
	return cut.err
}

// expectHoles gives logs a clean point, durably, before offsets are missing in them: see logSegment.mayLackOffsets.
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
