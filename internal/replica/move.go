package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// A move to another data directory ends with a short pause. The replica stops serving, its log is closed, and the
// copy is completed. Both directories then have the same records, so the metadata alone decides which one remains,
// also after a crash. The replica continues in a new leader epoch, so that nothing keeps using the closed log.

// ErrNotMovable means that a replica cannot be paused now, for example because its log is being opened.
var ErrNotMovable = errors.New("replica: the replica cannot be moved now")

// errPaused is the ErrNotLeader of a write that was not attempted, because the log is paused or being opened.
var errPaused = fmt.Errorf("%w", ErrNotLeader)

// maxPauseWait is how long after the start of a pause writes stop waiting for its end, because a disk or the controller
// has stalled.
const maxPauseWait = 3 * time.Second

// pause is the state of a paused replica. Partition.mu guards it.
type pause struct {
	epoch    int32 // the leader epoch in which the log was closed
	reported bool  // the image has the controller's decision
}

// MovableLog returns the partition's log if it is in service, and in the directory that the metadata names. That includes
// a log that is being restored: its size was unknown when it was placed, and the restore continues in the new epoch.
func (p *Partition) MovableLog() *storage.Log {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.movableLogLocked()
}

func (p *Partition) movableLogLocked() *storage.Log {
	v := p.view.Load()
	if p.log == nil || p.released || p.failed != nil || p.corrupt != nil || p.want.deleted || v.err == ErrOpening ||
		v.access == metadata.AccessTruncating || p.log.Err() != nil || p.log.Directory().ID() != p.want.directory {
		return nil
	}
	return p.log
}

// RecopyLog is Recopy for a log that a move cannot read. It does nothing and returns false if the partition no longer
// uses that log, or if writes cannot continue without this replica.
func (p *Partition) RecopyLog(log *storage.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log != log || p.released || p.failed != nil || !p.spareLocked() {
		return false
	}
	p.corrupt = storage.ErrMoveSource
	p.manager.enqueueFailed(p)
	return true
}

// FinishMove completes a move whose copy of a log has nearly caught up, and returns when the controller has
// decided. Unless it returns nil, the replica probably stays where it was.
func (m *Manager) FinishMove(ctx context.Context, p *Partition, log *storage.Log, move *storage.Move) error {
	if !m.opts.Lease() { // without a controller, the pause would not end
		return ErrNotMovable
	}
	var paused *pause
	if err := m.onRun(ctx, func() { paused = p.pause(log) }); err != nil {
		return err
	}
	if paused == nil {
		return ErrNotMovable
	}
	result := Created{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Index, Directory: move.Destination().ID()}
	_, failure := move.Finish(ctx, log)
	if failure != nil {
		result.Directory = log.Directory().ID()
	}
	if err := m.reportMove(ctx, result); err != nil {
		return err
	}
	if err := m.onRun(ctx, func() { m.resume(p, paused) }); err != nil {
		return err
	}
	return failure
}

// pause stops the use of a log. It returns nil if that is no longer the partition's movable log.
func (p *Partition) pause(log *storage.Log) *pause {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.manager
	m.mu.Lock()
	_, unreported := m.unreported[p] // a repeated report would name the old directory
	m.mu.Unlock()
	if unreported || p.movableLogLocked() != log {
		return nil
	}
	p.pausedAt = time.Now()
	p.move, p.released = &pause{epoch: p.want.epoch}, true
	if v := *p.view.Load(); v.err == nil {
		v.err = ErrOpening
		p.showLocked(&v)
	}
	return p.move
}

// AwaitMove waits until the pause of a move has ended, and reports whether a batch that was just rejected should be tried
// again. Only batches without idempotence wait: the next request in flight would overtake them, and with acks=0 they would be
// lost. The others must not delay their connection's writes to other disks. It sends n before it waits.
func (p *Partition) AwaitMove(ctx context.Context, b record.Batch, n *Notifications) bool {
	if len(b) < record.HeaderSize || b.ProducerID() >= 0 {
		return false
	}
	p.mu.Lock()
	deadline := p.pausedAt.Add(maxPauseWait)
	p.mu.Unlock()
	if !time.Now().Before(deadline) {
		return false
	}
	n.Send()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return p.WaitOpen(ctx) == nil
}

// RetryAfterMove reports whether to repeat an append that has failed with err. If the pause of a move has rejected all its
// batches, it waits like AwaitMove, and clears their errors.
func (p *Partition) RetryAfterMove(ctx context.Context, err error, batches []storage.Append, n *Notifications) bool {
	paused := errors.Is(err, errPaused) || errors.Is(err, storage.ErrClosed) || errors.Is(err, storage.ErrFencedEpoch)
	if !paused || !p.AwaitMove(ctx, batches[0].Batch, n) {
		return false
	}
	for i := range batches {
		batches[i].Err = nil
	}
	return true
}

// AppendAcrossMove is AppendLeader, but repeats an append that the pause of a move has rejected.
func (p *Partition) AppendAcrossMove(ctx context.Context, batches []storage.Append, n *Notifications) error {
	err := p.AppendLeader(batches, n)
	if err != nil && p.RetryAfterMove(ctx, err, batches, n) {
		return p.AppendLeader(batches, n)
	}
	return err
}

// reportMove returns when the partitions have the controller's decision. It fails only if ctx ends.
func (m *Manager) reportMove(ctx context.Context, result Created) error {
	index, err := m.opts.Moved(ctx, result)
	for began := time.Now(); err != nil; index, err = m.opts.Moved(ctx, result) {
		if clock.Sleep(ctx, reportPause/10) != nil {
			return context.Cause(ctx)
		}
		m.opts.Logger.Warn("replica is paused until the controller accepts its directory; retrying",
			"topic", result.Topic, "partition", result.Partition, "error", err, "waited", time.Since(began).Round(time.Second))
	}
	for {
		changed := m.starts.changed()
		if m.applied.Load() >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// resume ends a pause. It runs on Run's goroutine.
func (m *Manager) resume(p *Partition, paused *pause) {
	p.mu.Lock()
	paused.reported = true
	deleted := p.want.deleted
	p.mu.Unlock()
	switch {
	case !deleted:
		m.reconcile(p)
	case !m.assigned(m.img.Load(), p.LocalLog().ID()): // the copy was not there yet when the log was deleted
		for _, log := range m.dirs.Copies(p.Topic, p.Index) {
			if log.ID().TopicID == p.TopicID && !m.retain(m.img.Load(), log) {
				m.deleteLog(log)
			}
		}
	}
}
