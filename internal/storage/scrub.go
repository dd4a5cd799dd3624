package storage

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Most records are read soon after they were written, and then never again. Damage to them has to be found while other replicas are whole, and not all
// consumers make it known: some ask for a damaged batch only once. So all that is finished is read again, with its checksums, so slowly that nobody notices.
const (
	scrubAfter = time.Hour          // from the start to the first round
	scrubEvery = 7 * 24 * time.Hour // from the begin of a round to the next, if it does not take longer
	scrubBytes = 256 << 10          // of one read
	scrubPause = time.Second / 4    // after each read, at least
	scrubShare = 20                 // the pause is at least so many times as long as the read: a busy disk is left alone
)

// runScrub reads the finished segments of all logs, round after round, until ctx ends.
func (d *Directory) runScrub(ctx context.Context) {
	timer := time.NewTimer(scrubAfter)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		began, logs := time.Now(), d.Logs()
		first := rand.IntN(len(logs) + 1) // the process may end before the round does, each time
		for i := range logs {
			logs[(first+i)%len(logs)].scrub(ctx)
		}
		timer.Reset(scrubEvery - time.Since(began))
	}
}

// scrub reads the finished segments of a log, up to the first damage.
func (l *Log) scrub(ctx context.Context) {
	for from := l.Start(); ctx.Err() == nil; from = max(from, l.Start()) {
		began := time.Now()
		s, err := l.read(*l.segments.Load(), from, min(l.active().base, l.Flushed()), scrubBytes, true)
		if err == nil && s.Len == 0 {
			return
		}
		if err == nil {
			err = l.verify(s, from)
			_ = vfs.DropCache(s.File, s.Off, int64(s.Len)) // others have a better use for the memory
			s.Release()
		}
		if err != nil {
			l.suspect(from, scrubBytes)
			return
		}
		from = s.Next
		select {
		case <-ctx.Done():
		case <-time.After(max(scrubPause, scrubShare*time.Since(began))):
		}
	}
}
