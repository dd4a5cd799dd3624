package tier

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// failureGrace is how long an operation fails before it is a problem. Stores reject single requests routinely.
const failureGrace = 5 * time.Second

// failure tracks an operation that is retried.
type failure struct {
	mu       sync.Mutex
	err      error // of the last attempt
	since    time.Time
	reported bool
}

// record notes the result of an attempt, and reports whether the failure has just become a problem.
func (f *failure) record(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if errors.Is(err, errInterrupted) {
		err = nil
	}
	if f.err == nil || err == nil {
		f.since, f.reported = time.Now(), false
	}
	f.err = err
	before := f.reported
	f.reported = f.persists()
	return f.reported && !before
}

// problem returns the error of an operation that has been failing for a while, or that no retry can resolve.
func (f *failure) problem() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.persists() {
		return nil
	}
	return f.err
}

func (f *failure) persists() bool {
	return time.Since(f.since) >= failureGrace || errors.Is(f.err, errOtherImport)
}

func (f *failure) backoff(s config.Tiering) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return clock.Backoff(time.Since(f.since), s.RetryBackoff, s.RetryBackoffMax)
}

// AwaitsAdoption reports whether the last owner check has found the store of another copy of the cluster, or another store.
func (m *Manager) AwaitsAdoption() bool {
	f := &m.ownerFailure
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Is(f.err, errForeign) || errors.Is(f.err, errOtherPlace)
}

// Usable reports whether uploads and evictions are likely to work. The owner check alone would miss a store that accepts
// only small objects, as near its quota.
func (m *Manager) Usable() bool {
	for _, l := range *m.leaders.Load() {
		if l.failure.problem() != nil {
			return false
		}
	}
	f := &m.ownerFailure
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err == nil && m.Owned() && m.evictFailure.problem() == nil
}

// Problems implements problem.Source.
func (m *Manager) Problems() []problem.Problem {
	return slices.Concat(m.storeProblems(), m.lossProblems(), m.discardProblems(), m.strayProblems(), dependencies(m.o.Cluster.Image()))
}

// dependencies warns of the partitions that need the objects of another cluster. An operator deletes those when the
// warning clears, so it follows from the metadata alone, and outlasts restarts, elections and outages.
func dependencies(img *metadata.Image) (problems []problem.Problem) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Tier().Borrows(img.ClusterID()) {
				problems = append(problems, problem.Problem{
					Kind: problem.ObjectStore, Warning: true, Topic: t.Name, Partition: p.Index,
					Message: "still being copied from the objects of the original cluster; keep those until this warning clears, " +
						"and 'chronik-server backup list' shows no point that needs them",
				})
			}
		}
	}
	slices.SortFunc(problems, byPartition)
	return problems
}

