package broker

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
)

const (
	// heldWeight is the number of requests over which the moving average cadence.held is taken. maxHeld caps
	// the timestamp span that one request contributes.
	heldWeight = 16
	maxHeld    = 100 * time.Millisecond
	// patienceFactor converts cadence.held to an estimate of the producer's linger time: two records that
	// arrive at random within one linger period are on average a third of the period apart. A delay of that
	// length also keeps the producer below the usual limit of five requests in flight.
	patienceFactor = 3
	// A producer is considered asynchronous for pipeliningLasts after it has sent a request while another was
	// in flight. Requests within splitWrite of each other may be parts of one synchronous write.
	pipeliningLasts = 10 * time.Second
	splitWrite      = time.Millisecond
	// largeBatch is the average batch size above which a request does not linger. Batches that large are synced
	// in their own segment files, so they cannot share a flush.
	largeBatch = 8 << 10
)

// cadence estimates how long the producer of a connection holds records back to batch them. The estimate is
// called the producer's patience: the broker may delay the appends by that much, so that more of them share a
// flush. The patience is zero for a producer that sends each record immediately, or that needs a response to
// continue.
type cadence struct {
	mu          sync.Mutex
	held        time.Duration // moving average of the time between a request's first and last record
	last        time.Time     // time of the last request or response
	pipelined   time.Time     // time of the last request that arrived while another was in flight
	outstanding int
}

// request records a request whose first and last records are span apart, and returns the producer's patience.
func (c *cadence) request(now time.Time, span time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Use the span only up to the producer's idle time. Any more is a backlog, or comes from event timestamps.
	idle := now.Sub(c.last)
	if c.outstanding > 0 && idle >= splitWrite {
		c.pipelined = now
	}
	if now.Sub(c.pipelined) >= pipeliningLasts {
		idle -= span // a synchronous producer may have started on these records only after the last response
	}
	c.last = now
	c.outstanding++
	c.held += (max(0, min(span, idle)) - c.held) / heldWeight
	return patienceFactor * c.held
}

// synchronous reports whether the producer waits for each response before it sends another request.
func (c *cadence) synchronous() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outstanding == 1 && c.last.Sub(c.pipelined) >= pipeliningLasts
}

// response records the response to a request, before it is written.
func (c *cadence) response(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = now
	c.outstanding--
}

// timestamps is the range of a request's record timestamps. Only its length is used, so the producer's clock may
// be wrong.
type timestamps struct{ first, last int64 }

var noTimestamps = timestamps{first: math.MaxInt64}

func (t *timestamps) add(b record.Batch) {
	if first := b.BaseTimestamp(); first >= 0 {
		t.first, t.last = min(t.first, first), max(t.last, b.MaxTimestamp())
	}
}

func (t timestamps) span() time.Duration {
	return time.Duration(min(max(t.last-t.first, 0), maxHeld.Milliseconds())) * time.Millisecond
}

// linger lets a request's appends wait for other appends to share their flush, for up to the producer's
// patience (see cadence). There is no wait for a transactional request, because the delay would hold up the
// commit. There is also none for large batches or with write.caching, which have no flush to share.
func (s *session) linger(r *produceRequest) {
	patience := s.cadence.request(s.pending.start, r.timestamps.span())
	caches := func(t target) bool { return t.partition.Config().WriteCaching }
	if r.body.TransactionalID != nil || r.size > largeBatch*len(r.targets) || slices.ContainsFunc(r.targets, caches) {
		patience = 0
	}
	s.pending.notify.Linger(patience)
}
