package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

// A log fails: the disk has failed a write or a flush, recovery has found damage, or the files are missing. Or corrupt records cannot be repaired; then the log is
// used until another replica has taken its place (corrupt.go).
//
// Where other brokers have replicas, that is no matter for an operator. This broker tells the controller, another one leads, and Run recovers the log, which then
// follows the leader. If that fails, or the log fails again before it is in sync, Run makes it anew, to be filled by the leader. The files of the log that has
// failed are set aside for a while.
//
// The last log that has all records is never replaced: the controller refuses that, and a restart may recover the log. Nor is that of a partition with one
// replica.

// FailedLog is a replica whose log cannot be used, and the controller's answer.
type FailedLog struct {
	Topic     string
	TopicID   metadata.ID
	Partition int32
	// LeaderEpoch is the newest one in which this broker has used the log.
	LeaderEpoch int32
	// Usable is set for a corrupt log that is still in service.
	Usable bool

	// Code is Kafka's error code. The log may be made anew when an image says so, not before.
	Code int16

	of *Partition
}

// Pauses before a log is made anew that has failed again. A disk that fails whatever is written to it must not keep the leaders busy.
const (
	firstRenewal = time.Second
	lastRenewal  = 5 * time.Minute
)

// failLocked takes the partition offline here because its log cannot be used.
func (p *Partition) failLocked(n *Notifications, err error) {
	if p.failed != nil || p.want.deleted {
		return
	}
	p.failed, p.failedIn = err, p.want.epoch
	v := *p.view.Load()
	v.err, v.offline = err, true
	p.showLocked(&v)
	p.failWaitersLocked(n, err)
	p.m.enqueueFailed(p)
}

// renewable reports whether a broker may make the log of its replica anew, which it has used in no later leader epoch than usedIn. The controller has to know
// that the log has failed: then the replica is in no ISR, and a leader epoch begins in which nothing is known of the old log. Another broker has to lead, because
// its records are the ones that count.
func renewable(p *metadata.Partition, broker, usedIn int32) bool {
	dir, _ := p.Directory(broker)
	known := dir == metadata.LostDirectory && p.LeaderEpoch > usedIn
	return known && p.Leader != metadata.NoLeader && p.Leader != broker
}

// renewableLocked reports whether the partition's log has failed and may be made anew.
func (p *Partition) renewableLocked() bool {
	return p.failed != nil && renewable(p.want.state, p.m.o.NodeID, p.failedIn)
}

// enqueueFailed has the controller told of a log that has failed.
func (m *Manager) enqueueFailed(p *Partition) {
	m.mu.Lock()
	m.failed[p] = struct{}{}
	m.mu.Unlock()
	signal(m.failedWake)
}

// reportFailed is the goroutine of Run that tells the controller of logs that have failed. While the controller refuses some, or does not answer, it is told
// again: another replica may have returned.
func (m *Manager) reportFailed(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.failedWake:
		case <-again:
		}
		again = nil
		if failed := m.failedLogs(); len(failed) > 0 {
			err := m.o.Failed(ctx, failed)
			if err != nil && ctx.Err() == nil {
				m.o.Logger.Warn("cannot report failed logs to the controller; retrying", "logs", len(failed), "error", err, "retry_in", reportPause)
			}
			m.noteRefusals(failed, err)
			again = time.After(reportPause)
		}
	}
}

// failedLogs returns the logs to tell the controller of. Others are forgotten until the image changes or they fail again: those that may be replaced by now, and
// those of which there is no other replica.
func (m *Manager) failedLogs() (list []FailedLog) {
	m.mu.Lock()
	parts := slices.SortedFunc(maps.Keys(m.failed), comparePartitions)
	m.mu.Unlock()
	replicates := m.img.Load().Replicates()
	for _, p := range parts {
		p.mu.Lock()
		due := replicates && (p.failed != nil || p.damaged != nil && p.spareLocked()) && !p.want.deleted && len(p.want.state.Replicas) > 1 && !p.renewableLocked()
		if due {
			list = append(list, FailedLog{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Index, LeaderEpoch: p.want.epoch, Usable: p.failed == nil, of: p})
		} else {
			m.mu.Lock()
			delete(m.failed, p)
			m.mu.Unlock()
		}
		p.mu.Unlock()
	}
	return list
}

