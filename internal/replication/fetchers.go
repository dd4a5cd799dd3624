package replication

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

// Options configure Fetchers. All fields are required.
type Options struct {
	NodeID   int32
	Replicas *replica.Manager
	Relay    Relay
	// Open opens a stream to a broker.
	Open func(ctx context.Context, broker int32) (net.Conn, error)
	// ReadCommitted returns committed batches from a replica other than the leader, or none.
	ReadCommitted func(ctx context.Context, p *replica.Partition, leaderEpoch int32, from int64) []record.Batch
	// BrokerEpoch returns the epoch of this broker's registration, 0 before it.
	BrokerEpoch func() int64
	// MaxBytes and MaxPartitionBytes limit one response, in total and per partition. A larger batch is still
	// sent whole.
	MaxBytes, MaxPartitionBytes int
	// Memory limits the bytes of records that have been received but not appended yet.
	Memory int64
	// Backoff is the longest pause after a partition or a stream has failed.
	Backoff time.Duration
	// Throttle limits the fetch rate of out-of-sync replicas that their topics list as throttled.
	Throttle *quota.Throttle
	// CopyRate returns the bytes per second at which new replicas are copied, or 0 for a rate that adapts to the disk.
	CopyRate   func() int64
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// trimEvery is the interval at which unused buffers are freed.
const trimEvery = 10 * time.Second

// Fetchers makes this broker's replicas follow their leaders.
type Fetchers struct {
	opts     Options
	buffers  *buffers
	joining  joining
	streams  atomic.Int64  // number of streams that have partitions
	followed atomic.Uint64 // bytes received for replicas that are in sync
	received prometheus.Counter
	cut      sync.Map // set of *replica.Partition whose logs are being truncated; none is fetched meanwhile

	mu       sync.Mutex
	sources  map[source]*fetcher
	sourceOf map[*replica.Partition]source
	waiting  []*fetcher    // fetchers that Run has yet to start
	start    chan struct{} // capacity 1: waiting is not empty
}

// NewFetchers returns the fetchers of a node. They do nothing until Run is called.
func NewFetchers(o Options) *Fetchers {
	f := &Fetchers{
		opts: o, buffers: newBuffers(o.Memory), sources: map[source]*fetcher{}, sourceOf: map[*replica.Partition]source{},
		start: make(chan struct{}, 1),
	}
	f.received = newMetrics(o.Registerer, f)
	return f
}

// Follow sets the leader from which a partition is fetched, and the leader epoch. A leader of -1 stops
// fetching. It is called again when the replica joins or leaves the ISR.
func (f *Fetchers) Follow(p *replica.Partition, leader, epoch int32) {
	if leader == metadata.NoLeader {
		p.OnReader(nil)
	} else {
		p.OnReader(func() { f.listNew(p) })
		// Records that this broker appended as leader may still be unflushed. Registering before the first
		// fetch ensures that the leader learns of their flush.
		p.WhenFlushed(func() { f.listNew(p) })
	}
	inSync, from := p.InISR(f.opts.NodeID), source{leader: leader}
	if log := p.LocalLog(); log != nil && log.Directory() != log.Directory().Set().All()[0] {
		from.dir = log.Directory().ID()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openLocked(from)
	early := !inSync && f.fetchesLocked(p, from) && f.fetcherLocked(p).early(p)
	f.followLocked(p, from.ofKind(!inSync && !early), epoch, early)
}

// OnImage implements metadata.Subscriber. It keeps a stream open to each broker that may become a leader, so that writes do not wait for a connection and
// its handshake when one does.
func (f *Fetchers) OnImage(img *metadata.Image, d *metadata.Delta) {
	if !d.Cluster && len(d.Brokers()) == 0 {
		return
	}
	active := func(id int32) bool { return img.Broker(id) != nil && img.Broker(id).Active() }
	standBy := func(id int32) bool {
		return img.Replicates() && id != f.opts.NodeID && active(id) && active(f.opts.NodeID)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range img.Brokers() {
		if standBy(b.ID) {
			f.openLocked(source{leader: b.ID})
		}
	}
	for from, fetch := range f.sources {
		fetch.standBy(from == source{leader: from.leader} && standBy(from.leader))
	}
}

// openLocked creates both fetchers of a leader and a directory, unless they exist, and has Run start them.
func (f *Fetchers) openLocked(of source) {
	for _, from := range []source{of.ofKind(false), of.ofKind(true)} {
		if from.leader != metadata.NoLeader && f.sources[from] == nil {
			f.sources[from] = newFetcher(f, from)
			f.waiting = append(f.waiting, f.sources[from])
			chans.Signal(f.start)
		}
	}
}

// fetcherLocked returns the fetcher of a partition, nil if it has none.
func (f *Fetchers) fetcherLocked(p *replica.Partition) *fetcher {
	if from, ok := f.sourceOf[p]; ok { // the zero source is node 0
		return f.sources[from]
	}
	return nil
}

func (f *Fetchers) fetchesLocked(p *replica.Partition, from source) bool {
	current, ok := f.sourceOf[p]
	return ok && current == from
}

// followLocked assigns a partition to one source, and removes it from any other. For early, see followed.early.
func (f *Fetchers) followLocked(p *replica.Partition, from source, epoch int32, early bool) {
	if before, ok := f.sourceOf[p]; ok && before != from {
		f.sources[before].drop(p)
		delete(f.sourceOf, p)
	}
	if from.leader != metadata.NoLeader {
		f.sourceOf[p] = from
		f.sources[from].add(p, epoch, early)
	}
}

// move switches a partition to its leader's other stream, unless its leader, epoch or stream has changed in the
// meantime.
func (f *Fetchers) move(p *replica.Partition, from source, epoch int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fetchesLocked(p, from) && f.sources[from].in(p, epoch) {
		f.followLocked(p, from.ofKind(!from.catchUp), epoch, from.catchUp)
	}
}

// endCut resumes fetching the partitions whose truncation has ended.
func (f *Fetchers) endCut(parts []*followed) {
	for _, p := range parts {
		f.cut.Delete(p.Partition)
	}
	f.acknowledge(parts)
}

// acknowledge reports the partitions' flushed offsets to their leaders. It looks up each fetcher again, because
// a partition may have moved to another leader or stream, which knows only an earlier offset.
func (f *Fetchers) acknowledge(parts []*followed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range parts {
		if fetch := f.fetcherLocked(p.Partition); fetch != nil {
			fetch.listNew(p.Partition)
		}
	}
}

// listNew adds a partition to its next Fetch message, for example because consumers are waiting here or more is
// flushed.
func (f *Fetchers) listNew(p *replica.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if fetch := f.fetcherLocked(p); fetch != nil {
		fetch.listNew(p)
	}
}

// share returns the fetch size of one stream, chosen so that the responses of all streams fit in the memory
// together.
func (f *Fetchers) share() int {
	share := int(f.buffers.account.Limit() / max(f.streams.Load(), 1))
	return max(min(share, f.opts.MaxBytes), min(leastShare, f.opts.MaxBytes), 1)
}

// written returns how many bytes of client writes have reached this broker's disk, as leader or as in-sync
// follower.
func (f *Fetchers) written() uint64 { return f.opts.Replicas.Appended() + f.followed.Load() }

// Run fetches until ctx ends.
func (f *Fetchers) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	trim := time.NewTicker(trimEvery)
	defer trim.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.start:
			f.mu.Lock()
			for _, fetch := range f.waiting {
				all.Go(func() { fetch.run(ctx) })
			}
			f.waiting = nil
			f.mu.Unlock()
		case <-trim.C:
			f.buffers.trim()
		}
	}
}

// failing returns how many partitions failed their last fetch.
func (f *Fetchers) failing() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fetch := range f.sources {
		n += fetch.failing()
	}
	return n
}
