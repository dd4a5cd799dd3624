package tier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Any replica may have the last copy of a record. So each replica reads the records from the store itself, immediately
// before it deletes them from its disk.

const (
	evictionWorkers = 8
	// evictionBytes is how much one log reads before the others get their turn.
	evictionBytes = 256 << 20
)

// replicaLog is this broker's replica of a partition with records in the store.
type replicaLog struct {
	id          manifest.Partition
	cluster     string
	log         *storage.Log
	pointer     metadata.TierPointer
	leaderEpoch int32
	leads       bool
	continued   bool // an adopted manifest is known to continue the log; see rescue
}

// replicaOf returns false if the log has no records in the store, or has yet to be compared with an adopted store.
func (m *Manager) replicaOf(log *storage.Log) (replicaLog, bool) {
	img, id := m.o.Cluster.Image(), manifest.Partition{Topic: log.ID().TopicID, Index: log.ID().Partition}
	p := img.Partition(id.Topic, id.Index)
	if p == nil || p.Restoring || p.Tier().Empty() || p.Tier().Adopting || log.Err() != nil {
		return replicaLog{}, false
	}
	return replicaLog{id: id, cluster: img.ClusterID(), log: log, pointer: p.Tier(), leaderEpoch: p.LeaderEpoch, leads: p.Leader == m.o.NodeID}, true
}

func (m *Manager) runEvictions(ctx context.Context) {
	for {
		more, err := m.evictAll(ctx)
		if ctx.Err() == nil && m.evictFailure.record(err) {
			m.o.Logger.Warn("cannot read uploaded records back; keeping them on disk", "store", m.o.Location, "error", err)
		}
		pause := m.checkInterval()
		if more {
			pause = 0
		} else if err != nil {
			pause = m.evictFailure.backoff(m.o.Settings())
		}
		select {
		case <-ctx.Done():
			return
		case <-m.evictNow:
		case <-time.After(pause):
		}
	}
}

// evictAll gives each log with a requested eviction one turn, and reports whether any needs another.
func (m *Manager) evictAll(ctx context.Context) (more bool, err error) {
	var due []*storage.Log
	for _, log := range m.o.Replicas.Directories().Logs() {
		if log.EvictionEnd() > log.LocalStart() {
			due = append(due, log)
		}
	}
	if len(due) == 0 || !m.Owned() {
		return false, nil
	}
	if err := m.checkShared(ctx); err != nil {
		return false, interrupted(err) // the owner check reports it
	}
	var unfinished atomic.Bool
	var workers errgroup.Group
	workers.SetLimit(evictionWorkers)
	for _, log := range due {
		workers.Go(func() error {
			start := log.LocalStart()
			more, err := m.evict(ctx, log)
			log.SetEvictionBlocked(err != nil || log.LocalStart() == start)
			if more {
				unfinished.Store(true)
			}
			if err != nil {
				return fmt.Errorf("%s-%d: %w", log.ID().Topic, log.ID().Partition, err)
			}
			return nil
		})
	}
	err = workers.Wait()
	return unfinished.Load(), err
}

// evict verifies the oldest local records in the store, and deletes them from the disk.
func (m *Manager) evict(ctx context.Context, log *storage.Log) (more bool, err error) {
	r, tiered := m.replicaOf(log)
	if !tiered || log.Directory().Responding() != nil {
		return false, nil
	}
	start, end := log.LocalStart(), log.EvictionEnd()
	var key string // of the data object that is being read
	defer func() {
		if isFault(err) {
			m.Suspect(r.id, key)
		}
	}()
	root, err := m.loadManifest(ctx, r.id, r.pointer)
	if err != nil {
		return false, err
	}
	var read int64
	needed := func(e manifest.Extent) bool { return e.End > max(start, root.Start) && e.Start < end }
	for o, err := range root.Objects(needed, m.pages(ctx, r.id)) {
		if err != nil {
			return false, err
		}
		if o.Name.Cluster != r.cluster { // the original of a fork may delete it at any time
			return false, nil
		}
		key = r.id.Key(o.Name, manifest.KindData)
		if err := m.verifyForEviction(ctx, r, key, o); err != nil {
			return false, err
		}
		if !m.Owned() || log.Directory().Try(func() error { return log.Evict(o.End) }) != nil { // a failed log has its own report
			return false, nil
		}
		read += o.Size
		if read >= evictionBytes && log.LocalStart() > start {
			return true, nil
		}
	}
	return false, nil
}

// verifyForEviction returns nil if the store has those records of an object that the replica has. Corruption before them
// must not fill the disk.
func (m *Manager) verifyForEviction(ctx context.Context, r replicaLog, key string, o manifest.Object) error {
	start := r.log.LocalStart()
	if f, known := m.ledger.faultAt(r.id, key); known && !corruptBelow(f.chunks, start) {
		return fmt.Errorf("object %s is missing or corrupt", key)
	}
	err := m.readBack(ctx, key, o)
	if chunks, _ := errors.AsType[object.Losses](err); corruptBelow(chunks, start) {
		m.Suspect(r.id, key)
		return nil
	}
	return err
}

// readBack returns nil if the store has a data object, as far as remote.storage.verify.records.enable requires.
func (m *Manager) readBack(ctx context.Context, key string, o manifest.Object) error {
	stored := storedObject{ctx, m, key}
	if m.o.Settings().VerifyRecords {
		return stored.verify(o)
	}
	_, err := stored.verifyFooter(o)
	return err
}
