package exchange

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// The tests of package txnrpc cover whole streams.

func TestAnAbandonedCallIsUnregistered(t *testing.T) {
	s := &stream[*txnv1.Request, *txnv1.Response]{ctx: t.Context(), waiting: map[uint64]chan<- *txnv1.Response{}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.call(ctx, &txnv1.Request{Id: 1}); !errors.Is(err, context.Canceled) || len(s.waiting) > 0 {
		t.Errorf("got %v, and %d calls are still registered", err, len(s.waiting))
	}
}

func TestQueuedItemsShareAMessage(t *testing.T) {
	queue := make(chan *txnv1.Result, 5)
	for _, size := range []int{1, 1, batchBytes, 1, 1} {
		queue <- &txnv1.Result{Message: strings.Repeat("x", size)}
	}
	var sizes []int
	drained := errors.New("drained")
	err := sendBatches(t.Context(), queue, func(batch []*txnv1.Result) error {
		if sizes = append(sizes, len(batch)); len(queue) == 0 {
			return drained
		}
		return nil
	})
	if !errors.Is(err, drained) || !slices.Equal(sizes, []int{3, 2}) {
		t.Errorf("got batches of %v and %v", sizes, err)
	}
}
