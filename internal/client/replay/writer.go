package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
)

const (
	// maxBatchBytes exceeds what topics usually accept, so that the topic's own limit decides.
	maxBatchBytes = 96 << 20
	retryPause    = 100 * time.Millisecond
)

// pendingCopy is a record that waits to be written.
type pendingCopy struct {
	*kgo.Record
	before Progress // of the replay, if it resumes at this record
	offset int64    // in the source
	err    error
}

// inDoubt reports whether the destination may have the record, which is so unless the broker has rejected it.
func (c *pendingCopy) inDoubt() bool {
	code, ok := errors.AsType[*kerr.Error](c.err)
	return !ok || code.Retriable
}

// writer produces chunks of records. A chunk has one batch for each partition, which the broker accepts or rejects as a
// whole, so no record overtakes one that has failed.
type writer struct {
	producer *kgo.Client
	timeout  time.Duration
}

// newWriter opens a separate client, because only closing it abandons unacknowledged records.
func newWriter(like *kgo.Client, timeout time.Duration) (writer, error) {
	producer, err := kgo.NewClient(append(slices.Clone(like.Opts()),
		kgo.WithContext(context.Background()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
		kgo.ProducerBatchMaxBytes(maxBatchBytes), kgo.MaxBufferedRecords(2*ChunkRecords),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }),
	)...)
	return writer{producer, timeout}, err
}

// write sets the result of each record, and returns the first error. It splits batches that are too large.
func (w writer) write(chunk []*pendingCopy) error {
	w.flush(chunk)
	failed := slices.DeleteFunc(slices.Clone(chunk), func(c *pendingCopy) bool { return c.err == nil })
	if len(failed) == 0 {
		return nil
	}
	for _, c := range failed {
		if len(chunk) == 1 || !errors.Is(c.err, kerr.MessageTooLarge) && !errors.Is(c.err, kerr.RecordListTooLarge) {
			return c.err
		}
	}
	for half := range slices.Chunk(failed, (len(failed)+1)/2) {
		if err := w.write(half); err != nil {
			return err
		}
	}
	return nil
}

// flush does not observe a cancellation, so that a stopped replay knows exactly what it has written.
func (w writer) flush(chunk []*pendingCopy) {
	var unanswered sync.WaitGroup
	unanswered.Add(len(chunk))
	for _, c := range chunk {
		record := *c.Record // the client modifies it
		w.producer.Produce(context.Background(), &record, func(_ *kgo.Record, err error) {
			switch c.err = err; {
			case client.Denied(err): // for a user who may write to no topic, the code names the cluster
				c.err = client.WithMessage(err, "no permission to write to topic "+c.Topic)
			case errors.Is(err, kerr.UnknownTopicOrPartition):
				c.err = client.WithMessage(err, fmt.Sprintf("partition %d of topic %s no longer exists", c.Partition, c.Topic))
			case errors.Is(err, kerr.MessageTooLarge):
				c.err = client.WithMessage(err, fmt.Sprintf("a record of %d bytes is too large for topic %s; raise its max.message.bytes", messages.Size(c.Record), c.Topic))
			case errors.Is(err, kgo.ErrClientClosed):
				c.err = fmt.Errorf("%s did not acknowledge records within %v; check the topic's health and your quota", c.Topic, w.timeout)
			}
			unanswered.Done()
		})
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.timeout)
	defer cancel()
	if w.producer.Flush(ctx) != nil {
		w.producer.Close()
	}
	unanswered.Wait()
}
