package storage

import (
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// recoveredAborts is what recovery knows about a log's aborted transactions before it opens their indexes.
type recoveredAborts struct {
	described  bool    // txnindex-checkpoint exists
	files      []int64 // the base offsets of the .txnindex files
	first, end int64   // the abort markers that the scan has found lie in [first, end); end is 0 if there are none
}

func (a *recoveredAborts) found(t producers.Aborted) {
	if a.end == 0 || t.Last < a.first {
		a.first = t.Last
	}
	a.end = max(a.end, t.Last+1)
}

// openAborted opens the transaction indexes of a recovered log, and completes or rebuilds them from the data.
func (r *recovery) openAborted() error {
	l := r.log
	end := min(l.offsets.abortEnd.Load(), l.End())
	if end == 0 && !r.aborts.described && len(r.aborts.files) == 0 {
		return nil
	}
	c := r.abortedCheckpoint()
	r.loadAborted(c)
	from := c.Offset
	if r.entry.abortEnd <= from { // txnindex-checkpoint covers all abort markers below the recovery point
		from = max(from, r.aborts.first)
	}
	scan := abortScan{log: l}
	for _, s := range *l.segments.Load() {
		lo, hi := max(from, s.base), min(end, s.end)
		if x := s.aborted.Load(); lo >= hi || x != nil && x.Invalid() {
			continue
		}
		entries, ok := scan.segment(s, lo, hi)
		if !ok {
			s.abortedIndex().Invalidate()
		}
		for _, e := range entries {
			s.abortedIndex().Add(e)
		}
		if len(entries) > 0 {
			_ = s.abortedIndex().Write(hi) // writing the entries frees their memory; after an error, the next checkpoint retries
		}
	}
	l.rebuildAborted()
	if l.abortedUnsaved() {
		l.dir.checkpoints.enqueue(l)
	}
	if l.maint.aborted.offset <= l.End() {
		return nil
	}
	if err := l.cutAborted(l.End()); err != nil {
		return err
	}
	return l.syncNames()
}

// abortedCheckpoint reads txnindex-checkpoint. If that is unusable, it returns one that describes nothing.
func (r *recovery) abortedCheckpoint() txnindex.Checkpoint {
	l := r.log
	if !r.aborts.described {
		return txnindex.Checkpoint{}
	}
	l.maint.aborted.offset = math.MaxInt64 // unless the file proves usable below, this makes openAborted replace it
	if !r.known {
		return txnindex.Checkpoint{} // ignore the file: the segments may come from a backup, and were all scanned
	}
	var c txnindex.Checkpoint
	p, err := vfs.ReadFile(l.dir.fs, l.file(txnCheckpointName))
	if err == nil {
		c, err = txnindex.DecodeCheckpoint(p)
	}
	if err != nil {
		l.dir.metrics.indexRebuilds.Inc()
		l.dir.logger.Warn("txnindex-checkpoint is unusable; rebuilding the transaction indexes", "log", l.id.String(), "error", err)
		return txnindex.Checkpoint{}
	}
	l.maint.aborted.offset = c.Offset
	return c
}

// loadAborted loads the transaction indexes for which c has a digest. It removes the index files that c does
// not describe or whose segments are gone. It invalidates the index of a segment that compaction has merged
// since c was written.
func (r *recovery) loadAborted(c txnindex.Checkpoint) {
	l := r.log
	segments := *l.segments.Load()
	for _, s := range segments {
		if digest, ok := c.Digests[s.base]; ok && s.abortedIndex().Load(digest) == nil {
			s.abortedIndex().Truncate(s.end)
		}
	}
	for base := range c.Digests {
		if s := segments[findSegment(segments, base)]; s.base < base && base < s.end { // compaction has since merged that segment into s
			s.abortedIndex().Invalidate()
		}
	}
	for _, base := range slices.DeleteFunc(r.aborts.files, func(base int64) bool {
		s := segments[findSegment(segments, base)]
		return s.base == base && s.aborted.Load() != nil
	}) {
		r.remove(offsetName(base, txnIndexSuffix))
	}
}
