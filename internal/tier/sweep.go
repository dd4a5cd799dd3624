package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

const sweepWorkers = 8

// sweeper deletes the objects that two consecutive sweeps find unreferenced. The interval between the two lets
// readers with older metadata finish.
type sweeper struct {
	m       *Manager
	garbage map[string]bool // the keys that the previous sweep found
}

// sweepInterval gives every other copy of the cluster time to dispute the store between two sweeps.
func (m *Manager) sweepInterval() time.Duration {
	return max(m.o.Settings().SweepInterval, m.checkInterval())
}

func (m *Manager) runSweeps(ctx context.Context) {
	s := &sweeper{m: m}
	for clock.Sleep(ctx, m.sweepInterval()) == nil {
		if !m.mayDelete() || m.o.Cluster.Image().StoreOwner().Sweeper != m.o.NodeID {
			s.garbage = nil
			m.sweepFailure.record(nil)
			continue
		}
		if err := s.sweep(ctx); ctx.Err() == nil && m.sweepFailure.record(err) {
			m.o.Logger.Warn("cannot delete all unreferenced objects", "store", m.o.Location, "error", err)
		}
	}
}

func (m *Manager) mayDelete() bool { return m.owned.Load() && !m.disputed.Load() }

func (s *sweeper) sweep(ctx context.Context) error {
	m := s.m
	if err := m.claim(ctx, m.o.Cluster.Image().StoreOwner().Sequence); err != nil {
		return interrupted(err) // the owner check reports it
	}
	// The order matters: the image must know the topic of every listed object that is still in use.
	stored, err := m.takeCensus(ctx, m.o.Cluster.Image().ClusterID())
	if err != nil {
		return err
	}
	img, err := m.currentImage(ctx)
	if err != nil {
		return err
	}
	if _, err := newestOwner(img, stored.others); err != nil {
		return interrupted(err)
	}
	found, unreadable := m.findGarbage(ctx, img, stored)
	if m.backups != nil {
		found, err = m.backups.Garbage(ctx, img, stored.others, found, stored.has)
		unreadable = cmp.Or(unreadable, err)
	}
	var confirmed []string
	garbage := map[string]bool{}
	for _, key := range found {
		garbage[key] = true
		if s.garbage[key] {
			confirmed = append(confirmed, key)
		}
	}
	s.garbage = garbage
	deleted, err := m.deleteAll(ctx, img, confirmed)
	for _, key := range deleted {
		delete(garbage, key)
	}
	if locked := len(confirmed) - len(deleted); err == nil && locked > 0 {
		m.o.Logger.Info("keeping unreferenced objects until their locks end", "store", m.o.Location, "objects", locked)
	}
	return cmp.Or(err, unreadable)
}

// findGarbage returns the keys that img does not refer to, and that no later image can refer to. It ignores keys
// that it does not understand. A partition with an unreadable manifest keeps all its objects, and causes an error.
func (m *Manager) findGarbage(ctx context.Context, img *metadata.Image, stored *census) (garbage []string, err error) {
	for _, key := range stored.others {
		if sequence := ownerSequence(img, key); 0 < sequence && sequence < img.StoreOwner().Sequence {
			garbage = append(garbage, key)
		}
	}
	var mu sync.Mutex
	var workers errgroup.Group
	workers.SetLimit(sweepWorkers)
	for id := range stored.partitions {
		workers.Go(func() error {
			keys, err := m.partitionGarbage(ctx, img, id, stored.listing(id))
			mu.Lock()
			defer mu.Unlock()
			garbage = append(garbage, keys...)
			return err
		})
	}
	err = workers.Wait()
	return garbage, err
}

func (m *Manager) partitionGarbage(ctx context.Context, img *metadata.Image, id manifest.Partition, sizes listing) ([]string, error) {
	p := img.Partition(id.Topic, id.Index)
	var settled []string
	for key := range sizes {
		switch _, name, _, _ := manifest.ParseKey(img.ClusterID(), manifest.TrimSuffix(key)); {
		case p != nil && p.Tier().Adopting:
			// The leader may still adopt any manifest.
		case p != nil && id.Misplaced(name):
			// It may be the only copy of another partition's records.
		case p == nil || name.Version <= p.Tier().Version || name.Epoch < p.LeaderEpoch:
			settled = append(settled, key)
		}
	}
	if p == nil || len(settled) == 0 {
		return settled, nil
	}
	used, gaps, err := m.referenced(ctx, id, p.Tier(), sizes)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(settled, func(key string) bool {
		if marked, isMark := strings.CutSuffix(key, manifest.AbandonedSuffix); isMark {
			return sizes.has(marked) && !used[marked] // a restore point or a lock may keep the object
		}
		key = strings.TrimSuffix(key, manifest.CorruptSuffix)
		return used[key] || m.mayFill(ctx, key, sizes, gaps)
	}), nil
}

// referenced returns the keys of all objects that a pointer needs, and the offsets for which the listing has no intact
// object.
func (m *Manager) referenced(ctx context.Context, id manifest.Partition, p metadata.TierPointer, sizes listing,
) (used map[string]bool, gaps []manifest.Extent, err error) {
	root, err := m.loadManifest(ctx, id, p)
	if err != nil {
		return nil, nil, err
	}
	used = map[string]bool{id.Key(p.Manifest, manifest.KindRoot): true}
	for _, page := range root.Pages {
		used[id.Key(page.Name, manifest.KindPage)] = true
	}
	cluster := m.o.Cluster.Image().ClusterID()
	for o, err := range root.Objects(manifest.Above(p.Start), m.pages(ctx, id)) {
		if err != nil {
			return nil, nil, err
		}
		key := id.Key(o.Name, manifest.KindData)
		used[key] = true
		if o.Name.Cluster == cluster && !sizes.intact(key, o.Size) {
			gaps = append(gaps, manifest.Extent{Start: max(o.Start, p.Start), End: o.End})
		}
	}
	return used, gaps, nil
}

// mayFill reports whether an unreferenced object may have records of a gap. It is then a spare, or the operator has
// restored it, and the leader can commit it at any time. An undecided object is kept for the operator.
func (m *Manager) mayFill(ctx context.Context, key string, sizes listing, gaps []manifest.Extent) bool {
	isData := strings.HasSuffix(manifest.TrimSuffix(key), "."+string(manifest.KindData))
	if len(gaps) == 0 || !sizes.has(key) || !isData {
		return false
	}
	index, err := object.ReadIndex(storedObject{ctx, m, key}, sizes[key])
	return err != nil || slices.ContainsFunc(gaps, func(gap manifest.Extent) bool { return index.Base < gap.End && gap.Start < index.End })
}

// deleteAll deletes objects for as long as the store has the owner that it had in img. An object that cannot be
// deleted does not protect the others. A locked object is no error, and is left to a later sweep.
func (m *Manager) deleteAll(ctx context.Context, img *metadata.Image, keys []string) (deleted []string, err error) {
	var mu sync.Mutex
	var locks lockedRuns
	var workers errgroup.Group
	workers.SetLimit(sweepWorkers)
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if locks.skip(key) {
			continue
		}
		workers.Go(func() error {
			if ctx.Err() != nil || !m.mayDelete() || m.o.Cluster.Image().StoreOwner().Adoption != img.StoreOwner().Adoption {
				return errOwnerChanged
			}
			err := m.delete(ctx, key)
			locked := errors.Is(err, objectstore.ErrLocked)
			locks.record(key, locked)
			if locked {
				return nil
			}
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				deleted = append(deleted, key)
			}
			return err
		})
	}
	err = workers.Wait()
	return deleted, err
}
