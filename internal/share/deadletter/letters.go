package deadletter

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

const (
	// gatherBytes bounds a batch of several letters.
	gatherBytes = 1 << 20
	// maxLetterBytes bounds a single letter, which must fit into a message between nodes.
	maxLetterBytes = 15 << 20
	// recordOverhead and headerOverhead bound the lengths and deltas in an encoded record.
	recordOverhead, headerOverhead = 24, 4
)

var (
	errTooLarge = errors.New("the record exceeds the dead-letter topic's max.message.bytes, or 15 MiB")
	errNoKey    = errors.New("the topic is compacted, and a dead letter has no key; set cleanup.policy=delete on it")
)

// letters are the dead letters that one Write has yet to build.
type letters struct {
	key     sharestate.Key
	topic   string
	message string
	rest    []delivery.Batch
}

func newLetters(key sharestate.Key, topic string, batches []delivery.Batch, exhausted bool) *letters {
	// Applications match these messages, so they are the ones that Kafka writes.
	l := &letters{key: key, topic: topic, message: "Offset rejected by client.", rest: slices.Clone(batches)}
	if exhausted {
		l.message = "Offset delivery count exceeded the threshold."
	}
	return l
}

func (l *letters) more() bool { return len(l.rest) > 0 }

func (l *letters) offset() int64 { return l.rest[0].First }

func (l *letters) advance() {
	l.rest[0].First++
	if l.rest[0].Len() <= 0 {
		l.rest = l.rest[1:]
	}
}

// headers returns the headers of the next letter, and a bound of its size without key and value.
func (l *letters) headers() (headers []record.Header, size int) {
	headers = []record.Header{
		{Key: "__dlq.errors.topic", Value: []byte(l.topic)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(l.key.Partition), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, l.offset(), 10)},
		{Key: "__dlq.errors.group", Value: []byte(l.key.Group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(l.rest[0].Deliveries), 10)},
		{Key: "__dlq.errors.message", Value: []byte(l.message)},
	}
	return headers, sizeOf(headers) + recordOverhead
}

func sizeOf(headers []record.Header) (size int) {
	for _, h := range headers {
		size += len(h.Key) + len(h.Value) + headerOverhead
	}
	return size
}

// batchLimit returns the size of the largest batch for a dead-letter topic.
func batchLimit(target config.Topic) int {
	return min(int(target.MaxMessageBytes), int(target.SegmentBytes), maxLetterBytes)
}

// build removes at least one letter from l and returns them as a batch for the target topic.
//
// A record that can never be copied gets a letter with headers only. Otherwise one record could stall its queue.
func (w *Writer) build(ctx context.Context, l *letters, target config.Topic) (record.Batch, error) {
	read := func(int64) (original, error) { return original{}, nil }
	if w.o.Config().ShareGroup(w.o.Image().Config(metadata.ResourceGroup, l.key.Group)).DeadLetterCopy {
		p, err := w.o.Replicas.ByID(l.key.Topic, l.key.Partition)
		if err != nil {
			return nil, err
		}
		select {
		case w.copying <- struct{}{}:
			defer func() { <-w.copying }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		read = (&source{partition: p}).read
	}
	b, now := record.NewBuilder(), w.o.Clock.NowMillis()
	limit := batchLimit(target)
	for ; l.more(); l.advance() {
		r, err := read(l.offset())
		if err != nil && b.Count() > 0 {
			break // these letters have left l; the next batch meets the error
		}
		if err != nil {
			return nil, err
		}
		headers, size := l.headers()
		size += b.Size() + len(r.key) + len(r.value) + sizeOf(r.schemas)
		if b.Count() > 0 && size > min(limit, gatherBytes) {
			break
		}
		if size > limit {
			r = original{missing: errTooLarge}
		}
		if r.key == nil && target.Compacted() {
			return nil, errNoKey
		}
		if r.missing != nil {
			const msg = "writing a dead letter without its key and value"
			w.warnings.Warn(w.o.Logger, msg, msg,
				"group", l.key.Group, "topic", l.topic, "partition", l.key.Partition, "offset", l.offset(), "cause", r.missing)
		}
		b.Add(now, r.key, r.value, append(headers, r.schemas...)...)
	}
	return b.Build()
}
