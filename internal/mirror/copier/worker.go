package copier

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// idleWait is how long a fetch waits for records. New partitions wait as long to join it.
	idleWait = 500 * time.Millisecond
	// busyWait replaces idleWait while a partition waits for its followers or its comparison.
	busyWait = 20 * time.Millisecond
	// keepAliveInterval is below the idle timeouts of the client library and of common proxies.
	keepAliveInterval = 10 * time.Second

	// The size of a fetch follows that of the responses, so that an idle worker reserves little memory.
	smallestFetch = 64 << 10
	largestFetch  = 8 << 20
	// shares is the number of partitions that can fill a fetch together.
	shares = 4
)

// worker fetches the partitions that one broker of the source leads.
type worker struct {
	queue
	l *link

	// These belong to run. The peer's partitions are in the order of the next request.
	peer
	size      int
	compared  bool // the last pass has compared logs
	turns     turns
	fetchedAt time.Time
	polledAt  time.Time // when a fetch last included the partitions that wait for disk space or for followers

	leaderCheck leaderCheck
}

func newWorker(l *link, broker int32) *worker {
	return &worker{
		queue: queue{wake: make(chan struct{}, 1)}, l: l, size: smallestFetch,
		peer: peer{ctx: l.ctx, memory: l.m.o.Memory, throttle: l.throttle, broker: broker, allowance: largestFetch},
	}
}

func (w *worker) run() {
	for ctx := w.l.ctx; ctx.Err() == nil; {
		w.partitions = slices.DeleteFunc(append(w.partitions, w.take()...), func(p *partition) bool {
			idle := !p.active()
			if idle {
				w.l.add(p)
			}
			return idle
		})
		if len(w.partitions) == 0 {
			select {
			case <-ctx.Done():
			case <-w.wake:
			}
		} else if rest := w.l.throttle.Charge(0); rest > 0 && !w.compared { // a wait could outlast the connection of a comparison
			w.rest(rest)
		} else if err := w.pass(); err != nil {
			w.l.retry(err, w.partitions...)
			w.compared = false
			w.partitions, w.size = nil, smallestFetch // a large response may have timed out
		}
	}
}

// pass compares the logs that need it, or fetches once. The two take turns. An error concerns all partitions that remain.
func (w *worker) pass() error {
	w.l.m.busy.Add(1)
	defer w.l.m.busy.Add(-1)
	client, err := w.l.m.o.Sources.Client(w.l.name)
	if err != nil {
		return err
	}
	if err := w.checkLeader(client); err != nil {
		return err
	}
	connects := client.Connects(w.broker)
	var unverified []*partition
	for _, p := range w.partitions {
		if p.verified = p.verified && p.connects == connects && client == w.client; !p.verified {
			unverified = append(unverified, p)
		}
	}
	w.client, w.compared = client, len(unverified) > 0 && !w.compared
	if w.compared {
		return w.verify(unverified)
	}
	w.fetchedAt = time.Now()
	return w.fetch(connects)
}

// rest waits for the rate limit. An empty fetch keeps the connection open, because its successor would need a comparison.
func (w *worker) rest(d time.Duration) {
	if w.client != nil && time.Since(w.fetchedAt) >= keepAliveInterval {
		w.fetchedAt = time.Now()
		_, _ = w.Request(w.ctx, w.versioned(newFetchRequest(0))) // the next pass notices a failure
		return
	}
	_ = clock.Sleep(w.ctx, min(d, idleWait))
}

// keep returns the partitions of a list that pass a check. The others go back to the link.
func (w *worker) keep(list []*partition, check func(*partition) error) []*partition {
	failed := map[*partition]bool{}
	list = w.l.keep(slices.Clone(list), func(p *partition) error {
		err := check(p)
		if err != nil {
			failed[p] = true
		}
		return err
	})
	if len(failed) > 0 {
		w.partitions = slices.DeleteFunc(w.partitions, func(p *partition) bool { return failed[p] })
	}
	return list
}

// sizeLimit returns the size of the largest fetch that suits the memory account and the rate limit.
func (w *worker) sizeLimit() int {
	return w.l.m.sizeLimit(w.l.rate.Load())
}

// sizeLimit divides half of the memory account among the workers. They hold their shares while a source is slow or hangs,
// and the local clients need the rest.
func (m *Manager) sizeLimit(rate int64) int {
	limit := min(largestFetch, m.o.Memory.Limit()/max(2*m.busy.Load(), 16))
	if rate > 0 {
		limit = min(limit, rate/4)
	}
	return int(max(limit, smallestFetch))
}

// window limits how far a leader's log gets ahead of its followers, which would otherwise leave the ISR.
type window struct {
	ends  []int64 // of the uncommitted appends
	sizes []int
	bytes int
}

const windowBytes = 16 << 20

func (w *window) add(end int64, size int) {
	w.ends, w.sizes, w.bytes = append(w.ends, end), append(w.sizes, size), w.bytes+size
}

func (w *window) full(highWatermark int64) bool {
	for len(w.ends) > 0 && w.ends[0] <= highWatermark {
		w.ends, w.sizes, w.bytes = w.ends[1:], w.sizes[1:], w.bytes-w.sizes[0]
	}
	return w.bytes >= windowBytes
}
