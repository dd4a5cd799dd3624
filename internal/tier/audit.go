package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// An audit finds the missing and corrupt objects of a partition, and uploads again what this replica has. Leaders, and
// followers with uploaded records on disk, audit once per sweep interval. A suspicion causes an audit immediately.

const auditWorkers = 4

// Suspect requests an audit of a partition. If key is not empty, the audit reads that data object. It does not block.
func (m *Manager) Suspect(id manifest.Partition, key string) {
	if m.ledger.suspect(id, key) {
		chans.Signal(m.auditNow)
	}
}

// ScrubBytes returns how much a broker may read per sweep interval to find corrupt objects.
func (m *Manager) ScrubBytes() int64 {
	const unlimited = 1 << 61 // leaves room for sums
	return int64(min(float64(m.o.Settings().ScrubBytesPerSecond)*m.sweepInterval().Seconds(), unlimited))
}

func (m *Manager) runAudits(ctx context.Context) {
	var credit atomic.Int64 // of the scrub, in bytes; a large object leaves a debt
	for last := time.Now(); clock.Sleep(ctx, minCheckInterval) == nil; {
		select {
		case <-ctx.Done():
			return
		case <-m.auditNow:
		case <-time.After(m.checkInterval() - minCheckInterval):
		}
		if !m.Owned() {
			continue
		}
		credit.Store(min(credit.Load(), 0))
		periodic := time.Since(last) >= m.sweepInterval()
		if periodic {
			last = time.Now()
			credit.Add(m.ScrubBytes())
			m.ledger.forgetSpares()
		}
		err := m.auditDue(ctx, m.auditAll.Swap(false) || periodic, &credit)
		if ctx.Err() == nil && m.auditFailure.record(err) {
			m.o.Logger.Warn("cannot check or repair tiered objects; retrying", "store", m.o.Location, "error", err)
		}
	}
}

// auditDue audits the suspected partitions, and optionally all others.
func (m *Manager) auditDue(ctx context.Context, all bool, credit *atomic.Int64) error {
	suspects, logs := m.ledger.takeDue(), slices.Clone(m.o.Replicas.Directories().Logs())
	rand.Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] }) // the first ones use the credit
	audited := map[manifest.Partition]bool{}
	var workers errgroup.Group
	workers.SetLimit(auditWorkers)
	for _, log := range logs {
		r, ok := m.auditable(log)
		if !ok {
			continue
		}
		audited[r.id] = true
		keys, suspected := suspects[r.id]
		if !suspected && !(all && (r.leads || log.LocalStart() < r.pointer.End)) {
			continue
		}
		workers.Go(func() error {
			if err := m.audit(ctx, log, keys, credit); err != nil {
				m.ledger.retry(r.id, keys)
				return fmt.Errorf("%s-%d: %w", log.ID().Topic, r.id.Index, err)
			}
			return nil
		})
	}
	err := workers.Wait()
	m.ledger.keepOnly(audited)
	return err
}

// auditable excludes partitions that borrow objects. The original of a fork deletes those routinely; see recoverFork.
func (m *Manager) auditable(log *storage.Log) (replicaLog, bool) {
	r, tiered := m.replicaOf(log)
	return r, tiered && !r.pointer.Borrows(r.cluster)
}

func (m *Manager) audit(ctx context.Context, log *storage.Log, suspects []string, credit *atomic.Int64) error {
	r, ok := m.auditable(log)
	if !ok {
		return nil
	}
	l, started := (*m.leaders.Load())[r.id], time.Now()
	s, err := m.survey(ctx, r.id, r.pointer, r.cluster)
	if err != nil {
		l.recordAudit(time.Time{})
		return err
	}
	unread := m.scrub(ctx, r, s, suspects, credit)
	if len(s.faults) > 0 {
		l.recordAudit(time.Time{})
		readable := s.readable()
		if err := m.confirmFaults(ctx, r, s); err != nil {
			return err
		}
		if !readable { // the objects of a replaced manifest remain unchecked
			started = time.Time{}
		}
	}
	if m.recordFaults(r, s.faults) {
		m.o.Logger.Warn("tiered objects are missing or corrupt", "topic", log.ID().Topic, "partition", r.id.Index,
			"objects", len(s.faults), "first", s.faults[0].key)
	}
	l.recordAudit(started)
	if len(s.faults) == 0 {
		if end := incompleteEnd(log, s.objects); end > 0 {
			log.EvictIncomplete(end)
			m.ledger.retry(r.id, nil) // the log may not be evictable yet
		}
		return unread
	}
	remaining, err := m.reuploadAll(ctx, r, s)
	m.recordFaults(r, remaining)
	if l := (*m.leaders.Load())[r.id]; l != nil && len(remaining) > 0 {
		l.mendDue.Store(true)
		chans.Signal(m.scheduleNow)
	}
	return cmp.Or(err, unread)
}

