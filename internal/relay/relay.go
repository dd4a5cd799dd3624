package relay

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
)

const (
	// objectBytes is the size of the records at which an object is uploaded before its linger time has passed.
	objectBytes = 8 << 20
	// requestTimeout is how long a leader waits for the followers' downloads, and for an upload before it repeats it.
	requestTimeout = time.Second
	// ticketLife is how long both sides keep a ticket that the follower has not fetched.
	ticketLife = 10 * time.Second
)

// Options configure a Relay. All fields are required, except Store.
type Options struct {
	NodeID int32
	Image  func() *metadata.Image
	Conn   func(node int32) grpc.ClientConnInterface
	// Store is nil if the node has none.
	Store objectstore.Store
	// Versioned reports whether the store keeps deleted objects.
	Versioned func() bool
	// Linger returns the time between two uploads.
	Linger func() time.Duration
	// Memory limits the bytes of held and staged batches together.
	Memory        int64
	SweepInterval time.Duration
	Logger        *slog.Logger
	Registerer    prometheus.Registerer
}

// Relay is a broker's part of the zone relay, both as a leader and as a follower.
type Relay struct {
	opts    Options
	metrics *metrics
	memory  budget
	health  health
	staging staging
	ledgers sync.Map // *replica.Partition to *ledger
	lines   sync.Map // *replica.Partition to *line; changed under mu

	used      atomic.Bool   // a topic enables the relay
	sweepsDue atomic.Int32  // sweeps that follow even if no topic enables it
	opened    chan struct{} // capacity 1: an object was opened
	expiring  chan struct{} // capacity 1: a ticket or a staged object was added

	mu      sync.Mutex
	running bool
	open    *object   // collects batches; may be nil
	waiting []*object // objects whose goroutines Run has yet to start
	unready []*object // in the order of their creation
	lastDue time.Time // of the newest object
}

// New returns a relay that holds no batches until Run is called.
func New(o Options) *Relay {
	r := &Relay{opts: o, opened: make(chan struct{}, 1), expiring: make(chan struct{}, 1)}
	r.memory.limit = o.Memory
	r.staging.objects = map[objectKey]*staged{}
	r.health.followers = map[int32]*failure{}
	r.metrics = newMetrics(o.Registerer, r)
	return r
}

// Run relays batches until ctx ends. The batches that are held then become ready without tickets.
func (r *Relay) Run(ctx context.Context) error {
	if r.opts.Store == nil {
		<-ctx.Done()
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { r.runProbes(ctx) })
	running.Go(func() { r.runSweeps(ctx) })
	running.Go(func() { r.runExpiry(ctx) })
	for {
		stopped := ctx.Err() != nil
		r.mu.Lock()
		objects := r.waiting
		r.running, r.waiting = !stopped, nil
		r.mu.Unlock()
		for _, o := range objects {
			running.Go(func() { r.carry(ctx, o) })
		}
		if stopped {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-r.opened:
		}
	}
}

// OnImage implements metadata.Subscriber.
func (r *Relay) OnImage(img *metadata.Image, d *metadata.Delta) {
	if !slices.ContainsFunc(d.Topics(), func(t *metadata.TopicDelta) bool { return t.Whole || t.Configs }) {
		return
	}
	used := false
	for t := range img.Topics() {
		used = used || metadata.Relayed(t.Configs)
	}
	if r.used.Swap(used) || used {
		r.sweepsDue.Store(finalSweeps)
	}
}

// Wants reports whether new batches of a partition should go through the store.
func (r *Relay) Wants(p *replica.Partition) bool {
	return p.Config().ZoneRelay && len(r.targets(p)) > 0
}

// targets returns the followers that should get a partition's new batches through the store.
func (r *Relay) targets(p *replica.Partition) []int32 {
	img := r.opts.Image()
	state := img.Partition(p.TopicID, p.Index)
	if r.opts.Store == nil || state == nil || !p.Config().ZoneRelay {
		return nil
	}
	return r.health.reachable(r.remoteFollowers(img, state))
}

// remoteFollowers returns the in-sync replicas in other zones.
func (r *Relay) remoteFollowers(img *metadata.Image, p *metadata.Partition) (followers []int32) {
	for _, id := range p.ISR {
		if r.inOtherZone(img, id) {
			followers = append(followers, id)
		}
	}
	return followers
}

// inOtherZone reports whether this broker and another one both have a rack, and those differ.
func (r *Relay) inOtherZone(img *metadata.Image, broker int32) bool {
	self, other := img.Broker(r.opts.NodeID), img.Broker(broker)
	return self != nil && other != nil && self.Rack != "" && other.Rack != "" && self.Rack != other.Rack
}

// runExpiry frees the tickets and staged records that were not fetched in time, such as those of rejected batches.
func (r *Relay) runExpiry(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.expiring:
		}
		if clock.Sleep(ctx, ticketLife/10) != nil {
			return
		}
		before := time.Now().Add(-ticketLife)
		if left := r.expireTickets(before) + r.expireStaged(before); left > 0 {
			chans.Signal(r.expiring)
		}
	}
}

// budget is a memory limit in bytes. A reservation that exceeds it fails instead of blocking.
type budget struct {
	limit int64
	used  atomic.Int64
	held  atomic.Int64 // the part of used that this broker has as a leader
}

// Reserve reports whether it has reserved memory for a leader's batches or requests. It leaves half of the budget to
// staged records, because an object that followers cannot stage was uploaded in vain.
func (r *Relay) Reserve(n int64) bool {
	if !addUpTo(&r.memory.held, n, r.memory.limit/2) {
		return false
	}
	if !r.take(n) {
		r.memory.held.Add(-n)
		return false
	}
	return true
}

// Unreserve releases memory from Reserve.
func (r *Relay) Unreserve(n int64) {
	r.memory.held.Add(-n)
	r.memory.give(n)
}

// take reserves memory. If necessary, it frees staged records that will probably never be claimed.
func (r *Relay) take(n int64) bool {
	if addUpTo(&r.memory.used, n, r.memory.limit) {
		return true
	}
	r.evictStaged()
	return addUpTo(&r.memory.used, n, r.memory.limit)
}

// addUpTo adds n to a counter, unless that would exceed a limit.
func addUpTo(counter *atomic.Int64, n, limit int64) bool {
	for {
		old := counter.Load()
		if n > limit-old {
			return false
		}
		if counter.CompareAndSwap(old, old+n) {
			return true
		}
	}
}

func (b *budget) give(n int64) { b.used.Add(-n) }
