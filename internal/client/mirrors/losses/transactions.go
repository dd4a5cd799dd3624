package losses

import (
	"context"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
)

// Outcome is how a transaction has ended in one cluster's log.
type Outcome string

// The outcomes of a transaction.
const (
	Open      Outcome = "open"
	Committed Outcome = "committed"
	Aborted   Outcome = "aborted"
	// Unknown is a transaction that may have lost its marker, as in repair-log.
	Unknown Outcome = "unknown"
)

// MayBeCommitted reports whether the transaction's records must be saved.
func (o Outcome) MayBeCommitted() bool { return o == Committed || o == Unknown }

// Transaction is the part of a transaction in one partition.
type Transaction struct {
	ProducerID  int64   `json:"producerId"`
	FirstOffset int64   `json:"firstOffset"`
	Records     int64   `json:"records"` // below the cut
	Here        Outcome `json:"outcomeHere"`
	There       Outcome `json:"outcomeThere"`

	marker int64 // the offset of the local marker, or math.MaxInt64
	gap    int64 // the offset of the last placeholder after its start, or 0
	orphan bool  // the local marker is replaced, and the other cluster has lost it
}

// spans reports whether the transaction was open at the cut, or is an orphan. Another marker then replaces the local one.
func (t *Transaction) spans(cut int64) bool {
	return t.orphan || t.FirstOffset < cut && t.marker >= cut
}

// hides reports whether the truncation makes the committed records of a transaction that spans the cut unreadable.
func (t *Transaction) hides() bool { return t.Here.MayBeCommitted() && t.There != Committed }

// transactions has each producer's transactions in offset order. It omits those that are committed on one side
// of the cut, because their records count like those outside of transactions.
type transactions map[int64][]*Transaction

// of returns the transaction of a data batch, or nil.
func (all transactions) of(b record.Batch) *Transaction {
	if !b.IsTransactional() {
		return nil
	}
	list := all[b.ProducerID()]
	i, _ := slices.BinarySearchFunc(list, b.BaseOffset(), func(t *Transaction, offset int64) int {
		if t.marker < offset {
			return -1
		}
		return 1
	})
	if i == len(list) || list[i].FirstOffset > b.BaseOffset() {
		return nil
	}
	return list[i]
}

// transactions finds the local outcomes of the transactions that have records in [from, to). It reads the markers
// itself, because a read_committed fetch ends at the first open transaction.
func (p *Partition) transactions(ctx context.Context, from, to int64) (transactions, error) {
	all, open := transactions{}, map[int64]*Transaction{}
	for b, err := range p.Local.batches(ctx, from, p.End) {
		if err != nil {
			return nil, err
		}
		if b.BaseOffset() >= to && len(open) == 0 {
			break
		}
		switch t := open[b.ProducerID()]; {
		case b.Count() == 0 && b.ProducerID() < 0: // compaction leaves no placeholder after an open or aborted record
			for _, t := range open {
				t.gap = b.BaseOffset()
			}
		case b.IsControl() && t != nil:
			t.marker = b.BaseOffset()
			t.Here, err = outcomeOf(b)
			if err != nil {
				return nil, err
			}
			delete(open, t.ProducerID)
			if t.Here == Aborted && t.gap > 0 && t.gap >= p.Cut { // the marker may belong to the producer's next transaction
				all[t.ProducerID] = append(all[t.ProducerID], &Transaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, Here: Unknown, marker: t.gap})
				t.FirstOffset = t.gap + 1
			}
			if t.Here != Committed || t.spans(p.Cut) {
				all[t.ProducerID] = append(all[t.ProducerID], t)
			}
		case !b.IsControl() && b.IsTransactional() && t == nil && b.BaseOffset() < to:
			open[b.ProducerID()] = &Transaction{ProducerID: b.ProducerID(), FirstOffset: b.BaseOffset(), Here: Open, marker: math.MaxInt64}
		}
	}
	for producer, t := range open {
		switch {
		case slices.Contains(p.Committing, producer):
			t.Here = Committed
		case t.gap > 0, p.Hangs != nil && p.Hangs(t):
			t.Here = Unknown
		}
		all[producer] = append(all[producer], t)
	}
	return all, nil
}

// findOutcomesThere sets the other cluster's outcomes of the transactions that span the cut.
func (p *Partition) findOutcomesThere(ctx context.Context, spanning []*Transaction) error {
	open := map[int64]*Transaction{}
	for _, t := range spanning {
		t.There, open[t.ProducerID] = p.Undecided, t
	}
	if len(open) == 0 || p.SourceStart > p.Cut { // the other cluster has deleted all their records
		return nil
	}
	for b, err := range p.other().batches(ctx, p.Cut, p.CommitLimit) {
		if err != nil {
			return err
		}
		t := open[b.ProducerID()]
		if t == nil || !b.IsControl() {
			continue
		}
		t.There, err = outcomeOf(b)
		delete(open, t.ProducerID)
		if err != nil || len(open) == 0 {
			return err
		}
	}
	return nil
}

// outcomeOf returns Aborted for a marker that compaction has emptied, because its transaction has no records left.
func outcomeOf(marker record.Batch) (Outcome, error) {
	m, _, err := marker.Marker()
	if m.Commit {
		return Committed, err
	}
	return Aborted, err
}
