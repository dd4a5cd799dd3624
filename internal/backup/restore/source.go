package restore

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// source is a restore point. The partitions that are restored from it share what it has loaded.
type source struct {
	archive *archive.Archive
	name    metadata.BackupPoint

	contents *lazy[*contents]
	outcomes *lazy[outcomes]
}

// contents is the index of a point with its decoded metadata.
type contents struct {
	*point.Index
	image *metadata.Image
}

func newSource(a *archive.Archive, name metadata.BackupPoint) *source {
	s := &source{archive: a, name: name}
	s.contents, s.outcomes = newLazy(s.loadContents), newLazy(s.loadOutcomes)
	return s
}

func (s *source) loadContents(ctx context.Context) (*contents, error) {
	index, err := s.archive.Load(ctx, s.name)
	if err != nil {
		return nil, err
	}
	image, err := index.Image()
	return &contents{index, image}, err
}

// logs returns the logs of a topic, or nil unless the point has all of them.
func (c *contents) logs(topic string) (logs []*point.Log) {
	t := c.image.TopicByName(topic)
	if t == nil {
		return nil
	}
	for _, p := range t.Partitions {
		l := c.Log(t.ID, p.Index)
		if l == nil {
			return nil
		}
		logs = append(logs, l)
	}
	return logs
}

// coordinatorLogs is logs for an internal topic. It ignores a user's topic that has the name.
func (c *contents) coordinatorLogs(topic string) []*point.Log {
	if !c.image.IsInternalTopic(topic) {
		return nil
	}
	return c.logs(topic)
}

// maxCoordinatorBatch bounds the decompressed size of a batch of an internal topic.
const maxCoordinatorBatch = 256 << 20

// replay passes the records of an internal topic's log to data, and its transaction markers to marker.
func (s *source) replay(
	ctx context.Context, l *point.Log, data func(record.Batch, record.Record) error, marker func(producerID int64, commit bool),
) error {
	for b, err := range s.archive.Batches(ctx, l, l.Start) {
		if err != nil {
			return err
		}
		m, decided, err := b.Marker()
		switch {
		case decided:
			marker(b.ProducerID(), m.Commit)
		case !b.IsControl():
			err = b.Walk(maxCoordinatorBatch, func(r record.Record) error { return data(b, r) })
		}
		if err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", l.Index, b.BaseOffset(), err)
		}
	}
	return nil
}

// lazy loads a value when it is first needed. After an error, the next caller tries again.
type lazy[T any] struct {
	load   func(context.Context) (T, error)
	turn   chan struct{} // a lock that a canceled caller stops waiting for
	value  T
	loaded bool
}

func newLazy[T any](load func(context.Context) (T, error)) *lazy[T] {
	return &lazy[T]{load: load, turn: make(chan struct{}, 1)}
}

func (l *lazy[T]) get(ctx context.Context) (value T, err error) {
	select {
	case <-ctx.Done():
		return value, ctx.Err()
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	}
	if !l.loaded {
		l.value, err = l.load(ctx)
		l.loaded = err == nil
	}
	return l.value, err
}
