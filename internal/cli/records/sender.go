package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"
)

// readAhead is the bytes of the records that are read and not handed to the client.
const readAhead = 8 << 20

// recordSize returns an upper estimate of a record's size in a batch.
func recordSize(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 10 // two lengths
	}
	return size
}

// sender hands records to the client. The library refuses a record that is larger than a batch may be. With a higher
// limit it would also put many small ones together, to more than the topic takes. So a large record goes alone, by a
// client that has no limit of its own, and the broker decides.
type sender struct {
	c     *connection
	opts  []kgo.Opt // of a producer
	batch int       // the limit of the client's batches
	// txn, if set, is the client's transaction. A second client cannot join it, so the limit is then the topic's own.
	txn   *transaction
	sent  func()
	acked func(*kgo.Record, error)
	large atomic.Pointer[kgo.Client] // nil: there was no such record yet
	gone  atomic.Bool
}

func (s *sender) close() {
	if large := s.large.Load(); large != nil {
		large.Close()
	}
}

// abandon fails every record that is not acknowledged yet. Any goroutine may call it.
func (s *sender) abandon() {
	s.gone.Store(true)
	s.c.Kafka.Close()
	s.close()
}

func (s *sender) send(ctx context.Context, r *kgo.Record) error {
	s.sent()
	if s.txn != nil || recordSize(r) <= s.batch-requestRest {
		s.c.Kafka.Produce(ctx, r, s.acked)
		return nil
	}
	large := s.large.Load()
	if large == nil {
		var err error
		if large, err = s.c.NewKafkaClient(append(s.opts[:len(s.opts):len(s.opts)], kgo.ProducerBatchMaxBytes(requestBytes))); err != nil {
			return err
		}
		s.large.Store(large)
	}
	err := s.c.Kafka.Flush(ctx) // earlier records must come before it in the topic
	if err == nil && s.gone.Load() {
		err = kgo.ErrClientClosed
	}
	if err != nil {
		s.acked(r, err)
		return nil
	}
	s.acked(large.ProduceSync(ctx, r).First())
	return nil
}

// feed hands records to the client until there is no more, or ctx ends; writing is the context of a record. Reading is left to a
// goroutine, for a terminal may not give the next line before a person has typed it: it ends with the process.
func (s *sender) feed(ctx, writing context.Context, next func() (*kgo.Record, error)) error {
	type input struct {
		record *kgo.Record
		size   int64
		err    error
	}
	inputs := make(chan input, 1000)
	ahead := semaphore.NewWeighted(readAhead)
	// This goroutine reads and parses records ahead of those that are sent. It ends with the input, or with ctx.
	go func() {
		for {
			in := input{}
			if in.record, in.err = next(); in.err == nil {
				in.size = min(int64(recordSize(in.record)), readAhead)
			}
			if ahead.Acquire(ctx, in.size) != nil {
				return
			}
			select {
			case inputs <- in:
			case <-ctx.Done():
				return
			}
			if in.err != nil {
				return
			}
		}
	}()
	for {
		select {
		case in := <-inputs:
			ahead.Release(in.size)
			if errors.Is(in.err, io.EOF) {
				return nil
			}
			if in.err != nil {
				return fmt.Errorf("cannot read a record: %w", in.err)
			}
			if err := s.send(writing, in.record); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}
