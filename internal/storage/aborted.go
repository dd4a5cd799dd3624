package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// This file maintains the transaction indexes of an open log; recover_aborted.go opens them.
//
// An append adds entries in memory. Each checkpoint writes the flushed ones to the segments' .txnindex files.
// Less often, it syncs those files and describes them in txnindex-checkpoint. Recovery verifies the files
// against that description, and scans the log for the rest. The recovery point has the offset after the last
// abort marker, so even the loss of all these files is detected, and a log without aborts needs none of them.

// rebuildAgain is the pause after a transaction index could not be rebuilt.
const rebuildAgain = time.Minute

// abortedFiles is the state of a log's txnindex-checkpoint. The log's maint lock guards it.
type abortedFiles struct {
	offset    int64     // the file covers only the abort markers below this offset
	outdated  bool      // the file may not match the segments
	due       int64     // new entries cause a rewrite of the file once Log.mu.checkpoint.grown reaches this value
	rebuildAt time.Time // after a failed rebuild, the earliest time for the next attempt
}

// ReadCommitted is ReadRecords for a read_committed consumer. The argument below must be the last stable offset.
// ReadCommitted also returns the aborted transactions that overlap the slice, ordered by first offset.
func (l *Log) ReadCommitted(from, below int64, maxBytes int, minOne bool) (Slice, []record.AbortedTxn, error) {
	for {
		segments := l.segments.Load()
		s, err := l.ReadRecords(from, below, maxBytes, minOne)
		if err != nil || s.Len == 0 || s.from >= l.offsets.abortEnd.Load() {
			return s, nil, err
		}
		aborted, err := l.collectAborted(*segments, s.from, s.Next)
		// The aborted transactions must come from the same segments as the slice. If a client is told of a
		// transaction whose marker compaction has purged, it drops the producer's later records too.
		changed := l.segments.Load() != segments || s.Stale()
		if err == nil && !changed {
			return s, aborted, nil
		}
		s.Release()
		switch {
		case l.health.closed.Load():
			return Slice{}, nil, ErrClosed
		case changed:
			continue
		case errors.Is(err, txnindex.ErrInvalid):
			l.checkpointing.brokenIndex.Store(true)
			l.dir.checkpoints.enqueue(l)
		}
		return Slice{}, nil, fmt.Errorf("%w: %s: list aborted transactions: %w", ErrStorage, l.id, err)
	}
}

