package replica

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// Package repair fixes corrupt ranges without involving the controller. This file handles the two outcomes that
// change the replica: an offline log can be opened again, or a log must be copied as a whole.

// Recopy requests that a corrupt log that cannot be repaired be copied again from another replica. A log that is
// still usable stays in service unless writes can continue without this replica (see spareLocked). The request
// may therefore have no effect, and the caller repeats it for as long as the log is corrupt.
func (p *Partition) Recopy(cause error) {
	p.mu.Lock()
	p.corrupt = cause
	p.manager.enqueueFailed(p)
	p.mu.Unlock()
	p.Reopen()
}

// Reopen queues the partition for Run, which examines its log again. It is called after a repair of its files.
func (p *Partition) Reopen() {
	p.manager.mark(p)
	chans.Signal(p.manager.wake)
}

// spareLocked reports whether writes can continue without this replica, according to this broker's image. The
// controller checks that again, unless it runs version 0.3.0.
func (p *Partition) spareLocked() bool {
	isr := p.want.state.ISR
	return p.want.leader != metadata.NoLeader && (!slices.Contains(isr, p.manager.opts.NodeID) || len(isr) > max(p.want.minISR, 1))
}

// repairState reports whether a partition's offline log still awaits a repair (pending), and whether a repair
// has changed its files so that it can be reopened (restored).
func (m *Manager) repairState(p *Partition) (pending, restored bool) {
	log := m.dirs.Log(p.Topic, p.Index)
	if log == nil || log.ID().TopicID != p.TopicID || log.Err() == nil {
		return false, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return log.NeedsRepair() && p.corrupt == nil, log.Restored()
}

// reopenRestored recovers a log whose files have been repaired, and reports whether it is usable.
func (m *Manager) reopenRestored(p *Partition) bool {
	old := m.dirs.Log(p.Topic, p.Index)
	if old == nil {
		return false // its directory has just failed
	}
	log := old.Directory().Reopen(old)
	if log == old {
		m.unopened[p] = "" // Run retries it later
	}
	return log != nil && log.Err() == nil
}
