package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A replica that discards its whole log needs the same evidence as an eviction. It reads its uploaded records from the
// store first, and uploads those that the store has lost. The leader must have its later records.

// discardLifetime is how long a request and its evidence outlast the last call of CheckDiscard.
const discardLifetime = time.Minute

var (
	errUnverified = errors.New("the log is kept until its uploaded records are verified in the object store")
	errNotOwned   = errors.New("this cluster cannot use the store at present")
	errAdopting   = errors.New("the partition has not been compared with the adopted store")
)

// discard is the progress of verifying a log.
type discard struct {
	since, requested time.Time // the first and the last call of CheckDiscard
	verified         int64     // the store or the leader has the log's records below this offset
	err              error     // of the last attempt
}

// discards has the logs that wait for evidence. The zero value is ready for concurrent use.
type discards struct {
	mu   sync.Mutex
	logs map[*storage.Log]discard
}

// request reports whether a log is verified up to an offset, which completes its request, and whether the request is new.
func (all *discards) request(log *storage.Log, end int64) (done, first bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	d, known := all.logs[log]
	if known && d.verified >= end {
		delete(all.logs, log)
		return true, false
	}
	if all.logs == nil {
		all.logs = map[*storage.Log]discard{}
	}
	d.requested = time.Now()
	if !known {
		d.since = d.requested
	}
	all.logs[log] = d
	return false, !known
}

// pending drops the abandoned requests, and returns the others.
func (all *discards) pending() map[*storage.Log]discard {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.logs, func(_ *storage.Log, d discard) bool { return time.Since(d.requested) > discardLifetime })
	return maps.Clone(all.logs)
}

func (all *discards) record(log *storage.Log, verified int64, err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if d, known := all.logs[log]; known {
		d.verified, d.err = verified, err
		all.logs[log] = d
	}
}

// CheckDiscard implements replica.Tier.
func (m *Manager) CheckDiscard(log *storage.Log) error {
	p := m.o.Cluster.Image().Partition(log.ID().TopicID, log.ID().Partition)
	if p == nil || p.Restoring {
		return nil
	}
	done, first := m.discards.request(log, log.End())
	if done {
		return nil
	}
	if first {
		chans.Signal(m.discardNow)
	}
	return errUnverified
}

func (m *Manager) runDiscards(ctx context.Context) {
	for {
		if m.verifyDiscards(ctx) && ctx.Err() == nil {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-m.discardNow:
		case <-time.After(min(m.checkInterval(), failureGrace)):
		}
	}
}

// verifyDiscards gives each waiting log one turn, and reports whether any needs another.
func (m *Manager) verifyDiscards(ctx context.Context) (more bool) {
	waiting := m.discards.pending()
	maps.DeleteFunc(waiting, func(log *storage.Log, d discard) bool { return !m.hasTiered(log, d.verified) })
	var unwritable error
	for log, d := range waiting {
		if m.hasUploaded(log, d.verified) {
			unwritable = m.checkWritable(ctx)
			break
		}
	}
	var unfinished atomic.Bool
	var workers errgroup.Group
	workers.SetLimit(evictionWorkers)
	for log, d := range waiting {
		if unwritable != nil && m.hasUploaded(log, d.verified) {
			m.discards.record(log, d.verified, unwritable)
			continue
		}
		workers.Go(func() error {
			verified, err := m.verifyDiscard(ctx, log, d.verified)
			m.discards.record(log, verified, err)
			if err == nil && verified > d.verified {
				unfinished.Store(true)
			}
			return nil
		})
	}
	_ = workers.Wait() // each log has its own error
	return unfinished.Load()
}

// hasUploaded reports whether a log has uploaded records at or above an offset.
func (m *Manager) hasUploaded(log *storage.Log, offset int64) bool {
	p := m.o.Cluster.Image().Partition(log.ID().TopicID, log.ID().Partition)
	return p != nil && log.Err() == nil && max(offset, log.LocalStart(), p.Tier().Start) < min(log.End(), p.Tier().End)
}

// hasTiered is hasUploaded with the records above the tiered end.
func (m *Manager) hasTiered(log *storage.Log, offset int64) bool {
	p := m.o.Cluster.Image().Partition(log.ID().TopicID, log.ID().Partition)
	return p != nil && log.Err() == nil && max(offset, log.LocalStart(), p.Tier().Start) < log.End()
}

// checkWritable returns nil if this cluster owns the store, and its brokers share it.
func (m *Manager) checkWritable(ctx context.Context) error {
	if !m.Owned() {
		return errNotOwned
	}
	return m.checkShared(ctx)
}

// verifyDiscard continues to verify a log at an offset, and returns how far it has come.
func (m *Manager) verifyDiscard(ctx context.Context, log *storage.Log, from int64) (verified int64, err error) {
	r, tiered := m.replicaOf(log)
	if !tiered {
		return from, errAdopting
	}
	end := min(log.End(), r.pointer.End)
	if max(from, log.LocalStart(), r.pointer.Start) >= end {
		logEnd := log.End()
		if err := m.checkLeader(ctx, log.ID(), r.pointer.End); err != nil {
			return from, err
		}
		return logEnd, nil
	}
	root, err := m.loadManifest(ctx, r.id, r.pointer)
	if err != nil {
		return from, err
	}
	verified = max(from, log.LocalStart(), root.Start)
	var read int64
	needed := func(e manifest.Extent) bool { return e.End > verified && e.Start < end }
	for o, err := range root.Objects(needed, m.pages(ctx, r.id)) {
		if err == nil && o.Name.Cluster == r.cluster {
			err = m.verifyOrRescue(ctx, r, root, o)
		}
		if err != nil {
			return verified, err
		}
		verified, read = min(o.End, end), read+o.Size
		if read >= evictionBytes {
			return verified, nil
		}
	}
	return end, nil
}

func (m *Manager) verifyOrRescue(ctx context.Context, r replicaLog, root *manifest.Root, o manifest.Object) error {
	key := r.id.Key(o.Name, manifest.KindData)
	if o.Placeholder() {
		return m.rescue(ctx, r, root, fault{Object: o, kind: manifest.KindData, key: key})
	}
	err := m.readBack(ctx, key, o)
	if !isFault(err) {
		return err
	}
	chunks, _ := errors.AsType[object.Losses](err)
	return m.rescue(ctx, r, root, fault{Object: o, kind: manifest.KindData, key: key, corrupt: isCorrupt(err), chunks: chunks})
}

// discardProblems reports the logs that have waited for a while, so that the operator does not retire their node.
func (m *Manager) discardProblems() (problems []problem.Problem) {
	for log, d := range m.discards.pending() {
		if !m.hasTiered(log, d.verified) || time.Since(d.since) < failureGrace {
			continue
		}
		p := problem.Problem{
			Kind: problem.ObjectStore, Topic: log.ID().Topic, Partition: log.ID().Partition, Warning: d.err == nil,
			Message: fmt.Sprintf("with an outdated or removed replica that node %d keeps until it has verified the records in "+
				"the object store; keep that node's disk until this clears", m.o.NodeID),
		}
		if d.err != nil {
			p.Detail = "(" + d.err.Error() + ")"
		}
		problems = append(problems, p)
	}
	slices.SortFunc(problems, byPartition)
	return problems
}
