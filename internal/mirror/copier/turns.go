package copier

import (
	"cmp"
	"math"
	"slices"
)

// turns orders the partitions of a worker's fetches. The source fills a response in that order, so under a rate limit a
// partition can wait for a batch of all others. Half of the bytes therefore go to the smallest backlogs, so that one topic
// does not raise the lag of the others. The other half goes to all partitions in turn.
type turns struct {
	credit int // the bytes that the smallest backlogs may still get
}

func (t *turns) order(partitions []*partition) []*partition {
	if t.credit <= 0 {
		return partitions
	}
	return slices.SortedStableFunc(slices.Values(partitions), func(a, b *partition) int { return cmp.Compare(a.backlog.bytes, b.backlog.bytes) })
}

// charge accounts for a response. Small backlogs that it has finished lose their credit, because new records would otherwise
// fill a round trip each.
func (t *turns) charge(asked []*partition, resp *fetchResponse) {
	unfinished := func(p *partition) bool {
		r := resp.partitions[p.atSource()]
		return r != nil && len(r.RecordBatches) > 0 && p.backlog.bytes > 0
	}
	switch {
	case t.credit <= 0:
		t.credit = resp.bytes
	case slices.ContainsFunc(asked, unfinished):
		t.credit -= resp.bytes
	default:
		t.credit = 0
	}
}

// backlog estimates what a copy lacks.
type backlog struct {
	bytes     float64
	perOffset float64 // in the last response with records
}

// update takes the bytes and the offsets that a response has added, and the offsets that remain.
func (b *backlog) update(bytes int, added, remaining int64, firstCopy bool) {
	if added > 0 {
		b.perOffset = float64(bytes) / float64(added)
	}
	b.bytes = b.perOffset * float64(max(remaining, 0))
	if b.perOffset == 0 && remaining > 0 && firstCopy {
		b.bytes = math.Inf(1)
	}
}
