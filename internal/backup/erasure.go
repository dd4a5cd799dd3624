package backup

import (
	"cmp"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
)

// Each point checks whether the chains have records that their logs no longer have. The time of the previous check starts
// the erasure delay, after which a rewrite drops those records (rewrite.go).

// lastCheck returns a time at which an entry's chains had no removed records besides those that they record.
func (c *catalog) lastCheck(e *entry) int64 {
	if e.Stale {
		return cmp.Or(c.state.Complete.Time, c.started)
	}
	// Points can be partial for longer than the delay. Counting from a complete one would make every removal due immediately.
	return cmp.Or(c.state.Latest.Time, c.started)
}

// recordRemovals starts the erasure delay of the chains that have records that the log no longer has. since is the
// earliest time at which they can have been removed. It includes an unfinished rewrite, which may have copied them before.
func (e *entry) recordRemovals(since int64) {
	e.checkChain(&e.Chain, since)
	if e.Next != nil {
		e.checkChain(e.Next, since)
	}
}

func (e *entry) checkChain(chain *point.Chain, since int64) {
	if !chain.Tracked {
		since = unknownTime
	}
	chain.Tracked = !e.oldLeader
	if len(chain.Extents) == 0 {
		chain.CompactedAt, chain.TrimmedAt = 0, 0
		return
	}
	if !chain.Tracked {
		return
	}
	if chain.CompactedAt == 0 && e.cleanPoint > chain.Cleaned {
		chain.CompactedAt = since
	}
	if chain.TrimmedAt == 0 && chain.Extents[0].Start < e.Floor() {
		chain.TrimmedAt = since
	}
}

// erasedUntil returns a time such that the chains refer to no record that was removed before it, or 0 if none is known.
// Only a point detects removals, so checked is the time of the newest complete one.
func (c *catalog) erasedUntil(checked int64) int64 {
	until := checked
	for _, e := range c.logs {
		if !e.Chain.Tracked && len(e.Chain.Extents) > 0 {
			return 0
		}
		var packedAt int64
		if i := slices.IndexFunc(e.Chain.Extents, isPacked); i >= 0 {
			packedAt = e.Chain.Extents[i].PackedAt
		}
		for _, since := range [...]int64{e.Chain.CompactedAt, e.Chain.TrimmedAt, packedAt} {
			if since != 0 {
				until = min(until, since)
			}
		}
	}
	if until == unknownTime {
		return 0
	}
	return until
}
