package storage

import (
	"math"
	"sync"
	"time"
)

const (
	// maxRepeatedReads is how often consecutive reads must repeat at the same offset before its records are
	// verified; see also repeatedFor. Recent records go to consumers without a checksum check, and a consumer
	// that finds a corrupt batch requests it over and over.
	maxRepeatedReads = 8
	// repeatedFor is how long the reads of one offset must repeat before its records are verified, because many
	// consumers may read the same new records at the same time.
	repeatedFor = 2 * time.Second
	// maxReaders is how many readers of a log are tracked separately.
	maxReaders = 8
)

// readers tracks the positions of a log's readers, so that a stuck reader is noticed among others. Readers
// that have caught up share the first slot, because their offsets keep changing while records are written.
type readers struct {
	mu  sync.Mutex
	all *[maxReaders]reader // nil until the first read
}

// reader is one reader of the log, or several at the same offset.
type reader struct {
	from, next int64         // start and end offset of the last read; next is 0 if there was none
	repeats    int           // earlier consecutive reads that started at from; negative once reported as stuck
	since      time.Duration // time of the first read at from, relative to Directory.opened
	last       time.Duration // time of the last read
}

// note records a read, and reports whether its records should be verified. behind is set if the read ended
// before its upper bound, so that the reader has more to fetch.
func (r *readers) note(from, next int64, behind bool, now time.Duration) (stuck bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = new([maxReaders]reader)
	}
	p := r.find(from, behind)
	if p.from == from && p.next > 0 {
		p.repeats++
	} else {
		*p = reader{from: from, since: now}
	}
	p.next, p.last = next, now
	stuck = p.repeats >= maxRepeatedReads && now-p.since >= repeatedFor
	if stuck {
		p.repeats = math.MinInt32 // report a stuck reader only once
	}
	return stuck
}

// find returns the slot of the reader whose last read also started at from. If there is none, a reader that is
// not behind gets the shared first slot. A reader that is behind gets the slot of the read that it continues, or
// else the least recently used one.
func (r *readers) find(from int64, behind bool) *reader {
	for i := range r.all {
		if p := &r.all[i]; p.from == from && p.next > 0 {
			return p
		}
	}
	if !behind {
		return &r.all[0]
	}
	oldest := &r.all[1]
	for i := range r.all[1:] {
		p := &r.all[1+i]
		if p.from < from && from <= p.next {
			return p
		}
		if p.last < oldest.last {
			oldest = p
		}
	}
	return oldest
}
