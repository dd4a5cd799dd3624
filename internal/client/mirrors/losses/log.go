package losses

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
)

// Log returns a partition's stored batches from an offset on, including those of open transactions. The last
// batch may be incomplete.
type Log func(ctx context.Context, offset int64) ([]byte, error)

// batches yields the batches that overlap the offsets [from, to). An error ends the sequence.
func (l Log) batches(ctx context.Context, from, to int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		var buffered []byte
		for next, reads := from, 0; next < to; {
			b, rest, err := record.Next(buffered)
			switch {
			case errors.Is(err, io.EOF) || errors.Is(err, record.ErrIncomplete):
				reads++
				buffered, err = l(ctx, next)
				if err == nil && reads > mirrors.MaxEmptyReads {
					err = errors.New("the broker returns no records")
				}
			case err != nil:
			case b.LastOffset() < next:
				buffered = rest
			case b.BaseOffset() >= to || !yield(b, nil):
				return
			default:
				buffered, next, reads = rest, b.LastOffset()+1, 0
			}
			if err != nil {
				yield(nil, fmt.Errorf("at offset %d: %w", next, err))
				return
			}
		}
	}
}

// batchAt returns the batch that has an offset, or nil if compaction has removed it.
func (l Log) batchAt(ctx context.Context, offset int64) (record.Batch, error) {
	for b, err := range l.batches(ctx, offset, offset+1) {
		return b, err
	}
	return nil, nil
}

// records calls visit for the data records in [from, to), each with its batch.
func (l Log) records(ctx context.Context, from, to int64, visit func(record.Batch, *kgo.Record) error) error {
	decompressor := kgo.DefaultDecompressor()
	for b, err := range l.batches(ctx, from, to) {
		if err != nil {
			return err
		}
		records, err := decode(b, from, decompressor)
		if err != nil {
			return err
		}
		for _, r := range records {
			if r.Offset >= to {
				return nil
			}
			if err := visit(b, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// decode returns the data records of a batch from an offset on.
func decode(b record.Batch, from int64, decompressor kgo.Decompressor) ([]*kgo.Record, error) {
	response := &kmsg.FetchResponseTopicPartition{RecordBatches: b}
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from}, response, decompressor, nil)
	if fetched.Err != nil {
		return nil, fmt.Errorf("at offset %d: %w", b.BaseOffset(), fetched.Err)
	}
	return fetched.Records, messages.CorrectTimestamps(b, fetched.Records)
}
