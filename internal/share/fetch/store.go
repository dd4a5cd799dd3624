package fetch

import (
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
)

// retryPause follows a failed read or write of the stored state.
const retryPause = 50 * time.Millisecond

// run keeps the stored state up to date until the partition is unloaded. One write is in flight at a time, and
// contains all changes since the previous one.
func (p *partition) run() {
	sub := replica.Subscription{Reader: p}
	p.source.Subscribe(&sub)
	defer sub.Unsubscribe()
	defer p.close()
	for p.live() {
		err := errors.Join(p.writeState(), p.readState())
		p.track(err)
		p.settle(err)
		if err != nil {
			_ = clock.Sleep(p.ctx, retryPause)
			continue
		}
		select {
		case <-p.work:
		case <-p.ctx.Done():
		}
	}
}

// retriable reports whether a later read or write in the same epochs can succeed.
func retriable(err error) bool {
	return errors.Is(err, sharestate.ErrUnavailable) || errors.Is(err, replica.ErrOffsetNotAvailable) ||
		errors.Is(err, replica.ErrOpening)
}

// settle decides what follows a round of reading and writing: dead letters, or the unload.
func (p *partition) settle(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.live():
	case err != nil && !retriable(err):
		if p.state == nil {
			p.loadErr = err
		}
		p.unload()
	case p.archiving:
	case p.state != nil && len(p.state.DeadLetters(1).Batches) > 0:
		p.archiving = true
		p.m.goroutines.Go(p.writeDeadLetters)
	case len(p.sessions) > 0:
	case p.state == nil:
		p.unload()
	case !p.state.Dirty():
		p.suspendLocked()
	}
	p.chargeLocked()
}

// suspendLocked unloads a partition without sessions, once it has stored that its waits are over. If other
// partitions need its memory, it does not wait for that, so the waits start again with the next fetch.
func (p *partition) suspendLocked() {
	now := p.m.now()
	switch remaining := p.state.Suspend(now); {
	case remaining > 0 && !p.m.o.Budget.Exhausted():
		if p.m.backoffExhausted() {
			p.confirmIfDueLocked() // the records may belong to a group that was reset or deleted
		}
		p.tickAtLocked(now + min(remaining, confirmInterval))
	case p.state.Dirty():
		p.work.notify()
	default:
		p.unload()
	}
}

func (p *partition) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.chargeLocked()
	if p.timer != nil {
		p.timer.Stop()
	}
	p.next.finish(replica.ErrNotLeader)
	p.confirmed.Broadcast()
	p.wakeLocked()
}

func (p *partition) writeState() error {
	p.mu.Lock()
	if p.state == nil || !p.state.Dirty() {
		p.mu.Unlock()
		return nil
	}
	next, waiting, deleted := p.state.BeginWrite(), p.next, p.deleted
	p.next = nil
	p.mu.Unlock()

	err := p.write(p.stateEpoch, next)
	switch {
	case err == nil:
	case retriable(err) && p.live():
		p.m.metrics.failedWrites.Inc()
		p.warn("cannot write share partition state; retrying", err)
	default:
		p.unload()
		err = fmt.Errorf("%w: %v", replica.ErrNotLeader, err)
	}

	p.mu.Lock()
	p.state.EndWrite(p.m.now(), err == nil)
	if err == nil {
		p.reportDeletedLocked(deleted)
	}
	p.changedLocked()
	p.mu.Unlock()
	waiting.finish(err)
	return err
}

// write stores state that describes the log as it is in the current leader epoch.
func (p *partition) write(stateEpoch int32, w delivery.Write) error {
	if !p.live() {
		return replica.ErrNotLeader
	}
	epoch := p.leaderEpoch.Load()
	epochs, err := p.recentEpochs(epoch)
	if err != nil {
		return err
	}
	if len(epochs) == 0 || w.StartOffset < p.agreed {
		p.agreed = w.StartOffset
	}
	w.EpochBound, w.Epochs = max(p.epochBound, epoch+1), delivery.WithAgreed(epochs, p.agreed)
	return p.m.o.Store.Write(p.ctx, p.key, p.fenceEpoch, stateEpoch, w)
}

// readState loads the state, or confirms that it has not been replaced, if that was requested.
func (p *partition) readState() error {
	p.mu.Lock()
	p.settings.refresh(&p.m.o, p.key.Group)
	requested, due, loaded, settings := p.requested, p.read < p.requested, p.state != nil, p.settings
	p.mu.Unlock()
	if !due {
		return nil
	}
	snapshot, epoch, err := p.m.o.Store.Read(p.ctx, p.key, p.fenceEpoch)
	switch {
	case err != nil:
	case loaded && epoch != p.stateEpoch:
		err = sharestate.ErrFencedStateEpoch
	case !loaded && snapshot.StartOffset == delivery.NoOffset:
		snapshot, err = p.initialize(epoch, settings.Reset)
	case !loaded:
		snapshot, err = p.reconcile(epoch, snapshot)
	}
	if err != nil {
		if errors.Is(err, sharestate.ErrUnavailable) && p.live() {
			p.warn("cannot load share partition state; retrying", err)
		}
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !loaded {
		p.state, p.stateEpoch = delivery.Load(p.m.now(), snapshot, p.rulesLocked()), epoch
		p.scheduleLocked()
	}
	p.read = requested
	p.confirmed.Broadcast()
	p.wakeLocked()
	return nil
}

// initialize commits the start offset. If it were stored only with the first acknowledgement, the next leader
// could choose a later one and skip records.
func (p *partition) initialize(stateEpoch int32, reset config.OffsetReset) (delivery.Snapshot, error) {
	if p.resetTo == delivery.NoOffset {
		offset, err := p.resolve(reset)
		if err != nil {
			return delivery.Snapshot{}, err
		}
		p.resetTo, p.agreed = offset, offset
	}
	snapshot := delivery.Snapshot{StartOffset: p.resetTo}
	return snapshot, p.write(stateEpoch, delivery.Write{Snapshot: snapshot})
}

func (p *partition) resolve(reset config.OffsetReset) (int64, error) {
	offsets, err := p.source.Offsets()
	if err != nil {
		return 0, err
	}
	if reset.Earliest {
		return offsets.Start, nil
	}
	latest, err := p.source.Latest()
	if err != nil || !reset.ByDuration {
		return latest, err
	}
	found, err := p.source.OffsetForTime(p.ctx, max(0, p.m.o.Clock.NowMillis()-reset.Duration.Milliseconds()))
	if err != nil || found.Offset < 0 {
		return latest, err
	}
	return min(found.Offset, latest), nil
}
