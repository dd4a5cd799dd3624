package fetch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/replica"
)

// searchTimeout bounds how long Waits reads from the object store.
const searchTimeout = time.Second

func (m *Manager) loaded() []*partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.partitions))
}

// OnImage implements metadata.Subscriber. It applies a group's new settings to the records that wait.
func (m *Manager) OnImage(_ *metadata.Image, d *metadata.Delta) {
	if !slices.ContainsFunc(d.Resources(), func(r metadata.ResourceKey) bool { return r.Type == metadata.ResourceGroup }) {
		return
	}
	for _, p := range m.loaded() {
		if d.HasResource(metadata.ResourceGroup, p.key.Group) {
			p.tick()
		}
	}
}

// Waits describes the records that are not due yet in a partition that this broker leads. The state epoch and the
// start offset are those of the stored state. Backoffs count only while the partition is loaded, because they start
// with the load.
func (m *Manager) Waits(ctx context.Context, key sharestate.Key, stateEpoch int32, start int64) (delivery.Waits, error) {
	source, _, err := m.leader(key.Topic, key.Partition)
	if err != nil {
		return delivery.Waits{}, err
	}
	m.mu.Lock()
	p := m.partitions[key]
	m.mu.Unlock()
	w, tail := delivery.Waits{}, undelivered{source: source, from: start}
	if p != nil {
		w = p.retries(stateEpoch, &tail)
	}
	if delay := m.o.Settings(m.o.Image().Config(metadata.ResourceGroup, key.Group)).Delay; delay > 0 {
		ctx, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		tail.addDelayed(ctx, &w, delay, m.o.Clock.NowMillis())
	}
	return w, nil
}

// retries describes the records in backoff, and updates tail. It does neither if the state has been reset.
func (p *partition) retries(stateEpoch int32, tail *undelivered) (w delivery.Waits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.refreshLocked() || p.stateEpoch != stateEpoch {
		return w
	}
	now := p.m.now()
	w = p.state.Retries(now)
	w.Full = p.state.Full(p.source.HighWatermark())
	tail.from, tail.wait = p.state.Undelivered(now)
	tail.minAge = p.state.SinceArrival(now)
	return w
}

// undelivered is the part of a log that a group has never received.
type undelivered struct {
	source *replica.Partition
	from   int64
	wait   time.Duration // of the first record, if a fetch has found that it is not due
	minAge time.Duration // for which all records are known to have been in the log, whatever their timestamps
}

// addDelayed counts the records that the delay holds back. It searches the log by the timestamps in batch headers.
// An unknown or future timestamp counts as due there, so that it cannot hide a backlog from the lag alert.
func (u undelivered) addDelayed(ctx context.Context, w *delivery.Waits, delay time.Duration, nowMillis int64) {
	const future = time.Millisecond // the least age that BacklogAge reports
	age := func(offset int64) time.Duration {
		return time.Duration(min(u.source.BacklogAge(ctx, offset, nowMillis), maxAge.Milliseconds())) * time.Millisecond
	}
	end := u.source.HighWatermark()
	if u.wait == 0 && u.from < end {
		u.from = searchForward(u.from, end, func(offset int64) bool {
			a := age(offset)
			return a == 0 || future < a && a < delay // 0: only markers follow
		})
		if first := age(u.from); first > 0 {
			u.wait = delay - first
		}
	}
	if u.wait <= 0 || u.from >= end {
		return
	}
	// Markers and old timestamps at the end of the log wait only for the records before them.
	last := end - 1
	last -= searchForward(0, last-u.from, func(distance int64) bool {
		a := age(last - distance)
		return a != 0 && a < delay
	})
	w.Add(end-u.from, u.wait, max(u.wait, delay-max(age(last), u.minAge)))
}

// searchForward is a binary search that first doubles its distance from the start. The result is usually near the start,
// whereas later offsets may be tiered, or have old timestamps although they wait for earlier ones.
func searchForward(from, end int64, found func(offset int64) bool) int64 {
	limit := from
	for step := int64(1); limit < end && !found(limit); step *= 2 {
		from, limit = limit+1, min(limit+step, end)
	}
	return from + int64(sort.Search(int(limit-from), func(i int) bool { return found(from + int64(i)) }))
}

// Problems implements problem.Source.
func (m *Manager) Problems() []problem.Problem {
	problems := append(m.memoryProblems(), m.stateProblems()...)
	for _, p := range m.loaded() {
		if limit := p.reachedLimit(); limit != "" {
			problems = append(problems, problem.Problem{
				Kind: problem.Queues, Warning: true, Topic: p.source.Topic, Partition: p.key.Partition,
				Message: fmt.Sprintf("with too many records in backoff, so share group %q receives only retries; "+
					"fix the cause of the failures, or raise %s", p.key.Group, limit),
			})
		}
	}
	return problems
}

// reachedLimit names the limit of records in backoff that holds back new records, if there is one. Without consumers it
// names none, because the group may have been deleted.
func (p *partition) reachedLimit() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case len(p.sessions) == 0 || !p.refreshLocked() || !p.state.Full(p.source.HighWatermark()):
		return ""
	case p.lacksBackoffMemoryLocked():
		return fmt.Sprintf("memory.limit on node %d", p.m.o.NodeID)
	default:
		return "share.partition.max.waiting.records"
	}
}

func (m *Manager) registerWaitMetrics() {
	m.o.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_share_full_partitions",
		Help: "Share partitions of this leader that deliver only retries, because they have too many records in backoff.",
	}, func() (n float64) {
		for _, p := range m.loaded() {
			if p.reachedLimit() != "" {
				n++
			}
		}
		return n
	}))
}
