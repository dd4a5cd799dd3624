package broker

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
)

const (
	// heldWeight is the number of requests over which cadence averages, and maxHeld bounds the effect of one.
	heldWeight = 16
	maxHeld    = 100 * time.Millisecond
	// patienceFactor converts that average to the producer's linger time: two records that fall into one period
	// at random are a third of it apart. It also keeps fewer than the usual limit of five requests in flight.
	patienceFactor = 3
	// A producer is considered asynchronous for pipeliningLasts after it has sent a request while another was
	// in flight. Requests within splitWrite of each other may be parts of one synchronous write.
	pipeliningLasts = 10 * time.Second
	splitWrite      = time.Millisecond
	// largeBatch is the average size from which batches are synced in their segments, and share no flush.
	largeBatch = 8 << 10
)

// cadence estimates how long the producer of a connection holds records back to batch them. The broker may hold
// them for as long again. A producer that sends each record immediately, or needs a response to continue, has no
// such patience.
type cadence struct {
	mu          sync.Mutex
	held        time.Duration // the moving average of the spans
	last        time.Time     // of the last request or response
	pipelined   time.Time     // of the last request that overlapped another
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
		idle -= span // it may have needed the last response to start on these records
	}
	c.last = now
	c.outstanding++
	c.held += (max(0, min(span, idle)) - c.held) / heldWeight
	return patienceFactor * c.held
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

// linger lets the appends of a request wait for others, as far as its producer accepts that. A transaction waits
// for its records before it commits, and with write.caching there is no flush to share.
func (s *session) linger(r *produceRequest) {
	patience := s.cadence.request(s.pending.start, r.timestamps.span())
	caches := func(t target) bool { return t.partition.Config().WriteCaching }
	if r.body.TransactionalID != nil || r.size > largeBatch*len(r.targets) || slices.ContainsFunc(r.targets, caches) {
		patience = 0
	}
	s.pending.notify.Linger(patience)
}
