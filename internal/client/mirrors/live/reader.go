package live

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Committed returns a Scan of the offsets [from, to), which must end at or below the last stable offset. It then
// follows the log to its end, because compaction can replace any unread record with a newer one. It stops earlier only
// if the log grows as fast as it is read.
func Committed(read mirrors.Reader, from, to int64) Scan {
	return func(ctx context.Context, visit func(*kgo.Record)) error {
		decompressor := kgo.DefaultDecompressor()
		lastLag := int64(math.MaxInt64)
		for offset, end, empty := from, to, 0; offset < end; {
			resp, err := read(ctx, offset, true)
			if err != nil {
				return err
			}
			opts := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
			fetched, next := kgo.ProcessFetchPartition(opts, fetchResponse(resp), decompressor, nil)
			if fetched.Err != nil {
				return fmt.Errorf("at offset %d: %w", offset, fetched.Err)
			}
			for _, r := range fetched.Records {
				visit(r)
			}
			empty++
			if next > offset {
				offset, empty = next, 0
			} else if empty > mirrors.MaxEmptyReads {
				return fmt.Errorf("no records are returned at offset %d", offset)
			}
			if lag := resp.GetLastStable() - offset; offset >= end && lag < lastLag {
				end, lastLag = resp.GetLastStable(), lag
			}
		}
		return nil
	}
}

func fetchResponse(resp *adminv1.ReadSourceResponse) *kmsg.FetchResponseTopicPartition {
	p := &kmsg.FetchResponseTopicPartition{RecordBatches: resp.GetBatches()}
	for _, a := range resp.GetAborted() {
		p.AbortedTransactions = append(p.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.GetProducerId(), FirstOffset: a.GetFirstOffset()})
	}
	return p
}
