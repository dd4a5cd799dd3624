package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file handles failed logs. A log fails if a write or a flush fails, if recovery finds corruption, or if
// its files are missing. A log with corrupt records that cannot be repaired is treated similarly, but stays in
// service until another replica has taken over (corrupt.go).
//
// If other brokers have replicas, no operator is needed. This broker reports the failure to the controller,
// which elects another leader. Run then renews the log, which means that it recovers or replaces it. It first
// tries to recover the log, so that the replica can follow the new leader. If recovery fails, or the log fails
// again before it is in sync, Run creates an empty log and the replica copies the leader's records. The files of
// the failed log are moved aside and kept for a while.
//
// The last log that has all records is never replaced: the controller rejects the report, and a restart may
// recover the log. The log of a partition with a single replica is never replaced either.

// FailedLog reports an unusable log to the controller, and receives the controller's response.
type FailedLog struct {
	Topic     string
	TopicID   metadata.ID
	Partition int32
	// LeaderEpoch is the partition's leader epoch in this broker's newest image. This broker has not used the
	// log in a later epoch.
	LeaderEpoch int32
	// Usable is set for a corrupt log that is still in service.
	Usable bool

	// Code is the response's Kafka error code. Success alone does not permit recreating the log; the broker
	// waits for an image that records the failure (see renewable).
	Code int16

	partition *Partition
}

// Bounds of the backoff between renewals of a log that keeps failing. A disk that fails every write must not
// keep the leaders busy with copies.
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
	p.manager.enqueueFailed(p)
}

// renewable reports whether a broker may renew a failed log that it last used in leader epoch usedIn. The image
// must show that the controller knows of the failure: the replica has then left the ISR, and a new leader epoch
// has started whose leader knows nothing of the old log. Another broker must be the leader, because the renewed
// log takes its records from there.
func renewable(p *metadata.Partition, broker, usedIn int32) bool {
	dir, _ := p.Directory(broker)
	known := dir == metadata.LostDirectory && p.LeaderEpoch > usedIn
	return known && p.Leader != metadata.NoLeader && p.Leader != broker
}

// renewableLocked reports whether the partition's log has failed and may be renewed.
func (p *Partition) renewableLocked() bool {
	return p.failed != nil && renewable(p.want.state, p.manager.opts.NodeID, p.failedIn)
}

// enqueueFailed queues a failed log for reportFailed.
func (m *Manager) enqueueFailed(p *Partition) {
	m.mu.Lock()
	m.failed[p] = struct{}{}
	m.mu.Unlock()
	chans.Signal(m.failedWake)
}

// reportFailed is the goroutine of Run that reports failed logs to the controller. It repeats a report that was
// rejected or got no response, because another replica may have returned in the meantime.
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
			err := m.opts.Failed(ctx, failed)
			if err != nil && ctx.Err() == nil {
				m.opts.Logger.Warn("cannot report failed logs to the controller; retrying", "logs", len(failed), "error", err, "retry_in", reportPause)
			}
			m.noteRejections(failed, err)
			again = time.After(reportPause)
		}
	}
}

// failedLogs returns the logs to report. It drops the other logs from the queue, for example those whose failure
// the image already records (see renewable) and those without another replica. A new image or a new failure
// queues them again.
func (m *Manager) failedLogs() (list []FailedLog) {
	m.mu.Lock()
	parts := slices.SortedFunc(maps.Keys(m.failed), comparePartitions)
	m.mu.Unlock()
	replicates := m.img.Load().Replicates()
	for _, p := range parts {
		p.mu.Lock()
		due := replicates && (p.failed != nil || p.corrupt != nil && p.spareLocked()) && !p.want.deleted && len(p.want.state.Replicas) > 1 && !p.renewableLocked()
		if due && !p.awaitsDirectoryLocked() {
			list = append(list, FailedLog{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Index, LeaderEpoch: p.want.epoch, Usable: p.failed == nil, partition: p})
		} else {
			m.mu.Lock()
			delete(m.failed, p)
			m.mu.Unlock()
		}
		p.mu.Unlock()
	}
	return list
}

