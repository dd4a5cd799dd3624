package fetch

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/replica"
)

// Store reaches the share coordinators. Its calls block for a limited time, and return the errors of sharestate.
type Store interface {
	// Read returns the committed state, and fences earlier leaders.
	Read(ctx context.Context, key sharestate.Key, leaderEpoch int32) (s delivery.Snapshot, stateEpoch int32, err error)
	// Write replaces or amends the state, and returns when that is committed.
	Write(ctx context.Context, key sharestate.Key, leaderEpoch, stateEpoch int32, w delivery.Write) error
}

// DeadLetters writes to the dead-letter topics of groups.
type DeadLetters interface {
	// Enabled reports whether the group has a dead-letter topic.
	Enabled(group string) bool
	// Write makes one attempt. Even with an error, it returns how many leading offsets need no other.
	Write(ctx context.Context, key sharestate.Key, batches []delivery.Batch, exhausted bool) (done int64, err error)
}

// Options are the dependencies of a Manager. All are required.
type Options struct {
	NodeID      int32
	Replicas    *replica.Manager
	Store       Store
	DeadLetters DeadLetters
	Image       func() *metadata.Image
	Settings    func(overrides map[string]string) config.ShareGroup
	MaxSessions int            // group.share.max.share.sessions
	Budget      *memory.Budget // of the loaded share partitions
	Clock       clock.Clock
	Logger      *slog.Logger
	Registerer  prometheus.Registerer
}

// Manager serves a broker's ShareFetch and ShareAcknowledge requests.
type Manager struct {
	o        Options
	began    time.Time
	metrics  *metrics
	warnings logging.Limiter
	failures failures

	ctx        context.Context
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	sessionPartitions atomic.Int64
	backoffBytes      atomic.Int64 // the part of the budget that records in backoff use

	mu         sync.Mutex
	sessions   map[sessionKey]*session
	partitions map[sharestate.Key]*partition
	lastOwner  delivery.Owner
}

// New returns a Manager. The caller must call Run.
func New(o Options) *Manager {
	m := &Manager{
		o: o, began: time.Now(), metrics: newMetrics(o.Registerer),
		sessions: map[sessionKey]*session{}, partitions: map[sharestate.Key]*partition{},
	}
	m.registerWaitMetrics()
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Run waits until ctx ends, then fails the pending requests and unloads all share partitions.
func (m *Manager) Run(ctx context.Context) error {
	<-ctx.Done()
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.goroutines.Wait()
	return nil
}

// spawn runs f in a goroutine. After shutdown, when nothing blocks, it calls f directly.
func (m *Manager) spawn(f func()) {
	m.mu.Lock()
	running := m.ctx.Err() == nil
	if running {
		m.goroutines.Go(f)
	}
	m.mu.Unlock()
	if !running {
		f()
	}
}

// now returns the monotonic time in which lock deadlines are expressed.
func (m *Manager) now() time.Duration { return time.Since(m.began) }

// Resume loads a share partition that has no consumers, so that its dead letters are written. It does not block.
func (m *Manager) Resume(key sharestate.Key) {
	_, _ = m.open(key, nil) // the coordinator repeats the call
}

// leader returns a partition that this broker leads, and its leader epoch.
func (m *Manager) leader(topic metadata.ID, index int32) (*replica.Partition, int32, error) {
	source, err := m.o.Replicas.ByID(topic, index)
	if err != nil {
		return nil, 0, err
	}
	_, epoch := source.LeaderEpoch()
	return source, epoch, source.CheckLeader(epoch)
}

// open returns a share partition, and starts loading it if necessary. A session that is not nil joins it.
func (m *Manager) open(key sharestate.Key, s *session) (*partition, error) {
	source, epoch, err := m.leader(key.Topic, key.Partition)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, replica.ErrNotLeader
	}
	if p := m.partitions[key]; p != nil && p.live() && p.join(s) {
		return p, nil
	}
	if err := m.admit(s != nil); err != nil {
		return nil, err
	}
	p := newPartition(m, key, source, epoch)
	p.join(s)
	m.partitions[key] = p
	m.goroutines.Go(func() {
		p.run()
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.partitions[key] == p {
			delete(m.partitions, key)
		}
	})
	return p, nil
}

// groupSettings caches a group's settings for one metadata image. Its owner's mutex guards it.
type groupSettings struct {
	config.ShareGroup
	rules delivery.Rules
	index uint64
}

func (g *groupSettings) refresh(o *Options, group string) {
	img := o.Image()
	if img.Index() == g.index {
		return
	}
	g.index, g.ShareGroup = img.Index(), o.Settings(img.Config(metadata.ResourceGroup, group))
	g.rules = delivery.Rules{
		DeliveryLimit: g.DeliveryLimit, MaxLocks: int(g.MaxLocks), LockDuration: g.LockDuration, Renewal: g.Renew,
		DeadLetters: o.DeadLetters.Enabled(group),
		Backoff:     delivery.Backoff{Initial: g.Backoff, Max: g.MaxBackoff}, MaxWaiting: int(g.MaxWaiting), Delay: g.Delay,
		BackoffSupported: img.FeatureLevel(metadata.QueueVersion) > 0,
	}
}

// signal wakes one goroutine. Notifications that it has not yet received merge into one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	chans.Signal(s)
}
