package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// parallelManifests is the number of tier manifests that a sweep reads at a time.
const parallelManifests = 16

// references records which objects the indexes refer to, so that a sweep reads only the new indexes. It belongs to the
// sweeper's goroutine, except for lost and lostTiered.
//
// An object never returns after an index has dropped it. So the range of the sequence numbers that refer to it is
// all that must be kept, however many points share it.
type references struct {
	read    map[point.Name]bool // the indexes that the maps include
	objects map[point.Name]span
	tiered  map[string]span
	// histories has the keys of each partition's last tier pointer, which the next point often has too.
	histories map[manifest.Partition]*history

	swept int64 // the sequence number of the backup state at the previous sweep
	lost  atomic.Pointer[map[point.Name]bool]
	// lostTiered describes the missing tiered objects of the newest index. Later points do not recover from that.
	lostTiered atomic.Pointer[string]
}

type span struct{ first, last int64 }

type history struct {
	pointer metadata.TierPointer
	keys    archive.TieredKeys
}

func widen[K comparable](spans map[K]span, key K, sequence int64) {
	s, found := spans[key]
	if !found {
		s.first = sequence
	}
	spans[key] = span{min(s.first, sequence), max(s.last, sequence)}
}

// Garbage implements tier.Backups.
func (m *Manager) Garbage(ctx context.Context, img *metadata.Image, keys, unreferenced []string) (garbage []string, err error) {
	cluster, state, r := img.ClusterID(), img.Backup(), &m.references
	var points []metadata.BackupPoint
	stored := map[point.Name]string{}
	for _, key := range keys {
		if p, ok := point.ParseRootKey(cluster, key); ok {
			points = append(points, p)
		} else if name, _, ok := point.ParseKey(cluster, key); ok {
			stored[name] = key
		}
	}
	slices.SortFunc(points, point.Compare)
	pinned := append(img.RestoreSources(), state.Latest, state.Complete)
	if m.o.Replicas.Directory().ClockReliable() {
		kept := point.KeptAmong(cluster, keys)
		for _, p := range point.Expired(points, m.o.Clock.NowMillis(), m.o.Settings().Retention) {
			if !slices.Contains(pinned, p) && !kept.Has(p) {
				garbage = append(garbage, point.RootKey(p))
			}
		}
	}

	// An expired point keeps its objects until its root is gone, so that every listed point can be restored.
	indexes := map[point.Name]bool{}
	for _, p := range slices.Concat(points, pinned) {
		if p.Cluster == cluster {
			indexes[point.IndexOf(p)] = true
		}
	}
	if state.Nonce != 0 {
		indexes[point.Name{Sequence: state.Sequence, Nonce: state.Nonce}] = true
	}
	err = r.update(ctx, archive.New(m.store, cluster), cluster, indexes)
	if err == nil || archive.IsFault(err) { // an unreadable point must not keep later ones from recovering
		r.findLostTiered(cluster, keys, state.Sequence)
		r.findLost(cluster, stored, state.Sequence, err)
	}
	if err != nil {
		return garbage, err // the unreadable index may refer to any object
	}
	for name, key := range stored {
		if _, used := r.objects[name]; !used && name.Sequence <= state.Sequence {
			garbage = append(garbage, key)
		}
	}
	for _, key := range unreferenced {
		if _, used := r.tiered[key]; !used {
			garbage = append(garbage, key)
		}
	}
	return garbage, nil
}

// update makes the maps describe exactly a set of indexes.
func (r *references) update(ctx context.Context, a *archive.Archive, cluster string, indexes map[point.Name]bool) error {
	if r.read == nil || len(indexes) == 0 {
		r.read, r.objects, r.tiered, r.histories = map[point.Name]bool{}, map[point.Name]span{}, map[string]span{}, nil
	}
	var sequences []int64
	var unreadable error
	for _, name := range slices.SortedFunc(maps.Keys(indexes), func(a, b point.Name) int { return cmp.Compare(a.Sequence, b.Sequence) }) {
		sequences = append(sequences, name.Sequence)
		if r.read[name] {
			continue
		}
		switch err := r.add(ctx, a, cluster, name); {
		case err == nil:
			r.read[name] = true
		case !archive.IsFault(err):
			return err
		default:
			unreadable = fmt.Errorf("restore point %d is unreadable, and keeps all objects until it expires or is deleted: %w", name.Sequence, err)
		}
	}
	if unreadable != nil {
		return unreadable
	}
	unused := func(s span) bool {
		i, _ := slices.BinarySearch(sequences, s.first)
		return i == len(sequences) || sequences[i] > s.last
	}
	maps.DeleteFunc(r.read, func(name point.Name, _ bool) bool { return !indexes[name] })
	maps.DeleteFunc(r.objects, func(_ point.Name, s span) bool { return unused(s) })
	maps.DeleteFunc(r.tiered, func(_ string, s span) bool { return unused(s) })
	return nil
}