// collectAborted returns the aborted transactions that overlap the offset range [from, to).
func (l *Log) collectAborted(segments []*logSegment, from, to int64) (aborted []record.AbortedTxn, err error) {
	end, done := l.offsets.abortEnd.Load(), false
	for i := findSegment(segments, from); i < len(segments) && segments[i].base < end && !done; i++ {
		if x := segments[i].aborted.Load(); x != nil {
			if aborted, done, err = x.Collect(aborted, from, to); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(aborted, func(a, b record.AbortedTxn) int { return cmp.Compare(a.First, b.First) })
	return aborted, nil
}

// abortedIndex returns the segment's transaction index, and creates it if necessary.
func (s *logSegment) abortedIndex() *txnindex.Index {
	if s.aborted.Load() == nil {
		s.aborted.CompareAndSwap(nil, txnindex.New(s.log.dir.fs, func() string { return s.path(txnIndexSuffix) }))
	}
	return s.aborted.Load()
}

func (s *logSegment) addAborted(a producers.Aborted) { s.abortedIndex().Add(txnindex.Entry(a)) }

// saveAborted writes the transaction index entries below a flushed offset. It also rewrites txnindex-checkpoint
// if that file is outdated, if the log has grown by snapshotEvery bytes since the last rewrite, or if force is
// set. It does nothing if the file already covers all entries. The caller holds maint.
func (l *Log) saveAborted(flushed int64, force bool) error {
	end, files := l.offsets.abortEnd.Load(), &l.maint.aborted
	if end <= files.offset && !files.outdated {
		return nil
	}
	l.mu.Lock()
	grown := l.mu.checkpoint.grown
	l.mu.Unlock()
	save := l.writeAborted
	if force || files.outdated || grown >= files.due {
		save, files.due = l.describeAborted, grown+snapshotEvery
	}
	if err := save(flushed); err != nil {
		return fmt.Errorf("transaction index of %s: %w", l.id, err)
	}
	return nil
}

// abortedUnsaved reports whether the next start would have to scan for aborted transactions.
func (l *Log) abortedUnsaved() bool {
	return l.maint.aborted.outdated || min(l.offsets.abortEnd.Load(), l.End()) > l.maint.aborted.offset
}

// writeAborted writes the entries below an offset to the index files.
func (l *Log) writeAborted(offset int64) error {
	for _, s := range *l.segments.Load() {
		if x := s.aborted.Load(); x != nil {
			if err := l.dir.reserve.Room(func() error { return x.Write(offset) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// describeAborted makes the entries below an offset durable and replaces txnindex-checkpoint.
func (l *Log) describeAborted(offset int64) error {
	files := &l.maint.aborted
	files.outdated = true
	if err := l.writeAborted(offset); err != nil {
		return err
	}
	c := txnindex.Checkpoint{Offset: offset, Digests: map[int64]txnindex.Digest{}}
	for _, s := range *l.segments.Load() {
		x := s.aborted.Load()
		if x == nil {
			continue
		}
		digest, err := x.Sync()
		if x.Invalid() {
			c.Offset = min(c.Offset, s.base)
			l.checkpointing.brokenIndex.Store(true)
			break
		}
		if err != nil {
			return err
		}
		if digest.Entries > 0 {
			c.Digests[s.base] = digest
		}
	}
	// Set before the write, because after an error either the old or the new file may exist.
	files.offset, l.maint.renamed = max(files.offset, c.Offset), true
	if err := l.dir.replaceFile(l.file(txnCheckpointName), c.Encode()); err != nil {
		return err
	}
	files.offset, files.outdated = c.Offset, false
	return nil
}

// cutAborted drops the transaction index entries at and above the new end of the log. The caller holds maint,
// and syncs the log's directory before the next append. Otherwise a crash could restore the old
// txnindex-checkpoint, which recovery would apply to the new records.
func (l *Log) cutAborted(end int64) error {
	if x := l.active().aborted.Load(); x != nil {
		x.Truncate(end)
	}
	files := &l.maint.aborted
	if files.offset <= end || l.describeAborted(end) == nil {
		return nil
	}
	if err := l.dir.fs.Remove(l.file(txnCheckpointName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	files.offset = 0
	return nil
}

// rebuildAborted rebuilds the invalid transaction indexes, unless a rebuild has failed within rebuildAgain. The
// caller holds maint.
func (l *Log) rebuildAborted() {
	if time.Now().Before(l.maint.aborted.rebuildAt) {
		return
	}
	scan := abortScan{log: l}
	for _, s := range *l.segments.Load() {
		x := s.aborted.Load()
		if x == nil || !x.Invalid() {
			continue
		}
		l.dir.metrics.indexRebuilds.Inc()
		l.dir.logger.Warn("transaction index is missing or corrupt; rebuilding it", "segment", s.path(txnIndexSuffix))
		l.mu.Lock() // waits for an append in progress, so that the index has all entries below end
		_, end := s.extent()
		l.mu.Unlock()
		if entries, ok := scan.segment(s, s.base, end); ok {
			x.Replace(entries, end)
			l.maint.aborted.outdated = true
		}
	}
}

// abortScan finds aborted transactions by replaying the log. A scan that starts where the previous one ended
// reuses its producer state.
type abortScan struct {
	log   *Log
	state *producers.State
	at    int64 // the offset of state
}

// segment returns the index entries for the abort markers of s in the offset range [from, to). If the scan
// fails, it logs the error, delays the next rebuild, and returns false.
func (a *abortScan) segment(s *logSegment, from, to int64) (entries []txnindex.Entry, ok bool) {
	l, err := a.log, error(nil)
	if a.state == nil || a.at != from {
		a.state, err = l.producersAt(from)
	}
	if err == nil {
		found := func(t producers.Aborted) { entries = append(entries, txnindex.Entry(t)) }
		err = s.walk(from, to, func(b *segment.Batch, w *segment.Scanner) error { return s.replay(a.state, b, w, from, found) })
	}
	a.at = to
	if err == nil {
		return entries, true
	}
	a.state = nil
	l.dir.logger.Error("cannot rebuild transaction index; read_committed fetches that need it fail",
		"segment", s.path(txnIndexSuffix), "error", err, "retry_in", rebuildAgain)
	l.maint.aborted.rebuildAt = time.Now().Add(rebuildAgain)
	l.suspectCorrupt(err)
	return nil, false
}