// incompleteEnd returns the end of the last of some consecutive objects for which a log has fewer bytes, or 0. repair-log
// replaces corrupt records with empty batches, which would hide the intact copy in the store from consumers.
func incompleteEnd(log *storage.Log, objects []manifest.Object) int64 {
	start, end := log.LocalStart(), min(log.RetentionBound(), log.End())
	local := slices.DeleteFunc(slices.Clone(objects), func(o manifest.Object) bool { return o.Start < start || o.End > end })
	if len(local) == 0 {
		return 0
	}
	after := log.BytesFrom(local[len(local)-1].End) // an append from here on only makes the log seem more complete
	complete := sort.Search(len(local), func(i int) bool {
		return log.BytesFrom(local[i].Start)-after >= (&manifest.Root{Tail: local[i:]}).Extent().Bytes
	})
	if complete == 0 {
		return 0
	}
	return local[complete-1].End
}

// recordFaults replaces the faults of a partition, and reports whether they are its first.
func (m *Manager) recordFaults(r replicaLog, faults []fault) (first bool) {
	earlier, _ := m.ledger.faultsOf(r.id)
	if len(earlier) > 0 && len(faults) == 0 && m.onRepair != nil {
		m.onRepair(r.id)
	}
	return m.ledger.record(r, faults, m.checkInterval())
}

// scrub reads the suspected objects, and on the leader some random ones. It also reads the objects that are recorded as
// corrupt, which the operator may have restored. It continues after a failure of the store.
func (m *Manager) scrub(ctx context.Context, r replicaLog, s *survey, suspects []string, credit *atomic.Int64) (failure error) {
	var remaining []fault
	for _, f := range s.faults {
		if f.kind == manifest.KindData && s.sizes[f.key] >= f.Size {
			err := storedObject{ctx, m, f.key}.verify(f.Object)
			// Trailing bytes harm no read. They hide the footer from a rebuild, so a replica that can replaces the object.
			if err == nil && (s.sizes[f.key] == f.Size || f.Start < r.log.LocalStart()) {
				_ = m.delete(ctx, f.key+manifest.CorruptSuffix) // or else each audit reads the object again
				continue
			}
			f.chunks, _ = errors.AsType[object.Losses](err)
		}
		remaining = append(remaining, f)
	}
	s.faults = remaining
	for _, i := range rand.Perm(len(s.objects)) {
		o := s.objects[i]
		key := r.id.Key(o.Name, manifest.KindData)
		if !slices.Contains(suspects, key) {
			if !r.leads || credit.Load() <= 0 {
				continue
			}
			credit.Add(-o.Size)
		}
		if err := (storedObject{ctx, m, key}).verify(o); isCorrupt(err) {
			chunks, _ := errors.AsType[object.Losses](err)
			s.faults = append(s.faults, fault{Object: o, kind: manifest.KindData, key: key, corrupt: true, chunks: chunks})
		} else {
			failure = cmp.Or(failure, err)
		}
	}
	slices.SortFunc(s.faults, func(a, b fault) int { return cmp.Compare(a.Start, b.Start) })
	return failure
}

// confirmFaults drops the faults that have another explanation: the sweeper has deleted what a newer pointer does not
// need, or this broker looks at the wrong store.
func (m *Manager) confirmFaults(ctx context.Context, r replicaLog, s *survey) error {
	if err := m.checkShared(ctx); err != nil {
		return interrupted(err) // the owner check reports it
	}
	if _, err := m.currentImage(ctx); err != nil {
		return err
	}
	now, ok := m.auditable(r.log)
	replaced := now.pointer.Manifest != r.pointer.Manifest
	s.faults = slices.DeleteFunc(s.faults, func(f fault) bool {
		return !ok || f.End <= now.pointer.Start || replaced && f.kind == manifest.KindRoot
	})
	if ok && replaced {
		m.ledger.retry(r.id, nil)
	}
	return nil
}