// noteRejections handles the reports that the controller rejected because no other replica can take over. It logs
// that once per failed log. A corrupt log that is still usable leaves the queue until the next call of Recopy.
func (m *Manager) noteRejections(failed []FailedLog, err error) {
	for i := range failed {
		f := &failed[i]
		if err != nil || f.Code != metadata.CodeEligibleLeadersNotAvailable {
			continue
		}
		p := f.partition
		p.mu.Lock()
		report := p.failed != nil && !p.irreplaceable
		p.irreplaceable = p.irreplaceable || report
		if p.failed == nil {
			m.mu.Lock()
			delete(m.failed, p)
			m.mu.Unlock()
		}
		p.mu.Unlock()
		if report {
			m.opts.Logger.Error("partition is offline: its log failed and no other replica is known to have all records",
				"topic", f.Topic, "partition", f.Partition,
				"advice", fmt.Sprintf("bring back a replica that has them, or restart this node to recover the log; to accept the loss, "+
					"stop this node and run 'chronik-server partition elect --unclean %s:%d'", f.Topic, f.Partition))
		}
	}
}

// renewal is the state of a log that was recovered or recreated after a failure. Only Run uses it.
type renewal struct {
	at     time.Time     // time of the last renewal
	pause  time.Duration // minimum delay before the next renewal
	behind bool          // the replica has not been in the ISR since the renewal
	empty  bool          // the log had no records after the renewal
}

// renewalDue reports whether the partition's failed log may be recovered or recreated now: either that has not
// happened before, or the backoff since the last time has passed.
func (m *Manager) renewalDue(p *Partition) bool {
	r := m.renewals[p]
	return r == nil || time.Since(r.at) >= r.pause
}

// renewed records the renewal of a failed log and updates the backoff.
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
	m.metrics.renewed.Inc()
	text := "recovered failed log; following the leader"
	if r.empty {
		text = "recreated failed log; copying it from the leader"
	}
	m.opts.Logger.Info(text, "topic", p.Topic, "partition", p.Index, "end", log.End())
}

// reopen recovers a failed log in place, and reports whether it is usable. Recovery keeps everything that
// reached the disk, so little has to be copied. It is not attempted for a corrupt log, which would stay
// corrupt, or for a log that failed again before it was in sync, which needs new files.
func (m *Manager) reopen(p *Partition) bool {
	p.mu.Lock()
	log, corrupt, truncated := p.log, p.corrupt != nil, p.want.state.Mirror().GetTruncatedEpoch() > 0
	p.mu.Unlock()
	if found := m.dirs.Log(p.Topic, p.Index); found != nil && errors.Is(found.Err(), storage.ErrIncomplete) {
		if truncated {
			return false // an older copy may have records that the mirror has replaced in the same leader epochs
		}
		log = found // the log was offline from startup because it lacks its last records; Reopen keeps the rest
	}
	if r := m.renewals[p]; log == nil || corrupt || errors.Is(log.Err(), storage.ErrCorrupt) || r != nil && r.behind {
		return false
	}
	m.forget(log)
	log = log.Directory().Reopen(log)
	return log != nil && log.Err() == nil
}

// setAside removes the failed log, if there is one, from the data directory. Its files are kept for a while,
// unless they are only an incomplete copy of the leader's log.
func (m *Manager) setAside(p *Partition) error {
	log := m.dirs.Log(p.Topic, p.Index)
	if log == nil {
		return nil
	}
	m.forget(log)
	remove := log.Directory().Stray
	if r := m.renewals[p]; r != nil && r.behind && r.empty && log.ID().TopicID == p.TopicID {
		remove = log.Directory().Delete
	}
	if err := remove(log); err != nil {
		return fmt.Errorf("%w: move the failed log of %s-%d aside: %w", storage.ErrStorage, p.Topic, p.Index, err)
	}
	return nil
}

// forget makes the callbacks of its directory ignore a log.
func (m *Manager) forget(log *storage.Log) {
	m.table.Lock()
	delete(m.byLog, log)
	m.table.Unlock()
}
