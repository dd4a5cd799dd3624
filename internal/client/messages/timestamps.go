package messages

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
)

// The client library converts timestamps to nanoseconds, which overflow after the year 2262. A producer that sends
// microseconds or nanoseconds in place of milliseconds writes such timestamps.

func overflows(millis int64) bool {
	const limit = math.MaxInt64 / int64(time.Millisecond)
	return millis > limit || millis < -limit
}

// CorrectTimestamps repairs the overflowed timestamps of records that the client library has decoded from batches.
func CorrectTimestamps(batches []byte, decoded []*kgo.Record) error {
	for len(decoded) > 0 {
		b, rest, err := record.Next(batches)
		if err != nil {
			return nil // the client library has accepted the response, so these are older message formats
		}
		n := 0
		for n < len(decoded) && decoded[n].Offset <= b.LastOffset() {
			n++
		}
		if n > 0 && (overflows(b.BaseTimestamp()) || overflows(b.MaxTimestamp())) {
			if err := correctBatch(b, decoded[:n]); err != nil {
				return err
			}
		}
		batches, decoded = rest, decoded[n:]
	}
	return nil
}

func correctBatch(b record.Batch, decoded []*kgo.Record) error {
	return b.Walk(math.MaxInt32, func(r record.Record) error {
		if len(decoded) > 0 && decoded[0].Offset == b.BaseOffset()+int64(r.OffsetDelta) {
			decoded[0].Timestamp, decoded = time.UnixMilli(b.Timestamp(r)), decoded[1:]
		}
		return nil
	})
}

// CorrectPolledTimestamps repairs the overflowed timestamps of a poll. A consumer does not expose its batches, so this
// function fetches the affected records again. A record that was deleted in the meantime gets the timestamp -1.
func CorrectPolledTimestamps(ctx context.Context, client *kgo.Client, fetches kgo.Fetches) error {
	var err error
	fetches.EachTopic(func(t kgo.FetchTopic) {
		if err == nil {
			err = correctTopic(ctx, client, t)
		}
	})
	return err
}

func correctTopic(ctx context.Context, client *kgo.Client, t kgo.FetchTopic) (err error) {
	var reader *Reader
	for _, p := range t.Partitions {
		if !slices.ContainsFunc(p.Records, mayHaveOverflowed) {
			continue
		}
		if reader == nil {
			reader, err = NewReader(ctx, client, t.Topic, false)
		}
		if err == nil {
			err = reader.correct(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("cannot read the timestamps of %s-%d: %w", t.Topic, p.Partition, err)
		}
	}
	return nil
}

// mayHaveOverflowed recognizes an overflow by the fraction of a millisecond that it leaves. The greatest timestamp leaves
// none, and becomes -1.
func mayHaveOverflowed(r *kgo.Record) bool {
	nanos := r.Timestamp.UnixNano()
	return !r.Attrs.IsControl() && (nanos < 0 || nanos%int64(time.Millisecond) != 0)
}

func (r *Reader) correct(ctx context.Context, p kgo.FetchPartition) error {
	suspects := map[int64]*kgo.Record{}
	span := Range{Partition: p.Partition, Start: math.MaxInt64}
	for _, polled := range p.Records {
		if mayHaveOverflowed(polled) {
			polled.Timestamp, suspects[polled.Offset] = time.UnixMilli(-1), polled
			span.Start, span.End = min(span.Start, polled.Offset), max(span.End, polled.Offset+1)
		}
	}
	return r.Read(ctx, span, func(stored Record) error {
		if polled := suspects[stored.Offset]; polled != nil {
			polled.Timestamp = stored.Timestamp
		}
		return nil
	})
}
