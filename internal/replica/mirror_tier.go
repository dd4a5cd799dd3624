package replica

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
)

// This file has what a Copy needs for a tiered log. The log start of such a log is in its tier pointer, so the copy
// commits its source's log start there. The replicas then follow the pointer.

// sourceStartPause separates the commits of source log starts. A commit can void a partition's first upload.
const sourceStartPause = time.Second

func (m *Manager) queueSourceStart(c *Copy, offset int64) {
	m.mu.Lock()
	m.sourceStarts[c] = offset
	m.mu.Unlock()
	chans.Signal(m.sourceWake)
}

// commitSourceStarts is the goroutine of Run that commits the queued log starts. It does not retry, because the next
// fetch from the source queues an offset again.
func (m *Manager) commitSourceStarts(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.sourceWake:
		}
		var moves []Move
		m.mu.Lock()
		for c, offset := range m.sourceStarts {
			moves = append(moves, Move{Copy: c, Offset: offset})
		}
		clear(m.sourceStarts)
		m.mu.Unlock()
		commitTieredStarts(ctx, moves)
		if clock.Sleep(ctx, sourceStartPause) != nil {
			return
		}
	}
}

// commitTieredStarts raises the tier pointers of the tiered logs to the offsets of their moves, and sets Err.
func commitTieredStarts(ctx context.Context, moves []Move) {
	var commits errgroup.Group
	commits.SetLimit(concurrentStarts)
	for i := range moves {
		move := &moves[i]
		if c := move.Copy; c.log.Options().Tiered {
			commits.Go(func() error {
				move.Err = c.partition.raiseTieredStart(ctx, c.epoch, move.Offset)
				return nil
			})
		}
	}
	_ = commits.Wait() // each move has its own error
}

// remoteHeader returns the header of the uploaded batch that has an offset. It returns ErrDownloading until the
// batch is cached.
func (c *Copy) remoteHeader(offset int64) (record.Batch, error) {
	s, _, err := c.partition.readRemote(c.log, RemoteRead{From: offset, Below: offset + 1, MaxBytes: record.HeaderSize, MinOne: true})
	if err != nil {
		return nil, err
	}
	return headerOf(s)
}
