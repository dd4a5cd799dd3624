package relay

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	relayv1 "github.com/chronik-stream/chronik/proto/relay/v1"
)

const (
	// maxFailures is the number of consecutive failures after which a follower gets its records directly, slow uploads
	// count as failed, and failed deletions are reported.
	maxFailures = 3
	// probeInterval is the pause between attempts to use a failed path again.
	probeInterval = 10 * time.Second
	// probePiece is the size of the part of a probe that followers download.
	probePiece = 16 << 10
	// maxProbe bounds the size of a probe. It covers a full object with a copy for each of two followers.
	maxProbe = 2 * objectBytes
	// eventReport is how long a lack of memory or a short request timeout is reported.
	eventReport = time.Minute
)

// health records which paths through the store have failed.
type health struct {
	slowUploads atomic.Int32 // consecutive objects whose upload was repeated

	mu        sync.Mutex
	store     error // why no batches are uploaded; nil while uploads work
	probeSize int64 // of the upload that has failed, because a smaller one might succeed on a link that is too slow
	followers map[int32]*failure
	deletions failure
	shortage  time.Time // when batches last did not fit into the memory
	timeout   time.Time // when batches last stopped waiting because of their request's timeout
}

// failure is a run of consecutive failures.
type failure struct {
	count int
	last  error
}

func (f *failure) persists() bool { return f != nil && f.count >= maxFailures }

func (h *health) storeFailure() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.store
}

// reachable removes the followers whose path through the store has failed.
func (h *health) reachable(followers []int32) []int32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(followers, func(id int32) bool { return h.store != nil || h.followers[id].persists() })
}

// bypassed returns the number of failed paths.
func (h *health) bypassed() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.store != nil {
		n++
	}
	for _, f := range h.followers {
		if f.persists() {
			n++
		}
	}
	return n
}

func (r *Relay) holdFailed() {
	r.metrics.failures.WithLabelValues(stepHold).Inc()
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	r.health.shortage = time.Now()
}

func (r *Relay) waitFailed() {
	r.metrics.failures.WithLabelValues(stepWait).Inc()
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	r.health.timeout = time.Now()
}

func (r *Relay) uploadFailed(err error, size int64) {
	r.metrics.failures.WithLabelValues(stepUpload).Inc()
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	if r.health.store == nil {
		r.opts.Logger.Warn("cannot upload to the zone relay; replicating directly", "error", err)
	}
	r.health.store, r.health.probeSize = err, min(size, maxProbe)
}

// recordSpeed records whether a successful upload was slow. A store that is always slow counts as failed, because it
// would cut the throughput of producers, which have few requests in flight.
func (r *Relay) recordSpeed(slow bool, size int64) {
	switch {
	case !slow:
		r.health.slowUploads.Store(0)
	case r.health.slowUploads.Add(1) >= maxFailures:
		r.uploadFailed(fmt.Errorf("%d uploads in a row took more than %s", maxFailures, requestTimeout), size)
	}
}

func (r *Relay) uploadSucceeded() {
	r.health.mu.Lock()
	defer r.health.mu.Unlock()
	if r.health.store != nil {
		r.opts.Logger.Info("uploads to the zone relay work again")
		r.health.shortage, r.health.timeout = time.Time{}, time.Time{}
		r.health.slowUploads.Store(0)
	}
	r.health.store, r.health.probeSize = nil, 0
}

// recordStaging records the result of a follower's download.
func (r *Relay) recordStaging(follower int32, err error) {
	h := &r.health
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.followers[follower]
	if err == nil {
		if f.persists() {
			r.opts.Logger.Info("follower downloads from the zone relay again", "follower", follower)
		}
		delete(h.followers, follower)
		return
	}
	r.metrics.failures.WithLabelValues(stepStage).Inc()
	if f == nil {
		f = &failure{}
		h.followers[follower] = f
	}
	f.count, f.last = f.count+1, err
	if f.count == maxFailures {
		r.opts.Logger.Warn("follower cannot download from the zone relay; replicating directly", "follower", follower, "error", err)
	}
}

func (r *Relay) recordDeletion(err error) {
	h := &r.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.deletions = failure{}
		return
	}
	r.metrics.failures.WithLabelValues(stepDelete).Inc()
	h.deletions = failure{h.deletions.count + 1, err}
}

func (r *Relay) runProbes(ctx context.Context) {
	for clock.Sleep(ctx, probeInterval) == nil {
		if r.health.bypassed() > 0 {
			r.probe(ctx)
		}
	}
}

