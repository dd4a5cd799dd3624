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
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// This file maintains the transaction indexes of an open log; recover_aborted.go opens them.
//
// An append adds entries in memory. A checkpoint writes the entries of synced markers to the segments'
// .txnindex files. Less often, it syncs those files and stores their digests in txnindex-checkpoint. Recovery
// verifies the files against the digests, and scans the log for the remaining markers. The recovery-point file
// bounds the offsets of the abort markers (checkpointEntry.abortEnd), so even the loss of all these files is
// detected, and a log without aborts needs none of them.

// rebuildAgain is how long checkpoints wait after a failed rebuild of a transaction index before they retry.
const rebuildAgain = time.Minute

// abortedFiles is the state of a log's txnindex-checkpoint. After recovery, it changes only under Log.maint.
type abortedFiles struct {
	offset    int64     // the file covers only the abort markers below this offset
	outdated  bool      // the file may not match the segments
	due       int64     // the value of Log.mu.checkpoint.grown from which saveAborted adds new entries to the file
	rebuildAt time.Time // rebuildAborted does nothing before this time; set by a failed scan, cleared by a repair
}

// ReadCommitted is ReadRecords for a read_committed consumer. The argument below must be the last stable offset.
// ReadCommitted also returns the aborted transactions that overlap the slice, ordered by first offset.
func (l *Log) ReadCommitted(from, below int64, maxBytes int, minOne bool) (Slice, []record.AbortedTxn, error) {
	return l.withAborted(func() (Slice, error) { return l.ReadRecords(from, below, maxBytes, minOne) })
}

// ReadCommittedVerified is ReadVerified with the aborted transactions of ReadCommitted.
func (l *Log) ReadCommittedVerified(from, below int64, maxBytes int, minOne bool) (Slice, []record.AbortedTxn, error) {
	return l.withAborted(func() (Slice, error) { return l.ReadVerified(from, below, maxBytes, minOne) })
}

func (l *Log) withAborted(read func() (Slice, error)) (Slice, []record.AbortedTxn, error) {
	for {
		segments := l.segments.Load()
		s, err := read()
		if err != nil || s.Len == 0 || s.from >= l.offsets.abortEnd.Load() {
			return s, nil, err
		}
		aborted, err := l.collectAborted(*segments, s.from, s.Next)
		// The aborted transactions must come from the same segments as the slice. If the list had a
		// transaction whose marker compaction has since purged, the client would drop the producer's later
		// records too.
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

// saveAborted writes the transaction index entries below flushed to the index files. It also rewrites
// txnindex-checkpoint if force is set, or if that file is outdated or due (see abortedFiles). Even with force,
// it does nothing if the file is up to date and covers all abort markers. The caller holds maint.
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

// abortedUnsaved reports whether txnindex-checkpoint is outdated, or may not cover all of the log's abort
// markers.
func (l *Log) abortedUnsaved() bool {
	return l.maint.aborted.outdated || min(l.offsets.abortEnd.Load(), l.End()) > l.maint.aborted.offset
}

// writeAborted writes the entries below an offset to the files of the valid indexes. It does not sync them.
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

// describeAborted writes the entries below an offset, syncs the index files, and replaces txnindex-checkpoint
// with their digests. If an index is invalid, the new file covers only the segments before it.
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
	if l.provisional.Load() { // it must not cover the offsets of segments that arrive later
		c = txnindex.Checkpoint{}
	}
	// Set before the write, because after an error either the old or the new file may exist.
	files.offset, l.maint.renamed = max(files.offset, c.Offset), true
	if err := l.dir.replaceFile(l.file(txnCheckpointName), c.Encode()); err != nil {
		return err
	}
	files.offset, files.outdated = c.Offset, false
	return nil
}

// cutAborted drops the transaction index entries at and above the new end of the log. If txnindex-checkpoint
// extends past that end, cutAborted rewrites it, or removes it if the rewrite fails. The caller must sync the
// log's directory before the next append. Otherwise a crash could restore the old file, which recovery would
// apply to the new records. Except during recovery, the caller holds maint.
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

// rebuildAborted rebuilds the invalid transaction indexes from the log's batches. It does nothing before
// abortedFiles.rebuildAt. Except during recovery, the caller holds maint.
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
	at    int64 // the offset at which the previous scan ended
}

// segment returns the index entries for the abort markers of s in the offset range [from, to). If the scan
// fails, it logs the error, delays the next rebuild, and returns false.
func (a *abortScan) segment(s *logSegment, from, to int64) (entries []txnindex.Entry, ok bool) {
	l, err := a.log, error(nil)
	if a.state == nil || a.at != from {
		a.state, err = l.producersAt(from)
	}
	found := func(t producers.Aborted) { entries = append(entries, txnindex.Entry(t)) }
	if err == nil {
		err = s.replayRange(a.state, from, to, found)
	}
	if l.mayBeBelowStart(err) {
		entries = nil
		a.state, err = l.producersAt(from)
		if err == nil {
			err = s.replayTrimmed(a.state, from, to, found)
		}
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
