package fetch

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// lettersPerWrite bounds the duplicates that a failover causes.
	lettersPerWrite = 1000
	maxLetterPause  = 5 * time.Second
)

// writeDeadLetters archives records once the dead-letter topic has them. It retries until the partition is
// unloaded; the next leader finds the remaining ones in the stored state.
func (p *partition) writeDeadLetters() {
	progress := time.Now()
	for {
		letters, ok := p.nextDeadLetters()
		if !ok {
			return
		}
		done, err := p.m.o.DeadLetters.Write(p.ctx, p.key, letters.Batches, letters.Exhausted)
		if done > 0 {
			progress = time.Now()
			p.archive(letters, done)
		}
		if err != nil && p.live() {
			p.warn("cannot write dead letters; retrying", err)
			_ = clock.Sleep(p.ctx, clock.Backoff(time.Since(progress), retryPause, maxLetterPause))
			p.confirm() // the group may have been reset or deleted meanwhile
		}
	}
}

// confirm waits until the state epoch has been reread, or the partition is unloaded.
func (p *partition) confirm() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requestReadLocked()
	for awaited := p.requested; p.read < awaited && p.live(); {
		p.confirmed.Wait()
	}
}

func (p *partition) nextDeadLetters() (delivery.DeadLetters, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	letters := p.state.DeadLetters(lettersPerWrite)
	p.archiving = p.live() && len(letters.Batches) > 0
	p.work.notify() // the partition may be idle now
	return letters, p.archiving
}

func (p *partition) archive(letters delivery.DeadLetters, n int64) {
	if p.m.o.DeadLetters.Enabled(p.key.Group) {
		p.m.metrics.deadLetters(letters.Exhausted).Add(float64(n))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refreshLocked() {
		p.state.Archive(letters, n)
		p.changedLocked()
	}
}
