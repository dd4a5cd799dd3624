package losses

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/live"
	"github.com/chronik-stream/chronik/internal/record"
)

// Keys is the effect below the cut when a compacted log is replaced with the other cluster's. A purged tombstone
// leaves no trace, so a deleted key cannot be told from a lost record.
type Keys struct {
	// Removed counts the keys whose latest value the other cluster has deleted or lost.
	Removed int64 `json:"removed"`
	// Revived counts the values of the other cluster that this one has deleted or lost.
	Revived int64 `json:"revived"`
}

// Concurrent reports whether a partition may be read in TryEach. A comparison holds about one key for each local offset, and all
// readers together must stay within live.MaxKeys.
func Concurrent(d mirrors.Discard) bool {
	return !d.Recopied || d.End-d.Start <= live.MaxKeys/maxReaders
}

// ReadKeys compares a compacted log with the other cluster's, and passes the removed values to save in offset order.
// It omits the keys that have a record after the cut, and the effects that Read has found. It adds to read the other
// cluster's transactions across the cut of which compaction has left nothing here.
func (p *Partition) ReadKeys(ctx context.Context, read *Records, save func(*kgo.Record) error) (*Keys, error) {
	keys := &Keys{}
	from := max(p.Start, p.SourceStart)
	if from >= p.Cut {
		return keys, nil
	}
	revived := map[int64]bool{}
	there, err := p.scanOther(ctx, from, read, revived)
	if err != nil {
		return nil, fmt.Errorf("in the other cluster: %w", err)
	}
	all, err := p.transactions(ctx, from, p.End)
	if err != nil {
		return nil, err
	}
	here := p.scanCommitted(from, all, read)
	var removed []int64
	err = live.Compare(ctx, here, there, p.Cut, live.MaxKeys, func(here, there live.Version) {
		if here.Exists() && here.Offset >= there.Offset {
			removed = append(removed, here.Offset)
		} else if !revived[there.Offset] {
			keys.Revived++
		}
	})
	if err != nil || len(removed) == 0 {
		return keys, err
	}
	slices.Sort(removed)
	keys.Removed = int64(len(removed))
	return keys, p.Local.records(ctx, removed[0], removed[len(removed)-1]+1, func(_ record.Batch, r *kgo.Record) error {
		if _, found := slices.BinarySearch(removed, r.Offset); !found {
			return nil
		}
		return save(r)
	})
}

// scanOther returns a scan of what a copy of the other cluster's log contains. The markers decide that. A read_committed
// fetch ends at the first open transaction, and may still apply a marker that the log has lost.
// The scan adds to revived the offsets of the transactions that were committed there after the cut, and aborted here.
func (p *Partition) scanOther(ctx context.Context, from int64, read *Records, revived map[int64]bool) (live.Scan, error) {
	there, err := p.ReadOther(ctx, from, true)
	if err != nil {
		return nil, err
	}
	other := &Partition{Local: p.other(), Discard: mirrors.Discard{Cut: p.Cut, End: there.GetHighWatermark()}}
	all, err := other.transactions(ctx, from, other.End)
	if err != nil {
		return nil, err
	}
	aborted := read.addSpanning(all, p.Cut)
	scan := func(ctx context.Context, visit func(*kgo.Record)) error {
		return other.Local.records(ctx, from, other.End, func(b record.Batch, r *kgo.Record) error {
			t := all.of(b)
			if t != nil && t.Here != Committed {
				return nil
			}
			if aborted[t] && r.Offset < p.Cut {
				revived[r.Offset] = true
				if r.Value == nil {
					r.Value = []byte{} // the comparison keeps no offset for a tombstone
				}
			}
			visit(r)
			return nil
		})
	}
	stable := there.GetLastStable()
	if stable < p.Cut { // an open transaction also stops compaction
		return scan, nil
	}
	// That cluster keeps writing and compacting. The first read repeats a record, because one at the end of the log waits.
	follow := live.Committed(p.ReadOther, stable-1, stable)
	return func(ctx context.Context, visit func(*kgo.Record)) error {
		if err := scan(ctx, visit); err != nil {
			return err
		}
		return follow(ctx, func(r *kgo.Record) {
			if r.Offset >= p.Cut {
				visit(r)
			}
		})
	}, nil
}

// scanCommitted returns a scan of the local log. Below the cut, a transaction that spans it has the other cluster's
// outcome, because Read reports that difference.
func (p *Partition) scanCommitted(from int64, all transactions, read *Records) live.Scan {
	committed := func(b record.Batch) bool {
		if t := read.all.of(b); t != nil && t.spans(p.Cut) && b.BaseOffset() < p.Cut {
			return t.There == Committed
		}
		t := all.of(b)
		return t == nil || t.Here == Committed
	}
	return func(ctx context.Context, visit func(*kgo.Record)) error {
		return p.Local.records(ctx, from, p.End, func(b record.Batch, r *kgo.Record) error {
			if committed(b) {
				visit(r)
			}
			return nil
		})
	}
}

// addSpanning adds the other cluster's open and committed transactions that span the cut, unless they are already listed.
// It returns those that are aborted here, so compaction may have removed their records.
func (r *Records) addSpanning(there transactions, cut int64) map[*Transaction]bool {
	aborted := map[*Transaction]bool{}
	spans := func(t *Transaction) bool { return t.spans(cut) }
	for producer, list := range there {
		i := slices.IndexFunc(list, spans)
		if i < 0 || list[i].Here == Aborted {
			continue
		}
		t, listed := list[i], slices.IndexFunc(r.all[producer], spans)
		if listed < 0 {
			r.Transactions = append(r.Transactions, &Transaction{ProducerID: producer, FirstOffset: t.FirstOffset, Here: Aborted, There: t.Here})
		}
		aborted[t] = listed < 0 || r.all[producer][listed].Here == Aborted
	}
	slices.SortFunc(r.Transactions, func(a, b *Transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return aborted
}
