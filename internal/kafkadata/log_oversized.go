package kafkadata

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// checkOversized reports the first batch that Kafka can compact, but Chronik cannot. It decompresses the whole log, so it runs
// only with the depth Full. It does not block, because all records stay readable.
func (r *logReader) checkOversized(ctx context.Context, name string, f *Findings) error {
	if !r.verify || !r.compacting {
		return nil
	}
	for _, s := range r.segments {
		offset, found, err := r.findOversized(ctx, s)
		if err != nil && (ctx.Err() != nil || !r.outdated(s, err) && !segment.IsCorrupt(err)) { // a running Kafka can replace a verified segment
			return err
		}
		if found {
			*f = append(*f, Finding{
				Outcome: Changed, Subject: name,
				Detail: fmt.Sprintf("the batch at offset %d expands to more than %d MiB, so compaction keeps its records, even deleted ones, "+
					"and all later tombstones", offset, record.MaxDecompressed>>20),
				Remedy: "write its keys again in smaller batches, and let Kafka compact the log",
			})
			return nil
		}
	}
	return nil
}

func (r *logReader) findOversized(ctx context.Context, s *segmentPlan) (offset int64, found bool, _ error) {
	file, err := r.fs.Open(r.path(s, logSuffix))
	if err != nil {
		return 0, false, err
	}
	defer file.Close()
	w := segment.NewScanner(file, 0, s.size, segment.Headers)
	defer w.Close()
	for w.Remaining() > 0 && ctx.Err() == nil {
		b, err := w.Next()
		if err != nil {
			return 0, false, err
		}
		if b.Header.Codec() == record.None || b.Header.LastOffset() < r.Start {
			continue
		}
		whole, err := w.Whole(&b)
		if err != nil {
			return 0, false, err
		}
		_, err = whole.Open(record.MaxDecompressed)
		if errors.Is(err, record.ErrLimit) {
			return whole.BaseOffset(), true, nil
		}
	}
	return 0, false, ctx.Err()
}