func byPartition(a, b problem.Problem) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// storeProblems returns the failures of this broker's work in the store.
func (m *Manager) storeProblems() (problems []problem.Problem) {
	switch err := m.ownerFailure.problem(); {
	case errors.Is(err, errForeign):
		return []problem.Problem{{Kind: problem.ObjectStore, Message: fmt.Sprintf(
			"uploads and deletions in the object store %s are stopped because %v; %s",
			m.o.Location, err, m.foreignAdvice(m.o.Cluster.Image()))}}
	case m.o.Location == "": // Disagreement reports it
		return nil
	case m.rehearsesReadOnly(err):
		return rehearsalWarning(fmt.Sprintf("node %d: %v", m.o.NodeID, err))
	case err != nil && !hasTieredTopic(m.o.Cluster.Image()) && m.backups != nil && m.backups.Enabled():
		return []problem.Problem{{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(
			"node %d cannot use the object store %s, so no restore points are written: %v", m.o.NodeID, m.o.Location, err)}}
	case err != nil && !hasTieredTopic(m.o.Cluster.Image()):
		// A configuration that was written for Kafka may name a store that this cluster never needs.
		return []problem.Problem{{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(
			"node %d cannot use the object store %s, which no topic uses yet: %v", m.o.NodeID, m.o.Location, err)}}
	case err != nil:
		return []problem.Problem{{Kind: problem.ObjectStore, Message: fmt.Sprintf(
			"node %d cannot use the object store %s, so tiered topics grow on disk: %v", m.o.NodeID, m.o.Location, err)}}
	}
	if m.disputed.Load() && m.owned.Load() {
		problems = append(problems, problem.Problem{Kind: problem.ObjectStore, Message: fmt.Sprintf(
			"deletions in the object store %s are stopped because another copy of this cluster has disputed it; stop or fork "+
				"the copy, and then run 'chronik-server cluster adopt-store --prefer local' on the original", m.o.Location)})
	}
	for _, l := range *m.leaders.Load() {
		p := problem.Problem{Kind: problem.ObjectStore, Topic: l.topic, Partition: l.id.Index}
		if err := l.failure.problem(); errors.Is(err, errConflict) {
			p.Message = "in conflict with the adopted object store; select the history to keep with " +
				"'chronik-server cluster adopt-store --prefer store' or '--prefer local'"
			p.Detail = "(" + err.Error() + ")"
		} else if l.awaitsConsent(err) {
			p.Message = "with missing or corrupt objects in the source of the restore; replace the objects, or continue " +
				"without their records with 'chronik-server backup skip-lost'"
			p.Detail = "(" + err.Error() + ")"
		} else if err != nil {
			p.Message, p.Detail = "with failing uploads to the object store "+m.o.Location, "("+err.Error()+")"
		} else if v, err := l.view(); err != nil {
			continue
		} else if v.pointer.Adopting {
			p.Message = "not yet compared with the adopted object store"
		} else {
			continue
		}
		problems = append(problems, p)
	}
	slices.SortFunc(problems, byPartition)
	if err := m.evictFailure.problem(); err != nil {
		problems = append(problems, problem.Problem{Kind: problem.ObjectStore, Message: fmt.Sprintf(
			"node %d keeps uploaded segments on disk, because it cannot read them from the object store %s: %v", m.o.NodeID, m.o.Location, err)})
	}
	if err := m.auditFailure.problem(); err != nil {
		problems = append(problems, problem.Problem{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(
			"node %d cannot check or repair the objects in the object store %s: %v", m.o.NodeID, m.o.Location, err)})
	}
	if err := m.sweepFailure.problem(); err != nil {
		problems = append(problems, problem.Problem{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(
			"the last sweep of the object store %s left unreferenced objects: %v", m.o.Location, err)})
	}
	return problems
}

// Disagreement returns a problem if there are tiered topics, and not all brokers have the same store. It needs no
// Manager, because no broker may have a store.
func Disagreement(img *metadata.Image) []problem.Problem {
	if err := img.RequireTiering(); err != nil && img.HasTiering() && hasTieredTopic(img) {
		if rehearsesWithoutStore(img) {
			return rehearsalWarning("no broker has one")
		}
		return []problem.Problem{{Kind: problem.ObjectStore, Message: "uploads are stopped: " + err.Message}}
	}
	return nil
}

func hasTieredTopic(img *metadata.Image) bool { return firstTieredTopic(img) != "" }

// firstTieredTopic returns the name of a tiered topic, or "".
func firstTieredTopic(img *metadata.Image) string {
	for t := range img.Topics() {
		if t.Tiered() {
			return t.Name
		}
	}
	return ""
}

// Usage is the size of a tiered partition on its leader. Uploaded segments that are still on disk count twice.
type Usage struct {
	LocalBytes, RemoteBytes int64
	// LagBytes is the size of the records in sealed segments that the store lacks.
	LagBytes int64
	// LocalStart is the first offset on disk, and TieredEnd the offset after the last uploaded record.
	LocalStart, TieredEnd int64
}

func (m *Manager) usageOf(id manifest.Partition, log *storage.Log, p metadata.TierPointer) Usage {
	lag := max(log.BytesFrom(p.End)-log.BytesFrom(log.SegmentStart(log.End())), 0)
	faults, _ := m.ledger.faultsOf(id)
	for _, f := range faults {
		lag += max(log.BytesFrom(f.Start)-log.BytesFrom(f.End), 0)
	}
	return Usage{
		LocalBytes: log.Size(), RemoteBytes: p.Bytes, LagBytes: lag,
		LocalStart: log.LocalStart(), TieredEnd: p.End,
	}
}

// Usage returns the usage of a partition, if it is tiered and this broker leads it. It may read from the disk.
func (m *Manager) Usage(t *metadata.Topic, state *metadata.Partition) (Usage, bool) {
	p, err := m.o.Replicas.ByID(t.ID, state.Index)
	if err != nil || !t.Tiered() {
		return Usage{}, false
	}
	log, _, err := p.LeaderLog(state.LeaderEpoch)
	if err != nil {
		return Usage{}, false
	}
	return m.usageOf(idOf(p), log, state.Tier()), true
}
