package txn

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Upper bounds of the memory behind the parts of the state, without their strings.
const (
	idBytes        = 320     // the entry, its list element and its map slot
	openBytes      = 8 << 10 // the timer, and the goroutine that writes the markers
	topicBytes     = 16      // rounding of the name's allocation
	partitionBytes = 32
)

// footprint estimates the memory of a transactional id.
func footprint(id string, md *Metadata) int64 {
	n := idBytes + len(id) + len(id)/4
	if md.State.open() {
		n += openBytes + md.Partitions.size()
	}
	return int64(n)
}

// Footprint returns what a transactional id with this state adds to a Usage.
func (md *Metadata) Footprint(id string) int64 { return footprint(id, md) }

// NewIDLimit returns the part of a Usage's limit up to which it admits new ids.
func NewIDLimit(limit int64) int64 { return limit - limit/4 }

// size bounds the bytes that the set takes, in memory and in a record.
func (s Partitions) size() int {
	n := len(s) * partitionBytes
	for i, p := range s {
		if i == 0 || p.Topic != s[i-1].Topic {
			n += topicBytes + len(p.Topic)
		}
	}
	return n
}

// Usage adds up the state of a broker's machines, for the memory limit and for metrics. It is safe for concurrent use.
//
// The limit applies to requests only. A shard loads all ids in its log.
type Usage struct {
	limit int64
	bytes atomic.Int64

	timeouts, expired, rejected prometheus.Counter

	mu     sync.Mutex
	shares map[*share]struct{}
}

// share is one machine's part of the Usage.
type share struct {
	// These belong to the machine. charged is the part of bytes that Usage.bytes includes.
	bytes, charged int64

	mu        sync.Mutex
	ids, open int
	oldest    time.Time // start of the oldest open transaction, if there is one
}

// NewUsage returns a Usage with a limit in bytes. It registers its metrics with reg, unless that is nil.
func NewUsage(limit int64, reg prometheus.Registerer) *Usage {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "chronik_txn_" + name, Help: help})
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "chronik_txn_" + name, Help: help}, value)
	}
	u := &Usage{
		limit: limit, shares: map[*share]struct{}{},
		timeouts: counter("timeouts_total", "Transactions aborted because they exceeded their timeout."),
		expired:  counter("expired_ids_total", "Transactional ids removed because they were idle."),
		rejected: counter("memory_limit_hits_total", "Times that a new transactional id or partition did not fit into the coordinator's memory."),
	}
	if reg != nil {
		reg.MustRegister(u.timeouts, u.expired, u.rejected,
			gauge("ids", "Transactional ids that this broker coordinates.", func() float64 { return float64(u.totals().ids) }),
			gauge("open_transactions", "Transactions of this coordinator that are ongoing or waiting for their markers.",
				func() float64 { return float64(u.totals().open) }),
			gauge("oldest_open_seconds", "Age of this coordinator's oldest open transaction, or 0.",
				func() float64 { return u.totals().oldest.Seconds() }),
			gauge("memory_bytes", "Estimated memory of transactional ids and open transactions.", func() float64 { return float64(u.bytes.Load()) }),
			gauge("memory_limit_bytes", "Limit of chronik_txn_memory_bytes. New transactional ids may use three quarters of it.",
				func() float64 { return float64(limit) }),
		)
	}
	return u
}

// admitID leaves a quarter of the limit to the transactions of existing ids, so that new ids cannot stall them.
func (u *Usage) admitID(bytes int64) error { return u.admit(bytes, NewIDLimit(u.limit)) }

func (u *Usage) admitPartitions(bytes int64) error { return u.admit(bytes, u.limit) }

func (u *Usage) admit(bytes, limit int64) error {
	if u.bytes.Load()+bytes > limit {
		u.rejected.Inc()
		return ErrNoRoom
	}
	return nil
}

func (u *Usage) join(s *share) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.shares[s] = struct{}{}
}

func (u *Usage) leave(s *share) {
	u.bytes.Add(-s.charged)
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.shares, s)
}

type totals struct {
	ids, open int
	oldest    time.Duration
}

func (u *Usage) totals() (t totals) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for s := range u.shares {
		s.mu.Lock()
		t.ids, t.open = t.ids+s.ids, t.open+s.open
		if s.open > 0 {
			t.oldest = max(t.oldest, time.Since(s.oldest))
		}
		s.mu.Unlock()
	}
	return t
}

// publish reports the machine's state to the Usage. A machine that is still loading may be discarded without Unload, so
// it reports nothing.
func (m *Machine) publish() {
	if !m.loaded {
		return
	}
	s := &m.share
	m.o.Usage.bytes.Add(s.bytes - s.charged)
	s.charged = s.bytes
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids, s.open = len(m.ids), m.open.Len()
	if first := m.open.Front(); first != nil {
		s.oldest = m.o.Started.Time.Add(first.Value.(*entry).since)
	}
}
