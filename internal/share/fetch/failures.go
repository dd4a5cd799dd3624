package fetch

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

const (
	// reportAfter is how long the stored state must be unusable before that is reported. A failover takes less.
	reportAfter = 20 * time.Second
	// forgetAfter is the time without another attempt after which the group no longer waits for its state.
	forgetAfter = 20 * time.Second
)

// failure is a series of failed attempts to read or write the state of a share partition.
type failure struct {
	since, last time.Duration
	cause       error
}

// failures outlives the share partitions, because a permanent error unloads them.
type failures struct {
	mu       sync.Mutex
	byKey    map[sharestate.Key]failure
	prunedAt time.Duration
}

// record adds the outcome of an attempt. A nil cause ends the series.
func (f *failures) record(now time.Duration, key sharestate.Key, cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if cause == nil {
		delete(f.byKey, key)
		return
	}
	if now-f.prunedAt > forgetAfter {
		f.pruneLocked(now)
	}
	series, found := f.byKey[key]
	if !found || now-series.last > forgetAfter {
		series.since = now
	}
	if f.byKey == nil {
		f.byKey = map[sharestate.Key]failure{}
	}
	f.byKey[key] = failure{since: series.since, last: now, cause: cause}
}

func (f *failures) pruneLocked(now time.Duration) {
	f.prunedAt = now
	maps.DeleteFunc(f.byKey, func(_ sharestate.Key, series failure) bool { return now-series.last > forgetAfter })
}

func (f *failures) current(now time.Duration) map[sharestate.Key]failure {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pruneLocked(now)
	return maps.Clone(f.byKey)
}

// track records the outcome of a round of reading and writing. A group without state is not stuck: it was deleted, or
// has not subscribed.
func (p *partition) track(err error) {
	if err == nil && p.stored {
		return
	}
	if p.stored = err == nil; errors.Is(err, sharestate.ErrNotInitialized) {
		err = nil
	}
	p.m.failures.record(p.m.now(), p.key, err)
}

// stateProblems reports warnings, because the remedy may need a rolling restart.
func (m *Manager) stateProblems() (problems []problem.Problem) {
	for key, series := range m.failures.current(m.now()) {
		if source, _, err := m.leader(key.Topic, key.Partition); err == nil && series.last-series.since >= reportAfter {
			problems = append(problems, problem.Problem{
				Kind: problem.Queues, Warning: true, Topic: source.Topic, Partition: key.Partition,
				Message: fmt.Sprintf("on which share group %q is stuck, because its state cannot be loaded or stored; "+
					"check %s and the log of its leaders", key.Group, sharestate.Topic),
				Detail: fmt.Sprintf("(%s)", strings.ReplaceAll(series.cause.Error(), "\n", "; ")),
			})
		}
	}
	return problems
}
