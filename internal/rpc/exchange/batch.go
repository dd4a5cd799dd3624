package exchange

import (
	"context"

	"google.golang.org/protobuf/proto"
)

const (
	// queueLength bounds the requests or responses that wait to be sent on a stream.
	queueLength = 1024
	// batchBytes is the size at which a message is considered full.
	batchBytes = 256 << 10
)

// sendBatches passes the queue's items to send until that fails or ctx ends. It never waits to fill a batch.
func sendBatches[T proto.Message](ctx context.Context, queue <-chan T, send func([]T) error) error {
	for {
		var batch []T
		select {
		case first := <-queue:
			batch = append(batch, first)
		case <-ctx.Done():
			return ctx.Err()
		}
		for size := 0; len(queue) > 0; batch = append(batch, <-queue) {
			size += proto.Size(batch[len(batch)-1])
			if size >= batchBytes {
				break
			}
		}
		if err := send(batch); err != nil {
			return err
		}
	}
}
