package losses

import (
	"context"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
)

// span is the offsets [from, to).
type span struct{ from, to int64 }

// ReadRemoved counts the committed records among the Replaced offsets that the other cluster has lost, as after
// 'repair-log', and passes them to save in offset order. It omits the records of Read and ReadDeleted.
func (p *Partition) ReadRemoved(ctx context.Context, read *Records, save func(*kgo.Record) error) (count int64, _ error) {
	lacking, err := p.lacking(ctx, max(p.Cut-p.Replaced, p.Start, p.SourceStart))
	if err != nil || len(lacking) == 0 {
		return 0, err
	}
	err = p.committedBelowCut(ctx, lacking[0].from, lacking[len(lacking)-1].to, read, func(r *kgo.Record) error {
		for lacking[0].to <= r.Offset {
			lacking = lacking[1:]
		}
		if r.Offset < lacking[0].from {
			return nil
		}
		count++
		return save(r)
	})
	return count, err
}

// lacking returns the offsets of the local batches in [from, Cut) that the other cluster does not have unchanged.
func (p *Partition) lacking(ctx context.Context, from int64) (lacking []span, _ error) {
	next, stop := iter.Pull2(p.other().batches(ctx, from, p.Cut))
	defer stop()
	var there record.Batch
	more := true
	for here, err := range p.Local.batches(ctx, from, p.Cut) {
		if err != nil {
			return nil, err
		}
		for more && (there == nil || there.BaseOffset() < here.BaseOffset()) {
			there, err, more = next()
			if err != nil {
				return nil, fmt.Errorf("in the other cluster: %w", err)
			}
		}
		s := span{max(from, here.BaseOffset()), min(p.Cut, here.LastOffset()+1)}
		switch last := len(lacking) - 1; {
		case more && there.BaseOffset() == here.BaseOffset() && there.CRC() == here.CRC():
		case last >= 0 && lacking[last].to == s.from:
			lacking[last].to = s.to
		default:
			lacking = append(lacking, s)
		}
	}
	return lacking, nil
}
