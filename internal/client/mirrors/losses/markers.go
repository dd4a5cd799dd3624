package losses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/record"
)

// This file finds the orphans: transactions whose marker is below the cut, and is replaced although the other cluster
// has lost it. In the copy, the producer's next marker decides them. The other cluster's own consumers may not notice
// that, because its transaction index is older than the loss.

// orphans returns the orphans in the order of their local markers, with both outcomes.
func (p *Partition) orphans(ctx context.Context) ([]*Transaction, error) {
	start := max(p.Start, p.SourceStart)
	from := max(start, p.Cut-p.Replaced)
	if p.Recopied {
		from = start
	}
	missing, err := p.missingMarkers(ctx, from, from > start)
	if errors.Is(err, kerr.ResourceNotFound) { // a broker of release 0.4.0; the comparison of the records reports it
		return nil, nil
	}
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	var orphans []*Transaction
	firsts := map[int64]int64{} // of the open transactions, by producer
	for b, err := range p.Local.batches(ctx, start, p.Cut) {
		if err != nil {
			return nil, err
		}
		first, open := firsts[b.ProducerID()]
		if !b.IsControl() {
			if b.IsTransactional() && !open {
				firsts[b.ProducerID()] = b.BaseOffset()
			}
			continue
		}
		delete(firsts, b.ProducerID())
		hasRecordsThere, isMissing := missing[b.BaseOffset()]
		if !isMissing || !open || !hasRecordsThere && first >= from {
			continue
		}
		here, err := outcomeOf(b)
		if err != nil {
			return nil, err
		}
		orphans = append(orphans, &Transaction{
			ProducerID: b.ProducerID(), FirstOffset: first, Here: here, There: Open, marker: b.BaseOffset(), orphan: true,
		})
	}
	if err := p.findNextMarkers(ctx, orphans); err != nil {
		return nil, fmt.Errorf("in the other cluster: %w", err)
	}
	return orphans, nil
}

// missingMarkers returns the offsets of the local markers in [from, Cut) that the other cluster lacks, and for each
// whether that cluster has undecided records of the producer there. Compaction removes markers without such records, so
// those are returned only if the log keeps records below from.
func (p *Partition) missingMarkers(ctx context.Context, from int64, keepsRecords bool) (map[int64]bool, error) {
	next, stop := iter.Pull2(p.other().batches(ctx, from, p.Cut))
	defer stop()
	missing, undecided := map[int64]bool{}, map[int64]bool{}
	var there record.Batch
	more := true
	for here, err := range p.Local.batches(ctx, from, p.Cut) {
		if err != nil {
			return nil, err
		}
		if !here.IsControl() {
			continue
		}
		for more && (there == nil || there.BaseOffset() < here.BaseOffset()) {
			switch {
			case there == nil:
			case there.IsControl():
				delete(undecided, there.ProducerID())
			case there.IsTransactional() && there.Count() > 0:
				undecided[there.ProducerID()] = true
			}
			there, err, more = next()
			if err != nil {
				return nil, fmt.Errorf("in the other cluster: %w", err)
			}
		}
		present := more && there.BaseOffset() == here.BaseOffset() && there.IsControl()
		if !present && (keepsRecords || undecided[here.ProducerID()]) {
			missing[here.BaseOffset()] = undecided[here.ProducerID()]
		}
	}
	return missing, nil
}

// findNextMarkers sets the outcome of each orphan whose producer has a later marker in the other cluster.
func (p *Partition) findNextMarkers(ctx context.Context, orphans []*Transaction) error {
	if len(orphans) == 0 {
		return nil
	}
	from, open := orphans[0].marker, slices.Clone(orphans)
	there, err := p.ReadOther(ctx, from, false)
	if err != nil {
		return err
	}
	for b, err := range p.other().batches(ctx, from, there.GetHighWatermark()) {
		if err != nil {
			return err
		}
		if !b.IsControl() {
			continue
		}
		outcome, err := outcomeOf(b)
		for _, t := range open {
			if t.ProducerID == b.ProducerID() && t.marker < b.BaseOffset() {
				t.There = outcome
			}
		}
		open = slices.DeleteFunc(open, func(t *Transaction) bool { return t.There != Open })
		if err != nil || len(open) == 0 {
			return err
		}
	}
	return nil
}

// put adds a transaction, or replaces the one with its marker.
func (all transactions) put(t *Transaction) {
	list := all[t.ProducerID]
	i, found := slices.BinarySearchFunc(list, t.marker, func(t *Transaction, marker int64) int { return cmp.Compare(t.marker, marker) })
	if found {
		list[i] = t
		return
	}
	all[t.ProducerID] = slices.Insert(list, i, t)
}
