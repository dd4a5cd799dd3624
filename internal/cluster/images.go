package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// digestRing is the number of images whose digests are kept, to compare them with the
// digests in other nodes' heartbeats.
const digestRing = 1024

// images delivers the FSM's images to the subscribers.
//
// Three images are involved:
//   - The FSM holds the image after the last applied entry. It moves backward when a snapshot is restored and
//     entries are replayed.
//   - latest is the next image to deliver. It never moves backward, because publish ignores images that are not
//     newer.
//   - current is the image that Cluster.Image returns. Once delivery has started, every subscriber has seen it,
//     so a broker never shows a client a partition that its own replica manager does not know.
//
// Only the publisher, the goroutine of run, calls subscribers and writes current and delivered. While a
// subscriber is slow, the deltas of new images are merged, not queued.
type images struct {
	current     atomic.Pointer[metadata.Image]
	delivered   atomic.Uint64         // index of the last image that subscribers were called with
	subscribers []metadata.Subscriber // fixed before run

	mu     sync.Mutex
	latest *metadata.Image
	// delta holds the changes from lastTaken to latest. It is nil if they are not all known, as after a
	// snapshot was restored; the publisher then computes it with metadata.Diff.
	delta     *metadata.Delta
	lastTaken *metadata.Image // the image that the publisher took last
	// pendingSince is when latest started to wait for delivery, or zero if nothing is waiting.
	pendingSince time.Time
	// delivering enables the calls to subscribers. It is false until this broker is registered, so that no
	// subscriber sees a partly replayed log.
	delivering bool
	changed    chan struct{} // closed and replaced when current has changed
	digests    [digestRing]digests

	wake chan struct{} // signals that the publisher has work
}

// digests holds the overall and per-shard digests of the image at an index.
type digests struct {
	index  uint64
	sum    uint64
	shards []uint64
}

func newImages() *images {
	i := &images{changed: make(chan struct{}), wake: make(chan struct{}, 1)}
	empty := metadata.Empty()
	i.current.Store(empty)
	i.latest, i.lastTaken, i.delta = empty, empty, &metadata.Delta{}
	return i
}

// publish queues img for delivery. The FSM derived it by applying delta to from. delta is nil if img was
// restored from a snapshot.
func (i *images) publish(from, img *metadata.Image, delta *metadata.Delta) {
	i.mu.Lock()
	defer i.mu.Unlock()
	d := &i.digests[img.Index()%digestRing]
	if d.index != img.Index() || d.shards == nil {
		*d = digests{img.Index(), img.Digest(), img.ShardDigests()}
	} else if invariant.Enabled {
		invariant.Check(d.sum == img.Digest(), "replay-is-deterministic", "a replay made another image of index %d", img.Index())
	}
	if img.Index() <= i.latest.Index() {
		return // replayed, or restored from an older snapshot
	}
	switch {
	case delta == nil || from != i.latest:
		i.delta = nil
	case i.delta != nil:
		i.delta.Merge(delta)
	}
	if i.pendingSince.IsZero() {
		i.pendingSince = time.Now()
	}
	i.latest = img
	chans.Signal(i.wake)
}

// pendingFor returns how long the latest image has waited for its delivery.
func (i *images) pendingFor() time.Duration {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.pendingSince.IsZero() {
		return 0
	}
	return time.Since(i.pendingSince)
}

// startDelivery lets the publisher call the subscribers, from the latest image on.
func (i *images) startDelivery() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.delivering = true
	chans.Signal(i.wake)
}

// run is the publisher. For each image, in index order, it calls onImage and then, once delivery has started,
// the subscribers. It exits when ctx is done, as the last goroutine of the package.
func (i *images) run(ctx context.Context, onImage func(from, img *metadata.Image)) {
	first := true // no subscriber was called yet
	last := metadata.Empty()
	for {
		select {
		case <-ctx.Done():
			return
		case <-i.wake:
		}
		i.mu.Lock()
		img, delta, from, delivering := i.latest, i.delta, i.lastTaken, i.delivering
		i.lastTaken, i.delta = img, &metadata.Delta{}
		i.mu.Unlock()
		onImage(last, img)
		last = img
		if delivering && (first || img != from) {
			if first {
				from, delta, first = metadata.Empty(), nil, false
			}
			if delta == nil {
				delta = metadata.Diff(from, img)
			}
			for _, s := range i.subscribers {
				s.OnImage(img, delta)
			}
			i.delivered.Store(img.Index())
		}
		i.current.Store(img)
		i.mu.Lock()
		i.pendingSince = time.Time{}
		if i.latest != img {
			i.pendingSince = time.Now()
		}
		close(i.changed)
		i.changed = make(chan struct{})
		i.mu.Unlock()
	}
}

// await waits until ok returns true. It calls ok again after each change of current.
func (i *images) await(ctx context.Context, ok func() bool) error {
	for {
		i.mu.Lock()
		changed := i.changed
		i.mu.Unlock()
		if ok() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitIndex waits until the current image holds the entry at index.
func (i *images) awaitIndex(ctx context.Context, index uint64) error {
	return i.await(ctx, func() bool { return i.current.Load().Index() >= index })
}

// digestAt returns the digests of the image at index, if they are still kept.
func (i *images) digestAt(index uint64) (digests, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	d := i.digests[index%digestRing]
	return d, d.index == index && d.shards != nil
}
