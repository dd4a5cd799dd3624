package messages

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

// checkOffsets rejects a response whose batches overlap, or end beyond the log. No checksum covers the base offset of a batch,
// and a corrupt one would make the reader skip records silently.
func (r *Reader) checkOffsets(ctx context.Context, partition int32, at int64, resp *kmsg.FetchResponseTopicPartition) error {
	end := int64(-1)
	for batches := resp.RecordBatches; ; {
		b, rest, err := record.Next(batches)
		if err != nil { // the end, an incomplete batch or an older message format
			break
		}
		if b.BaseOffset() < end {
			return fmt.Errorf("a batch starts at offset %d, although the one before it ends at %d: %w", b.BaseOffset(), end-1, kerr.CorruptMessage)
		}
		batches, end = rest, b.LastOffset()+1
	}
	if end <= resp.HighWatermark || end < 0 || resp.HighWatermark < 0 {
		return nil
	}
	later, err := r.request(ctx, partition, at, false) // a broker may read the high watermark before the records
	if err == nil && later.ErrorCode == 0 && end > later.HighWatermark {
		err = fmt.Errorf("a batch ends at offset %d, although the log ends at %d: %w", end-1, later.HighWatermark, kerr.CorruptMessage)
	}
	return err
}
