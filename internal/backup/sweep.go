package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// references records which objects the indexes refer to, so that a sweep reads only the new indexes. It belongs to the
// sweeper's goroutine.
//
// An object never returns after an index has dropped it. So the range of the sequence numbers that refer to it is
// all that must be kept, however many points share it.
type references struct {
	read    map[point.Name]bool // the indexes that the maps include
	objects map[point.Name]span
	tiered  map[string]span
	// histories has the keys of each partition's last tier pointer, which the next point often has too.
	histories map[manifest.Partition]*history

	// unlisted has the keys of tiered that the running listing lacks so far, and marked those with a corruption marker.
	unlisted, marked map[string]bool

	lost int // the number of lost objects that the last sweep found

	tieredBytes atomic.Int64 // the estimated memory of tiered and histories, which the coordinator reads
}

type span struct{ first, last int64 }

func widen[K comparable](spans map[K]span, key K, sequence int64) {
	s, found := spans[key]
	if !found {
		s.first = sequence
	}
	spans[key] = span{min(s.first, sequence), max(s.last, sequence)}
}

// StartListing implements tier.Backups.
func (m *Manager) StartListing() (visit func(key string)) {
	r := &m.references
	r.unlisted, r.marked = make(map[string]bool, len(r.tiered)), map[string]bool{}
	for key := range r.tiered {
		r.unlisted[key] = true
	}
	return func(key string) {
		delete(r.unlisted, key)
		if marked, isMarker := strings.CutSuffix(key, corruptSuffix); isMarker {
			r.marked[marked] = true
		}
	}
}

// Garbage implements tier.Backups.
func (m *Manager) Garbage(ctx context.Context, img *metadata.Image, keys []string) (garbage []string, needed func(key string) bool, err error) {
	cluster, state, r := img.ClusterID(), img.Backup(), &m.references
	var points []metadata.BackupPoint
	stored := map[string]point.Name{}
	for _, key := range keys {
		if p, ok := point.ParseRootKey(cluster, key); ok {
			points = append(points, p)
		} else if name, _, ok := point.ParseKey(cluster, strings.TrimSuffix(key, corruptSuffix)); ok {
			stored[key] = name
		}
	}
	slices.SortFunc(points, point.Compare)
	pinned := append(img.RestoreSources(), state.Latest, state.Complete)
	kept := point.KeptAmong(cluster, keys)
	lost := r.lostAmong(cluster, keys)
	r.unlisted, r.marked = nil, nil
	if err := m.replaceKeptRoots(ctx, kept, points); err != nil {
		return nil, nil, err
	}
	if err := m.findBrokenPoints(ctx, lost, kept, points, state.Complete); err != nil {
		return nil, nil, err
	}
	newestIsBroken := m.damage.affects(state.Complete) // so an earlier complete point may be the last intact one
	if m.o.Replicas.Directories().ClockReliable() {
		for _, p := range point.Expired(points, m.o.Clock.NowMillis(), m.o.Settings().Retention) {
			if !slices.Contains(pinned, p) && !kept.Has(p) && (p.Partial || !newestIsBroken) {
				garbage = append(garbage, point.RootKey(p))
			}
		}
	}

	// An expired point keeps its objects until its root is gone, so that every listed point can be restored.
	indexes := map[point.Name]bool{}
	for _, p := range slices.Concat(kept.With(points), pinned) {
		if p.Cluster == cluster {
			indexes[point.IndexOf(p)] = true
		}
	}
	if state.Nonce != 0 {
		indexes[point.Name{Sequence: state.Sequence, Nonce: state.Nonce}] = true
	}
	m.scrub(ctx, state.Latest)
	err = r.update(ctx, archive.New(m.store, cluster), cluster, indexes)
	r.tieredBytes.Store(historyBytes(r.histories) + tieredEntryBytes*int64(len(r.tiered)))
	if err != nil {
		return garbage, nil, err // the unreadable index may refer to any object
	}
	for key, name := range stored {
		if _, used := r.objects[name]; !used && name.Sequence <= state.Sequence {
			garbage = append(garbage, key)
		}
	}
	return garbage, r.needs, nil
}

// needs reports whether a point refers to a tiered object. The corruption marker stays with the object, because nothing else
// shows that such a point is broken after the partition has dropped the object.
func (r *references) needs(key string) bool {
	_, used := r.tiered[strings.TrimSuffix(key, corruptSuffix)]
	return used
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
	own := slices.DeleteFunc(x.Logs, func(l *point.Log) bool { return l.Tier.Manifest.Cluster != cluster })
	histories, err := loadHistories(ctx, a, cluster, slices.Values(own), r.histories)
	if err != nil {
		return err
	}
	r.histories = histories
	for _, h := range histories {
		if h.fault != nil {
			return h.fault
		}
		for key := range h.allKeys {
			widen(r.tiered, key, name.Sequence)
		}
	}
	return nil
}
