package fetch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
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
	return w
}

// undelivered is the part of a log that a group has never received.
type undelivered struct {
	source *replica.Partition
	from   int64
	wait   time.Duration // of the first record, if a fetch has found that it is not due
}

// addDelayed counts the records that the delay holds back. It bisects the log by the timestamps in batch headers.
// An unknown or future timestamp counts as due there, so that it cannot hide a backlog from the lag alert.
func (u undelivered) addDelayed(ctx context.Context, w *delivery.Waits, delay time.Duration, nowMillis int64) {
	const future = time.Millisecond // the least age that BacklogAge reports
	age := func(offset int64) time.Duration {
		return time.Duration(min(u.source.BacklogAge(ctx, offset, nowMillis), maxAge.Milliseconds())) * time.Millisecond
	}
	end := u.source.HighWatermark()
	if u.wait == 0 && u.from < end {
		u.from += int64(sort.Search(int(end-u.from), func(i int) bool {
			a := age(u.from + int64(i))
			return a == 0 || future < a && a < delay // 0: only markers follow
		}))
		if first := age(u.from); first > 0 {
			u.wait = delay - first
		}
	}
	if u.wait > 0 && u.from < end {
		w.Add(end-u.from, u.wait, max(u.wait, delay-max(age(end-1), 0)))
	}
}

// Problems implements problem.Source.
func (m *Manager) Problems() []problem.Problem {
	problems := m.memoryProblems()
	for _, p := range m.loaded() {
		full, settings := p.status()
		warn := func(format string, args ...any) {
			problems = append(problems, problem.Problem{
				Kind: problem.Queues, Warning: true, Topic: p.source.Topic, Partition: p.key.Partition,
				Message: fmt.Sprintf(format, args...),
			})
		}
		if full {
			warn("with too many records in backoff, so share group %q receives only retries; fix the cause of the failures, "+
				"or raise share.partition.max.waiting.records", p.key.Group)
		}
		if wait, retention := totalWait(settings), retentionOf(p.source.Config()); retention > 0 && wait >= retention {
			warn("whose retention.ms can delete records during the %s for which share group %q delays and retries them; "+
				"raise retention.ms, or shorten the waits", wait, p.key.Group)
		}
	}
	return problems
}

// status reports whether the partition is at its limit of records in backoff, and returns its group's settings.
// Without consumers it reports nothing, because the group may have been deleted.
func (p *partition) status() (full bool, settings config.ShareGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sessions) == 0 || p.state == nil || !p.live() {
		return false, settings
	}
	return p.state.Full(p.source.HighWatermark()), p.settings.ShareGroup
}

// totalWait returns how long a record waits, without jitter, if all of its deliveries fail.
func totalWait(g config.ShareGroup) time.Duration {
	total, backoff := g.Delay, delivery.Backoff{Initial: g.Backoff, Max: g.MaxBackoff}
	for deliveries := int16(1); deliveries < g.DeliveryLimit; deliveries++ {
		total += backoff.Wait(deliveries)
	}
	return total
}

// retentionOf returns 0 if a topic deletes no records because of their age.
func retentionOf(t *config.Topic) time.Duration {
	if t == nil || !t.Deleting() || t.RetentionMillis < 0 {
		return 0
	}
	return time.Duration(min(max(t.RetentionMillis, 1), maxAge.Milliseconds())) * time.Millisecond
}

func (m *Manager) registerWaitMetrics() {
	m.o.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_share_full_partitions",
		Help: "Share partitions of this leader that deliver only retries, because they have reached share.partition.max.waiting.records.",
	}, func() (n float64) {
		for _, p := range m.loaded() {
			if full, _ := p.status(); full {
				n++
			}
		}
		return n
	}))
}
