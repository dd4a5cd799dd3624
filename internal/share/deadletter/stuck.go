package deadletter

import (
	"maps"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

const (
	// stuckAfter is how long writes must fail before a queue is reported. A failover takes less.
	stuckAfter = 5 * time.Second
	// forgetAfter is the time without a retry after which a queue no longer waits, as when its group was deleted.
	forgetAfter = 20 * time.Second
)

// failure is a series of failed writes of one share partition.
type failure struct {
	topic       string
	since, last time.Time
	cause       error
}

// track records the outcome of a write. A nil cause ends the series.
func (w *Writer) track(key sharestate.Key, f failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.cause == nil {
		delete(w.failures, key)
		return
	}
	if earlier := w.failures[key]; earlier.topic == f.topic {
		f.since = earlier.since
	}
	f.last = time.Now()
	w.failures[key] = f
}

// prune forgets the failures that no longer block a queue on this broker, and returns the others.
func (w *Writer) prune(img *metadata.Image) map[sharestate.Key]failure {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.failures, func(key sharestate.Key, f failure) bool {
		p := img.Partition(key.Topic, key.Partition)
		return p == nil || p.Leader != w.o.NodeID || topicName(img, key.Group) != f.topic || time.Since(f.last) > forgetAfter
	})
	return maps.Clone(w.failures)
}

// Stuck returns this broker's share partitions that keep failing to write their dead letters, in no particular order.
func (w *Writer) Stuck() (stuck []wire.StuckQueue) {
	img := w.o.Image()
	for key, f := range w.prune(img) {
		if age := time.Since(f.since); age >= stuckAfter {
			stuck = append(stuck, wire.StuckQueue{
				Group: key.Group, Topic: img.TopicByID(key.Topic).Name, Partition: key.Partition,
				DeadLetterTopic: f.topic, Cause: f.cause.Error(), AgeMillis: age.Milliseconds(),
			})
		}
	}
	return stuck
}