// probe sends an object of zeros along the failed paths that are still needed.
func (r *Relay) probe(ctx context.Context) {
	followers, size := r.health.toProbe(r.neededFollowers())
	if r.health.bypassed() == 0 {
		return
	}
	zeros, c := make([]byte, probePiece), &content{}
	for c.size < max(size, 1) {
		c.add(zeros)
	}
	id, tried, err := r.upload(ctx, c, 1)
	defer r.discard(ctx, tried)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		r.uploadFailed(err, c.size)
		return
	}
	r.uploadSucceeded()
	ranges := map[int32]*relayv1.StageRequest_Range{}
	for _, follower := range followers {
		ranges[follower] = &relayv1.StageRequest_Range{Size: probePiece, Crc: crc32.Checksum(zeros, castagnoli)}
	}
	for follower, err := range r.stage(ctx, id, ranges, true) {
		r.recordStaging(follower, err)
	}
}

// toProbe forgets the failures of paths that are not needed, and returns the failed followers and the size of a probe.
func (h *health) toProbe(needed map[int32]bool) (followers []int32, size int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(needed) == 0 {
		h.store, h.probeSize = nil, 0
	}
	maps.DeleteFunc(h.followers, func(id int32, _ *failure) bool { return !needed[id] })
	return slices.Collect(maps.Keys(h.followers)), h.probeSize
}

// neededFollowers returns the followers in other zones of the relayed partitions that this broker leads.
func (r *Relay) neededFollowers() map[int32]bool {
	img, needed := r.opts.Image(), map[int32]bool{}
	for t, p := range img.BrokerPartitions(r.opts.NodeID, metadata.RoleLeader) {
		if metadata.Relayed(t.Configs) {
			for _, id := range r.remoteFollowers(img, p) {
				needed[id] = true
			}
		}
	}
	return needed
}

// Problems implements problem.Source. All are warnings, because the records are replicated anyway.
func (r *Relay) Problems() (problems []problem.Problem) {
	report := func(format string, args ...any) {
		problems = append(problems, problem.Problem{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(format, args...)})
	}
	if r.used.Load() {
		if why := r.unusable(); why != "" {
			report("zone.relay.enable has no effect, because %s", why)
		}
		if r.opts.Versioned() {
			report("the bucket of the zone relay has versioning, so it keeps a copy of every relayed record; " +
				"set zone.relay.url to a bucket without versioning, and delete the versions below zone.relay/")
		}
	}
	h := &r.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.store != nil {
		report("on broker %d, relayed topics are replicated directly between zones until the object store recovers: %v", r.opts.NodeID, h.store)
	}
	for _, id := range slices.Sorted(maps.Keys(h.followers)) {
		if f := h.followers[id]; f.persists() {
			report("relayed topics are replicated directly to broker %d, which cannot download them: %v", id, f.last)
		}
	}
	if h.store == nil && time.Since(h.shortage) < eventReport { // a failing store also fills the memory
		report("on broker %d, some records of relayed topics are replicated directly, because the %d MiB for held records were full; raise memory.limit",
			r.opts.NodeID, r.memory.limit/2>>20)
	}
	if h.store == nil && time.Since(h.timeout) < eventReport {
		report("some records of relayed topics are replicated directly, because the relay needed more than half of their request's timeout; " +
			"raise the producer's request timeout to 10 seconds, or lower zone.relay.linger.ms")
	}
	if h.store == nil && h.deletions.persists() {
		report("objects of the zone relay accumulate; allow their deletion, or set zone.relay.url to a bucket without a lock: %v", h.deletions.last)
	}
	return problems
}

// unusable returns why this broker can relay nothing, or "".
func (r *Relay) unusable() string {
	img := r.opts.Image()
	self := img.Broker(r.opts.NodeID)
	switch {
	case self == nil || self.ControllerOnly():
		return ""
	case self.Rack == "":
		return fmt.Sprintf("broker %d has no rack; set broker.rack to its zone", self.ID)
	case r.opts.Store == nil:
		return fmt.Sprintf("broker %d has no object store; set zone.relay.url or remote.storage.url", self.ID)
	case !slices.ContainsFunc(img.DataBrokers(), func(b *metadata.Broker) bool { return r.inOtherZone(img, b.ID) }):
		return "no broker is in another rack; set broker.rack to each broker's zone"
	}
	return ""
}
