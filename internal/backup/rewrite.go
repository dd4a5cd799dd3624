package backup

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// A rewrite replaces extents of a chain by a new upload from the leader's log. That has two purposes. It merges small
// extents, so that the catalog stays small and a restore needs few requests. And it ends the chain's references to
// objects with records that were removed from a log, so that those leave the store with the older points.

const (
	// A partition's packed extents move to a separate object at this size or age. The catalog does not know what else
	// a shared object contains, so the age also bounds how long it keeps the removed records of other partitions.
	rewriteBytes = objectBytes
	maxPackedAge = 24 * time.Hour
	// Evenly loaded partitions become due together. Their rewrites start over this many turns, normally one after each
	// point, which spreads the uploads.
	rewriteTurns = 4
	// The number of small extents at which some are merged. A lower one saves memory, and uploads records more often.
	maxMergeAt, minMergeAt = 20, 6
	// compactedSlack keeps a tiny compacted log from being uploaded again after every point.
	compactedSlack = 1 << 20
	// minErasureIntervals keeps a short retention from causing a request per partition and point.
	minErasureIntervals = 10
	// unknownTime stands for the time of a removal that may be arbitrarily old. Its rewrite is due immediately.
	unknownTime = 1
)

// rewritePolicy decides which rewrites are due.
type rewritePolicy struct {
	now          int64
	erasureDelay time.Duration
	mergeAt      int
}

func erasureDelay(s config.Backup) time.Duration {
	if s.ErasureDelay >= 0 {
		return s.ErasureDelay
	}
	return max(s.Retention, minErasureIntervals*s.Interval)
}

// elapsed reports whether a time is set, and at least d ago.
func (p rewritePolicy) elapsed(since int64, d time.Duration) bool {
	return since != 0 && p.now-since >= d.Milliseconds()
}

// rewrite describes the extents to replace.
type rewrite struct {
	kept int  // the number of extents before them
	head bool // only the first extent is replaced, instead of all after the kept ones
	pack bool // the replacement may share an object
}

// startRewrites takes one turn at starting the rewrites that are due, and reports whether any started ones are unfinished.
func (c *catalog) startRewrites(policy rewritePolicy) (unfinished bool) {
	newlyDue := 0
	for _, e := range c.logs {
		e.trimming = false
		r, due := e.dueRewrite(policy)
		switch {
		case !due:
			e.turnsLeft = 0
		case e.turnsLeft == 0:
			e.turnsLeft = newlyDue%rewriteTurns + 1
			newlyDue++
			fallthrough
		default:
			e.turnsLeft--
			if e.turnsLeft == 0 {
				e.start(r)
			}
		}
		unfinished = unfinished || e.rewriting() || e.trimming
	}
	return unfinished
}

// dueRewrite returns the most urgent rewrite of the chain, if any is due.
func (e *entry) dueRewrite(policy rewritePolicy) (r rewrite, due bool) {
	chain := &e.Chain
	if e.Next != nil {
		return r, false
	}
	outgrown := e.compactedBytes > 0 && point.Size(chain.Extents) >= 2*e.compactedBytes+compactedSlack
	if outgrown || policy.elapsed(chain.CompactedAt, policy.erasureDelay) {
		return rewrite{}, true
	}
	if policy.elapsed(chain.TrimmedAt, policy.erasureDelay) {
		// A replica that has compacted less could add a value to the head, whose tombstone the other extents lack.
		return rewrite{head: e.cleanPoint == 0 && chain.Cleaned == 0 && chain.Purged == 0}, true
	}
	if first := slices.IndexFunc(chain.Extents, isPacked); first >= 0 {
		run := chain.Extents[first:]
		if point.Size(run) >= rewriteBytes || policy.elapsed(run[0].PackedAt, min(maxPackedAge, policy.erasureDelay)) {
			return rewrite{kept: first}, true
		}
	}
	small := smallTail(chain.Extents)
	if len(small) < policy.mergeAt {
		return r, false
	}
	merged := bestMerge(small, policy.mergeAt)
	// Records that have left the shared objects stay out, or the age limit would move them again.
	pack := !slices.ContainsFunc(merged, func(e point.Extent) bool { return !isPacked(e) })
	return rewrite{kept: len(chain.Extents) - len(merged), pack: pack}, true
}

func isPacked(e point.Extent) bool { return e.PackedAt != 0 }

// smallTail returns as many of the last extents as fit into one object.
func smallTail(extents []point.Extent) []point.Extent {
	var size int64
	for i, e := range slices.Backward(extents) {
		size += e.Size
		if size > objectBytes {
			return extents[i+1:]
		}
	}
	return extents
}

// bestMerge returns the last extents whose merge leaves fewer than limit, and enlarges the largest of them by the
// greatest factor. Extents thus form size tiers, and the uploads of a record grow only with the logarithm of their number.
func bestMerge(extents []point.Extent, limit int) (merged []point.Extent) {
	var total, largest int64
	var best float64
	for i, e := range slices.Backward(extents) {
		total, largest = total+e.Size, max(largest, e.Size)
		if growth := float64(total) / float64(largest); growth > best && i+1 < limit {
			best, merged = growth, extents[i:]
		}
	}
	return merged
}

func (e *entry) start(r rewrite) {
	e.trimming, e.packNext = r.head, r.pack
	if r.head {
		return
	}
	e.Next = &point.Chain{}
	if r.kept > 0 {
		last := e.Chain.Extents[r.kept-1]
		*e.Next = e.Chain
		e.Next.Extents = slices.Clone(e.Chain.Extents[:r.kept])
		e.Next.Start, e.Next.End, e.Next.LastEpoch = min(e.Chain.Start, last.End), last.End, last.LastEpoch
	}
}

// assignRewrite returns the task that continues the entry's rewrite, if it has one.
func (e *entry) assignRewrite(p partition) (a assignment, ok bool) {
	switch {
	case e.rewriting():
		a = assign(p, e, e.Next, p.Tier().End)
		a.task.Pack = e.packNext
	case e.trimming && e.Next == nil && len(e.Chain.Extents) > 0:
		a = assign(p, e, &point.Chain{}, max(e.Floor(), p.Tier().End))
		a.task.Until = e.Chain.Extents[0].End
	default:
		return a, false
	}
	a.task.Rewrite = true
	return a, true
}

// replaceHead applies the result of a task that rewrites the first extent. An unfinished result is dropped, because
// the index cannot record where the rewrite ends.
func (c *catalog) replaceHead(e *entry, r *backupv1.Result) {
	head, reached := e.Chain.Extents[0], point.PositionOf(r.GetPosition())
	if reached.End < head.End || reached.End == head.End && reached.LastEpoch != head.LastEpoch {
		return
	}
	c.extend(e, &point.Chain{}, r)
	if reached.End > head.End { // a leader of version 0.4.0 has started to rewrite the whole log
		return
	}
	e.Next.Extents = append(e.Next.Extents, e.Chain.Extents[1:]...)
	e.Next.Position, e.Next.CompactedAt, e.Next.Tracked = e.Chain.Position, e.Chain.CompactedAt, e.Chain.Tracked
	e.Next.Start = reached.Start
}
