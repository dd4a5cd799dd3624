package fetch

import (
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// confirmInterval is how often a partition with fetches confirms its state epoch. That reveals a reset to a
// member that was removed from its group and has kept its session.
const confirmInterval = 30 * time.Second

// downloadPause is how long a retry yields to other records if its batch is not yet downloaded.
const downloadPause = 500 * time.Millisecond

// demand is what remains of a fetch's limits.
type demand struct {
	delivery.Demand
	maxBytes int
	minOne   bool // the first batch may exceed maxBytes
}

// acquired is the records that a fetch has acquired from a partition.
type acquired struct {
	delivery.Acquisition
	batches storage.Slice
	retry   bool // nothing was acquired, but another attempt would read other offsets
	// postponed is a retry that must follow immediately, because the other offsets come first only for downloadPause.
	postponed bool
}

// window is the part of the log that has the next available records.
type window struct {
	first, last int64
	retry       bool // the first record has returned from a backoff
	final       bool // the first record has one delivery left
	alone       bool // and no other record is acquired with it
	committed   bool
	leaderEpoch int32
	nowMillis   int64 // the wall clock before the read
}

// window reports false if the session can acquire nothing now.
func (p *partition) window(s *session, maxRecords int) (w window, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.servesLocked(s) {
		return w, false
	}
	p.confirmIfDueLocked()
	w.first, w.last, ok = p.state.Wanted(maxRecords)
	w.retry = p.state.Retrying(w.first)
	w.final, w.alone = p.state.LastDelivery(w.first)
	w.committed, w.leaderEpoch = p.settings.ReadCommitted, p.leaderEpoch.Load()
	w.nowMillis = p.m.o.Clock.NowMillis()
	return w, ok && w.first < p.source.HighWatermark() && !p.source.Opening()
}

// servesLocked reports whether the session may acquire records. A leader that may have been replaced delivers
// none, because its successor may already have confirmed their acceptance.
func (p *partition) servesLocked(s *session) bool {
	awaited, joined := p.sessions[s]
	return joined && p.read >= awaited && p.refreshLocked() && !p.source.Superseded()
}

func (p *partition) readLog(w window, maxBytes int) (replica.ReadResult, error) {
	return p.source.ReadLeader(replica.ReadRequest{
		Offset: w.first, LeaderEpoch: w.leaderEpoch, LastFetchedEpoch: -1, MaxBytes: maxBytes, MinOne: true, Committed: w.committed,
	})
}

// available returns the bytes that follow the first available record, up to enough. An error counts as enough,
// so that acquire reports it. So does a due retry: a fetch may carry only one, and new records wait behind them all.
func (p *partition) available(s *session, enough int) int {
	w, ok := p.window(s, 1)
	switch {
	case !ok:
		return 0
	case w.retry:
		return enough
	}
	r, err := p.readLog(w, enough)
	r.Records.Release()
	if err != nil || r.More {
		return enough
	}
	return r.Records.Len
}

// acquire locks records for a session, and returns the record batches that contain them.
func (p *partition) acquire(s *session, d demand) (acquired, error) {
	select {
	case p.reading <- struct{}{}:
		defer func() { <-p.reading }()
	case <-p.ctx.Done():
		return acquired{retry: true}, nil
	}
	w, ok := p.window(s, d.MaxRecords)
	if !ok {
		return acquired{}, nil
	}
	r, err := p.readLog(w, d.maxBytes)
	if _, epoch := p.source.LeaderEpoch(); errors.Is(err, storage.ErrOutOfRange) || err != nil && epoch != w.leaderEpoch {
		// The log start offset or the leader epoch has just changed.
		return acquired{retry: true}, nil
	}
	if r.Cold && p.postponeTiered() {
		return acquired{retry: true, postponed: true}, nil
	}
	if err != nil || r.Cold || r.Records.Len > d.maxBytes && !d.minOne {
		r.Records.Release()
		return acquired{}, err
	}
	l := layouts.Get().(*layout)
	defer layouts.Put(l)
	if err := p.describe(l, &r, w); err != nil {
		r.Records.Release()
		switch {
		case errors.Is(err, storage.ErrOutOfRange):
			return acquired{retry: true}, nil
		case errors.Is(err, replica.ErrDownloading): // the end of the download wakes the fetch
			return acquired{}, nil
		}
		return acquired{}, err
	}
	a := p.lock(s, d.Demand, l.extents)
	if a.Records == 0 {
		r.Records.Release()
		next, ok := p.window(s, 1)
		return acquired{retry: ok && next.first != w.first}, nil
	}
	p.m.metrics.countDeliveries(a)
	return acquired{Acquisition: a, batches: l.narrow(r.Records, a.Ranges[0].First, a.Ranges[len(a.Ranges)-1].Last)}, nil
}

// verifiedFor is how long fetches rely on a verification, so that many small ones do not each verify the same batches.
const verifiedFor = time.Second

// verifiedRange is offsets whose batches were intact at a time.
type verifiedRange struct {
	from, end int64
	at        time.Time
}

func (v verifiedRange) covers(l *layout) bool {
	n := len(l.extents)
	return n > 0 && v.from <= l.extents[0].First && l.extents[n-1].Last < v.end && time.Since(v.at) < verifiedFor
}

// describe scans the result of a read, which may be unverified, and limits it to intact batches. Corruption would lose
// records: Java's consumer rejects a corrupt batch, and no consumer checks a gap that the headers show. A gap and a record's
// last delivery never rely on an earlier verification.
func (p *partition) describe(l *layout, r *replica.ReadResult, w window) error {
	err := l.scan(r, w)
	if err == nil && (!l.regular || w.final || !p.verified.covers(l)) {
		size := max(l.scanned, readAhead) // with room for empty batches that the first read has skipped
		if w.alone {
			size = 1
		}
		if err := p.source.Verify(r, w.first, size); err != nil {
			return err
		}
		p.verified = verifiedRange{w.first, r.Records.Next, time.Now()}
		if !l.describes(r.Records) {
			err = l.scan(r, w)
		}
	}
	if err != nil {
		p.source.Suspect(w.first)
	}
	return err
}

// postponeTiered keeps retries that wait for the object store from holding up other records. It reports whether
// there were any.
func (p *partition) postponeTiered() bool {
	offsets, err := p.source.Offsets()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || !p.refreshLocked() || !p.state.Postpone(p.m.now(), downloadPause, offsets.LocalStart, p.source.HighWatermark()) {
		return false
	}
	p.changedLocked()
	return true
}

func (p *partition) lock(s *session, d delivery.Demand, log []delivery.Extent) delivery.Acquisition {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.servesLocked(s) {
		return delivery.Acquisition{}
	}
	defer p.scheduleLocked()
	return p.state.Acquire(p.m.now(), d, log)
}