func (r *references) add(ctx context.Context, a *archive.Archive, cluster string, name point.Name) error {
	widen(r.objects, name, name.Sequence)
	x, base, err := a.LoadIndex(ctx, name)
	if err != nil {
		return err
	}
	if base.Name != (point.Name{}) {
		widen(r.objects, base.Name, name.Sequence)
	}
	for _, l := range x.Logs {
		for _, chain := range []*point.Chain{&l.Chain, l.Next} {
			for i := 0; chain != nil && i < len(chain.Extents); i++ {
				widen(r.objects, chain.Extents[i].Object, name.Sequence)
			}
		}
	}
	if err := r.loadHistories(ctx, a, cluster, x); err != nil {
		return err
	}
	for _, h := range r.histories {
		for _, keys := range h.keys {
			for _, key := range keys {
				widen(r.tiered, key, name.Sequence)
			}
		}
	}
	return nil
}

// loadHistories replaces r.histories with those of an index. It reads only the manifests that have changed.
func (r *references) loadHistories(ctx context.Context, a *archive.Archive, cluster string, x *point.Index) error {
	histories := map[manifest.Partition]*history{}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelManifests)
	for _, l := range x.Logs {
		if l.Tier.Empty() || l.Tier.Manifest.Cluster != cluster {
			continue
		}
		id, h := manifest.Partition{Topic: l.Topic, Index: l.Index}, &history{}
		if known := r.histories[id]; known != nil {
			*h = *known
		}
		if histories[id] = h; h.pointer != l.Tier {
			readers.Go(func() (err error) {
				h.pointer = l.Tier
				h.keys, err = a.TieredKeys(ctx, l, h.keys)
				return err
			})
		}
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	r.histories = histories
	return nil
}

// findLost notes the objects of the newest index that the store lacks, and a base that is corrupt. Objects committed
// since the previous sweep may be newer than the listing.
func (r *references) findLost(cluster string, stored map[point.Name]string, sequence int64, unreadable error) {
	lost := map[point.Name]bool{}
	for name, s := range r.objects {
		if _, found := stored[name]; !found && s.last == sequence && name.Sequence <= r.swept {
			lost[name] = true
		}
	}
	if bad, named := errors.AsType[*archive.ObjectError](unreadable); named {
		if name, kind, _ := point.ParseKey(cluster, bad.Key); kind == point.KindBase {
			lost[name] = true
		}
	}
	r.swept = sequence
	r.lost.Store(&lost)
}

// findLostTiered is findLost for tiered objects, and precedes it.
func (r *references) findLostTiered(cluster string, keys []string, sequence int64) {
	var lost []string
	keys, own := slices.Sorted(slices.Values(keys)), manifest.ClusterPrefix(cluster)
	for key, s := range r.tiered {
		if _, found := slices.BinarySearch(keys, key); !found && s.last == sequence && s.first <= r.swept && strings.HasPrefix(key, own) {
			lost = append(lost, key)
		}
	}
	var message string
	if len(lost) > 0 {
		message = fmt.Sprintf("restore points need tiered objects that are missing from the store (%d, such as %s); "+
			"replace the objects or delete their topics, which 'chronik-server backup verify' lists", len(lost), slices.Min(lost))
	}
	r.lostTiered.Store(&message)
}

// damage returns the result of the last findLostTiered, which is empty if nothing is missing.
func (r *references) damage() string {
	if message := r.lostTiered.Load(); message != nil {
		return *message
	}
	return ""
}

// takeLost returns the result of findLost once, and nil until the next sweep.
func (r *references) takeLost() map[point.Name]bool {
	if lost := r.lost.Swap(nil); lost != nil {
		return *lost
	}
	return nil
}
