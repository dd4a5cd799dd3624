package backup

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// maxSpread bounds how long pacing delays a point. It is below roundTime, so that pacing leaves no backlog.
	maxSpread = roundTime / 2
	// minPace is the lowest rate in bytes per second, so that small uploads do not wait.
	minPace = 4 << 20
	// minPause limits the number of wakeups.
	minPause = 5 * time.Millisecond
	// passes is how often an upload reads each byte: to verify its batch, for the store's checksum, and to send it.
	passes = 3
)

// pacer spreads the work of an upload over a period. All brokers upload at the same moment, and at full speed they
// would take the CPU and the network from their clients. An upload that is behind its schedule never waits, so pacing
// adds at most the period to it. A pacer is safe for concurrent use.
type pacer struct {
	ctx    context.Context
	began  time.Time
	period time.Duration
	total  int64 // bytes to read, in all passes
	done   atomic.Int64
}

// newPacer returns a pacer for an upload of size bytes. Once ctx is done, the pacer does not wait.
func newPacer(ctx context.Context, size int64, period time.Duration) *pacer {
	seconds := min(period.Seconds(), float64(size)/minPace)
	return &pacer{ctx: ctx, began: time.Now(), period: time.Duration(seconds * float64(time.Second)), total: max(passes*size, 1)}
}

// advance records that n bytes were read, and waits if the upload is ahead of its schedule.
func (p *pacer) advance(n int64) {
	progress := min(float64(p.done.Add(n))/float64(p.total), 1)
	if ahead := time.Duration(progress*float64(p.period)) - time.Since(p.began); ahead >= minPause {
		_ = clock.Sleep(p.ctx, ahead) // the upload checks ctx
	}
}

// pacedReader counts reads as the progress of an upload.
type pacedReader struct {
	src   io.ReaderAt
	pacer *pacer
}

// ReadAt implements io.ReaderAt.
func (r pacedReader) ReadAt(p []byte, pos int64) (int, error) {
	n, err := r.src.ReadAt(p, pos)
	r.pacer.advance(int64(n))
	return n, err
}
