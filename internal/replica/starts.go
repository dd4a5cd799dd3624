package replica

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file deletes the records on followers that their leaders have deleted. The deletion waits for the disk,
// so it runs in the background, where it does not delay replication. A leader uses the same mechanism to raise
// its log start offset to that of its tier pointer or of its mirror's source.

// trimPause is the delay before a retry if new log start offsets could not be made durable.
const trimPause = time.Second

// leaderStart is a log start offset and the leader that reported it.
type leaderStart struct {
	leader int32
	offset int64
}

// followStart queues a request to raise the partition's log start offset to at.offset. The request is dropped if
// at.leader is no longer the leader when it is processed.
func (m *Manager) followStart(p *Partition, at leaderStart) {
	m.mu.Lock()
	m.trims[p] = at
	m.mu.Unlock()
	chans.Signal(m.trimWake)
}

// followStarts is the goroutine of Run that raises the log start offsets of the queued partitions.
func (m *Manager) followStarts(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.trimWake:
		}
		if m.trim() {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(trimPause):
			chans.Signal(m.trimWake)
		}
	}
}

// trim raises the log start offsets of the queued partitions together, and notifies their leaders and
// followers. It returns false if it must be called again.
func (m *Manager) trim() (done bool) {
	m.mu.Lock()
	queued := m.trims
	m.trims = map[*Partition]leaderStart{}
	m.mu.Unlock()
	var trims []storage.Trim
	var of []*Partition
	for p, at := range queued {
		p.mu.Lock()
		if (p.followsLocked(p.want.epoch) || p.view.Load().err == nil) && p.want.leader == at.leader { // ignore an offset from a former leader
			trims, of = append(trims, storage.Trim{Log: p.log, Offset: at.offset}), append(of, p)
		}
		p.mu.Unlock()
	}
	m.dirs.TryTrimBefore(trims)
	var failed error
	var n Notifications
	defer n.Send()
	for i, t := range trims {
		if t.Err == nil {
			of[i].refreshLeader()
			of[i].notifyFollowers(&n)
			continue
		}
		failed = t.Err
		m.mu.Lock()
		if _, later := m.trims[of[i]]; !later {
			m.trims[of[i]] = queued[of[i]]
		}
		m.mu.Unlock()
	}
	if failed != nil {
		m.opts.Logger.Warn("cannot advance log start offsets to those of the leaders; retrying", "error", failed, "retry_in", trimPause)
	}
	return failed == nil
}
