package storage

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Most records are read soon after they are written, and never again. The scrub rereads them slowly, to find
// corruption while other replicas are still intact.
const (
	probeAfter = 10 * time.Second   // the delay from startup to the check for missing and truncated segments
	scrubAfter = time.Hour          // the pause before the scrub looks for logs that are due
	scrubEvery = 7 * 24 * time.Hour // the time between the starts of two rounds, unless a round takes longer
	scrubBytes = 256 << 10          // the maximum size of a read, unless its first batch is larger
	scrubPause = time.Second / 4    // the minimum pause after each successful read of the scrub
	scrubShare = 20                 // a pause is at least this many times as long as its read, to spare a busy disk
)

// runScrub verifies all logs, round after round, until ctx ends.
func (d *Directory) runScrub(ctx context.Context) {
	if clock.Sleep(ctx, probeAfter) != nil {
		return
	}
	for _, l := range d.Logs() {
		l.probe(ctx)
	}
	for nextRound := time.Now(); clock.Sleep(ctx, scrubAfter) == nil; {
		logs := d.Logs()
		if now := time.Now(); !now.Before(nextRound) {
			nextRound = now.Add(scrubEvery)
			for _, l := range logs {
				l.health.scrubDue.Store(true)
			}
		}
		first := rand.IntN(len(logs) + 1) // start at a random log, because the process may exit before it completes a round
		for i := range logs {
			if l := logs[(first+i)%len(logs)]; l.health.scrubDue.Load() {
				l.scrub(ctx)
				l.health.scrubDue.Store(l.Err() != nil) // Reopen passes it on
			}
		}
	}
}

// probe verifies the last batch before each segment boundary, except among recently written records. Recovery
// trusts the sealed segments below the recovery point, so it may not notice that one is truncated or missing.
func (l *Log) probe(ctx context.Context) {
	for _, s := range (*l.segments.Load())[1:] {
		if s.base > l.health.trust.written.Load() || l.Err() != nil {
			return
		}
		began := time.Now()
		slice, _ := l.ReadVerified(s.base-1, s.base, 1, true) // the read itself records any corrupt range
		slice.Release()
		if clock.Sleep(ctx, scrubShare*time.Since(began)) != nil {
			return
		}
	}
}

// scrub verifies the flushed local records of a log. It continues past corrupt ranges, which the reads record,
// and stops at any other error.
func (l *Log) scrub(ctx context.Context) {
	for from, to := l.LocalStart(), l.Flushed(); ctx.Err() == nil && l.Err() == nil; from = max(from, l.LocalStart()) {
		began := time.Now()
		s, err := l.ReadVerified(from, to, scrubBytes, true)
		if bad, ok := errors.AsType[*segment.RangeError](err); ok {
			from = bad.To
			continue
		}
		if s.Len == 0 {
			return
		}
		if s.Next < l.health.trust.written.Load() {
			_ = vfs.DropCache(s.File, s.Off, int64(s.Len)) // keep old records from displacing hot ones in the page cache
		}
		s.Release()
		from = s.Next
		_ = clock.Sleep(ctx, max(scrubPause, scrubShare*time.Since(began)))
	}
}
