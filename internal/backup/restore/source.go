package restore

import (
	"context"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// source is a restore point. The partitions that are restored from it share what it has loaded.
type source struct {
	archive *archive.Archive
	name    metadata.BackupPoint

	contents     *lazy[*contents]
	transactions *lazy[*transactions]
	// txnLogs has the partitions of txn.Topic that loadTransactions has started to read, by index.
	txnLogs map[int32]*replay[*txnLog]
}

// contents is the index of a point with its decoded metadata.
type contents struct {
	*point.Index
	image *metadata.Image
}

func newSource(a *archive.Archive, name metadata.BackupPoint) *source {
	s := &source{archive: a, name: name, txnLogs: map[int32]*replay[*txnLog]{}}
	s.contents, s.transactions = newLazy(s.loadContents), newLazy(s.loadTransactions)
	s.transactions.expired = (*transactions).expired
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

// staleTopics returns the names of the topics that have a partition with an earlier state.
func (c *contents) staleTopics() map[string]bool {
	names := map[string]bool{}
	for _, l := range c.Logs {
		if t := c.image.TopicByID(l.Topic); t != nil && l.Stale {
			names[t.Name] = true
		}
	}
	return names
}

// lazy loads a value when it is first needed. After an error, the next caller tries again.
type lazy[T any] struct {
	load    func(context.Context) (T, error)
	expired func(T) bool  // may be nil
	turn    chan struct{} // a lock that a canceled caller stops waiting for
	value   T
	loaded  bool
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
	if !l.loaded || l.expired != nil && l.expired(l.value) {
		l.value, err = l.load(ctx)
		l.loaded = err == nil
	}
	return l.value, err
}