// noteRefusals looks at the logs that no other replica can take the place of. That is said once for each that has failed. One that can still be used is not
// reported again before its damage is.
func (m *Manager) noteRefusals(failed []FailedLog, err error) {
	for i := range failed {
		f := &failed[i]
		if err != nil || f.Code != metadata.CodeEligibleLeadersNotAvailable {
			continue
		}
		p := f.of
		p.mu.Lock()
		say := p.failed != nil && !p.refused
		p.refused = p.refused || say
		if p.failed == nil {
			m.mu.Lock()
			delete(m.failed, p)
			m.mu.Unlock()
		}
		p.mu.Unlock()
		if say {
			m.o.Logger.Error("partition is offline: its log failed and no other replica is known to have all records",
				"topic", f.Topic, "partition", f.Partition,
				"advice", "bring back a replica that has them, or restart this node to recover the log")
		}
	}
}

// renewal tells of a log that was recovered or made anew. It belongs to Run.
type renewal struct {
	at     time.Time     // when
	pause  time.Duration // before the next one, if the log fails again
	behind bool          // it has not been in sync since
	empty  bool          // it had no records then
}

// renewalDue reports whether a log that may be made anew is to be made now. One that fails again and again has to wait.
func (m *Manager) renewalDue(p *Partition) bool {
	r := m.renewals[p]
	return r == nil || time.Since(r.at) >= r.pause
}

// renewed notes that a log has taken the place of one that had failed.
func (m *Manager) renewed(p *Partition, log *storage.Log) {
	r := m.renewals[p]
	switch {
	case r == nil:
		r = &renewal{pause: firstRenewal}
		m.renewals[p] = r
	case time.Since(r.at) > 2*lastRenewal:
		r.pause = firstRenewal
	default:
		r.pause = min(2*r.pause, lastRenewal)
	}
	r.at, r.behind, r.empty = time.Now(), true, log.End() == log.LocalStart()
	m.m.renewed.Inc()
	text := "recovered failed log; following the leader"
	if r.empty {
		text = "recreated failed log; copying it from the leader"
	}
	m.o.Logger.Info(text, "topic", p.Topic, "partition", p.Index, "end", log.End())
}

// reopen recovers the log that has failed, and reports whether it can be used: it has all that was on the disk, so that little has to be copied. Damaged records
// stay damaged, and a disk that fails again has to get other files.
func (m *Manager) reopen(p *Partition) bool {
	p.mu.Lock()
	log, damaged := p.log, p.damaged != nil
	p.mu.Unlock()
	if found := m.dir.Log(p.Topic, p.Index); found != nil && errors.Is(found.Err(), storage.ErrIncomplete) {
		log = found // it was never opened, and lacks only its last records
	}
	if r := m.renewals[p]; log == nil || damaged || errors.Is(log.Err(), storage.ErrCorrupt) || r != nil && r.behind {
		return false
	}
	m.forget(log)
	log = m.dir.Reopen(log)
	return log != nil && log.Err() == nil
}

// setAside takes the log that has failed out of the way, if there is one. Its files stay for a while, unless they are a copy that was never complete.
func (m *Manager) setAside(p *Partition) error {
	log := m.dir.Log(p.Topic, p.Index)
	if log == nil {
		return nil
	}
	m.forget(log)
	remove := m.dir.Stray
	if r := m.renewals[p]; r != nil && r.behind && r.empty && log.ID().TopicID == p.TopicID {
		remove = m.dir.Delete
	}
	if err := remove(log); err != nil {
		return fmt.Errorf("%w: move the failed log of %s-%d aside: %w", storage.ErrStorage, p.Topic, p.Index, err)
	}
	return nil
}

// forget has the callbacks of the directory leave a log alone.
func (m *Manager) forget(log *storage.Log) {
	m.table.Lock()
	delete(m.byLog, log)
	m.table.Unlock()
}
