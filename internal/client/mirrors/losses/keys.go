package losses

import (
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

// ReadKeys compares a compacted log with the other cluster's, and passes the removed values to save in offset order.
// It omits the keys that have a record after the cut, and the effects that Read has found.
func (p *Partition) ReadKeys(ctx context.Context, read *Records, save func(*kgo.Record) error) (*Keys, error) {
	keys := &Keys{}
	from := max(p.Start, p.SourceStart)
	if from >= p.Cut {
		return keys, nil
	}
	there, err := p.scanOther(ctx, from)
	if err != nil {
		return nil, fmt.Errorf("in the other cluster: %w", err)
	}
	here, err := p.scanCommitted(ctx, from, read)
	if err != nil {
		return nil, err
	}
	var removed []int64
	err = live.Compare(ctx, here, there, p.Cut, live.MaxKeys, func(here, there live.Version) {
		if here.Exists() && here.Offset >= there.Offset {
			removed = append(removed, here.Offset)
		} else {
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
func (p *Partition) scanOther(ctx context.Context, from int64) (live.Scan, error) {
	there, err := p.ReadOther(ctx, from, true)
	if err != nil {
		return nil, err
	}
	other := &Partition{Local: p.other(), Discard: mirrors.Discard{End: there.GetHighWatermark()}}
	scan, err := other.scanCommitted(ctx, from, &Records{})
	stable := there.GetLastStable()
	if err != nil || stable < p.Cut { // an open transaction also stops compaction
		return scan, err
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
func (p *Partition) scanCommitted(ctx context.Context, from int64, read *Records) (live.Scan, error) {
	all, err := p.transactions(ctx, from, p.End)
	if err != nil {
		return nil, err
	}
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
	}, nil
}
