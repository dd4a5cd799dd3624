package losses

import (
	"bytes"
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

// lacking returns the offsets of the local records in [from, Cut) that the other cluster does not have unchanged.
func (p *Partition) lacking(ctx context.Context, from int64) (lacking []span, _ error) {
	next, stop := iter.Pull2(p.other().batches(ctx, from, p.Cut))
	defer stop()
	var there record.Batch
	more, decompressor := true, kgo.DefaultDecompressor()
	add := func(s span) {
		s = span{max(s.from, from), min(s.to, p.Cut)}
		switch last := len(lacking) - 1; {
		case s.from >= s.to:
		case last >= 0 && lacking[last].to == s.from:
			lacking[last].to = s.to
		default:
			lacking = append(lacking, s)
		}
	}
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
		switch {
		case !more || there.BaseOffset() != here.BaseOffset():
			add(span{here.BaseOffset(), here.LastOffset() + 1})
		case there.CRC() != here.CRC():
			if err := compareRecords(here, there, decompressor, add); err != nil {
				return nil, err
			}
		}
	}
	return lacking, nil
}

// compareRecords passes the records of here that there lacks to add. Each cluster's compaction keeps other parts of a batch.
func compareRecords(here, there record.Batch, decompressor kgo.Decompressor, add func(span)) error {
	own, err := decode(here, 0, decompressor)
	if err != nil {
		return err
	}
	others, err := decode(there, 0, decompressor)
	if err != nil {
		return fmt.Errorf("in the other cluster: %w", err)
	}
	for _, r := range own {
		for len(others) > 0 && others[0].Offset < r.Offset {
			others = others[1:]
		}
		if len(others) == 0 || !sameRecord(r, others[0]) {
			add(span{r.Offset, r.Offset + 1})
		}
	}
	return nil
}

func sameRecord(a, b *kgo.Record) bool {
	return a.Offset == b.Offset && a.Timestamp.Equal(b.Timestamp) && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
