// Package losses finds the records that a partition loses or regains when it becomes a copy of another cluster's
// again, in a failback or when a cutover is undone.
//
// The offsets at and above the cut do not tell all of it. A transaction that was open at the cut gets the other
// cluster's marker, which can hide or reveal its records below the cut. The copy also follows the other cluster's
// log start offset, a compacted log is replaced completely, and a tiered log from the start of an object on.
package losses

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
)

// Partition is a local partition that is about to be truncated.
type Partition struct {
	mirrors.Discard
	Local     Log
	ReadOther mirrors.Reader
	// TransactionStart is at or below the first offset of every transaction that was open at the cut.
	TransactionStart int64
	// CommitLimit is the offset below which the other cluster may have the markers of those transactions. Undecided is the
	// outcome of a transaction without such a marker.
	CommitLimit int64
	Undecided   Outcome
	// Committing has the producers whose transaction the local coordinator has committed, although this log lacks the marker.
	Committing []int64
	// Hangs reports whether the local coordinators do not know an open transaction. It may be nil.
	Hangs func(*Transaction) bool
}

// Records is the effect of a truncation on what a read_committed consumer receives.
type Records struct {
	// Lost counts the committed records that are discarded, or whose transaction the other cluster has not committed.
	Lost int64 `json:"lost"`
	// Tombstones counts those among the lost records. In a compacted topic, their keys return.
	Tombstones int64 `json:"lostTombstones"`
	// Unknown counts those among the lost records whose transaction may have lost its marker.
	Unknown int64 `json:"lostWithUnknownOutcome"`
	// Revived counts the records below the cut whose transaction only the other cluster has committed.
	Revived int64 `json:"revived"`
	// Uncommitted counts the discarded records of open transactions.
	Uncommitted int64 `json:"uncommitted"`
	// Transactions were open at the cut or lose their markers, and have different outcomes in the two clusters.
	Transactions []*Transaction `json:"transactions"`

	all transactions
}

// other returns the other cluster's log.
func (p *Partition) other() Log {
	return func(ctx context.Context, offset int64) ([]byte, error) {
		resp, err := p.ReadOther(ctx, offset, false)
		return resp.GetBatches(), err
	}
}

// LastShared returns the batch of each log that has the last offset below the cut. Either is nil if it was deleted.
func (p *Partition) LastShared(ctx context.Context) (here, there record.Batch, err error) {
	if p.Cut <= max(p.Start, p.SourceStart) {
		return nil, nil, nil
	}
	here, err = p.Local.batchAt(ctx, p.Cut-1)
	if here == nil {
		return nil, nil, err
	}
	there, err = p.other().batchAt(ctx, p.Cut-1)
	if err != nil {
		return nil, nil, fmt.Errorf("in the other cluster: %w", err)
	}
	return here, there, nil
}

// Read counts the affected records, and passes the lost ones to save in offset order.
func (p *Partition) Read(ctx context.Context, save func(*kgo.Record) error) (*Records, error) {
	all, err := p.transactions(ctx, max(p.Start, min(p.TransactionStart, p.Cut)), p.End)
	if err != nil {
		return nil, err
	}
	var spanning []*Transaction
	for _, list := range all {
		for _, t := range list {
			if t.spans(p.Cut) {
				spanning = append(spanning, t)
			}
		}
	}
	if err := p.findOutcomesThere(ctx, spanning); err != nil {
		return nil, fmt.Errorf("in the other cluster: %w", err)
	}
	orphans, err := p.orphans(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range orphans {
		all.put(t)
	}
	result, from := &Records{Transactions: []*Transaction{}, all: all}, p.Cut
	for _, t := range slices.Concat(spanning, orphans) {
		if t.Here != t.There {
			result.Transactions, from = append(result.Transactions, t), min(from, t.FirstOffset)
		}
	}
	slices.SortFunc(result.Transactions, func(a, b *Transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	err = p.Local.records(ctx, max(from, p.Start), p.End, func(b record.Batch, r *kgo.Record) error {
		t := all.of(b)
		if !p.count(result, t, r.Offset) {
			return nil
		}
		result.Lost++
		if t != nil && t.Here == Unknown {
			result.Unknown++
		}
		if r.Value == nil {
			result.Tombstones++
		}
		return save(r)
	})
	return result, err
}

// count reports whether the record at an offset is lost, and otherwise adds it to the count that applies. t may
// be nil.
func (p *Partition) count(result *Records, t *Transaction, offset int64) (lost bool) {
	switch {
	case offset >= p.Cut:
		if t != nil && t.Here == Open {
			result.Uncommitted++
		}
		return t == nil || t.Here.MayBeCommitted()
	case t == nil || !t.spans(p.Cut):
		return false
	}
	t.Records++
	if t.Here != Committed && t.There == Committed && offset >= p.SourceStart {
		result.Revived++
	}
	return t.hides()
}

// ReadDeleted passes to save the committed records below the cut that the other cluster has deleted. It omits
// those that are among the lost records of Read.
func (p *Partition) ReadDeleted(ctx context.Context, read *Records, save func(*kgo.Record) error) error {
	if p.Deleted == 0 {
		return nil
	}
	return p.committedBelowCut(ctx, p.Start, p.Start+p.Deleted, read, save)
}

// committedBelowCut passes to save the committed records in [from, to) that are not among the lost records of Read.
func (p *Partition) committedBelowCut(ctx context.Context, from, to int64, read *Records, save func(*kgo.Record) error) error {
	all, err := p.transactions(ctx, from, to)
	if err != nil {
		return err
	}
	return p.Local.records(ctx, from, to, func(b record.Batch, r *kgo.Record) error {
		t, spanning := all.of(b), read.all.of(b)
		if t != nil && !t.Here.MayBeCommitted() || spanning != nil && spanning.hides() {
			return nil
		}
		return save(r)
	})
}
