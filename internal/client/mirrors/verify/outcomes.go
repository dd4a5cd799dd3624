package verify

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// maxDoubtful bounds the additional reads of one partition, because a formerly compacted log has gaps everywhere.
const maxDoubtful = 100

// outcomes compares the transactions that span a gap. The gap may have had their marker, as after repair-log. In a copy, the
// producer's next marker then decides them, but the source's transaction index can be older than the loss.
type outcomes struct {
	pair
	open     map[int64]int64 // the first offset, by producer
	next     int64           // the offset after the last batch
	afterGap int64           // the offset of the last batch that follows a gap
	compared int
}

// add takes the next batch that both sides have, and returns a difference or "".
func (o *outcomes) add(ctx context.Context, b record.Batch) (string, error) {
	if b.BaseOffset() > o.next {
		o.afterGap = b.BaseOffset()
	}
	o.next = b.LastOffset() + 1
	first, open := o.open[b.ProducerID()]
	if !b.IsControl() {
		if b.IsTransactional() && !open {
			o.open[b.ProducerID()] = max(b.BaseOffset(), o.from)
		}
		return "", nil
	}
	delete(o.open, b.ProducerID())
	if !open || first >= o.afterGap || o.compared == maxDoubtful {
		return "", nil
	}
	o.compared++
	there, err := readOutcome(ctx, o.source, b.ProducerID(), first)
	if err != nil {
		return "", fmt.Errorf("the source: %w", err)
	}
	here, err := readOutcome(ctx, o.copied, b.ProducerID(), first)
	if err != nil {
		return "", fmt.Errorf("the copy: %w", err)
	}
	if there == here || there == "" || here == "" {
		return "", nil
	}
	return fmt.Sprintf("the transaction of producer %d from offset %d is %s at the source, but %s here, because its marker is lost; "+
		"save its records with 'chronik-server consume' if you need them", b.ProducerID(), first, there, here), nil
}

// readOutcome returns how a read_committed consumer treats a producer's batch at an offset, or "" if it does not receive the batch.
func readOutcome(ctx context.Context, read mirrors.Reader, producer, offset int64) (string, error) {
	for range mirrors.MaxEmptyReads {
		resp, err := read(ctx, offset, true)
		switch {
		case err != nil || resp.GetLastStable() <= offset:
			return "", err
		case len(resp.GetBatches()) == 0: // the broker downloads it
		case slices.ContainsFunc(resp.GetAborted(), func(a *adminv1.ReadSourceResponse_Aborted) bool {
			return a.GetProducerId() == producer && a.GetFirstOffset() <= offset
		}):
			return "aborted", nil
		default:
			return "committed", nil
		}
	}
	return "", fmt.Errorf("no records are returned at offset %d", offset)
}
