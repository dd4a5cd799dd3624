package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Data objects describe themselves, so the leader can build a manifest from a listing. That replaces a lost root or
// page, and adds spares and objects that the operator has restored. Offsets without an object get a placeholder, so
// that they remain an error instead of a gap that consumers skip.

// candidate is an object that a new manifest may list.
type candidate struct {
	manifest.Object
	weight  int64
	corrupt bool
}

// The weight of an intact object is proportional to its offsets. A corrupt one yields only to a replacement of all its
// readable records. A missing one yields to any, but is better than a placeholder, because it may return.
const (
	weightPerOffset  = 4
	corruptionWeight = -2
	missingWeight    = 1
)

// mend commits a better manifest, if an audit has requested that and there is one.
func (v *view) mend(ctx context.Context) (worked bool, err error) {
	if !v.mendDue.Swap(false) || v.pointer.Empty() || v.pointer.Adopting || v.pointer.Borrows(v.cluster) {
		return false, nil
	}
	defer func() {
		if err != nil {
			v.mendDue.Store(true)
		}
	}()
	s, err := v.m.survey(ctx, v.id, v.pointer, v.cluster)
	if err != nil || len(s.faults) == 0 {
		return false, err
	}
	listed := v.listedCandidates(s)
	unlisted, err := v.unlistedCandidates(ctx, s, listed, v.epochs())
	if err != nil {
		return false, err
	}
	all := slices.Concat(listed, unlisted)
	if err := v.demoteSuperseded(ctx, all); err != nil {
		return false, err
	}
	current := totalWeight(all[:len(listed)])
	chosen := heaviestChain(all)
	if s.readable() && totalWeight(chosen) <= current {
		return false, nil
	}
	if err := v.m.checkShared(ctx); err != nil {
		return false, interrupted(err) // the owner check reports it
	}
	objects := v.fillGaps(chosen)
	if gaps := gapsOf(objects); len(gaps) > 0 && !v.mayWritePlaceholders() {
		if s.readable() { // the audit reports and repairs the objects that the manifest names
			return false, nil
		}
		v.gaps.Store(&gaps)
		return false, v.uploadGaps(ctx, gaps)
	}
	root, err := v.rootWith(s.root, objects)
	if err != nil {
		return false, err
	}
	if err := v.commit(ctx, root); err != nil {
		return false, err
	}
	v.described = nil
	v.gaps.Store(nil)
	v.m.o.Logger.Info("rebuilt the manifest from the objects in the store", "topic", v.topic, "partition", v.id.Index)
	v.m.ledger.retry(v.id, nil)
	chans.Signal(v.m.auditNow)
	return true, nil
}

// uploadGaps uploads the local records of offsets that have no object as spares, which the next mend finds.
func (v *view) uploadGaps(ctx context.Context, gaps []manifest.Extent) error {
	r, tiered := v.m.replicaOf(v.log)
	if !tiered {
		return nil
	}
	for _, gap := range gaps {
		start, end := r.localPart(&manifest.Root{}, gap)
		label := fmt.Sprintf("offsets %d to %d", start, end-1)
		if start >= end || v.m.ledger.hasSpare(v.id, label) {
			continue
		}
		if err := v.m.uploadSpares(ctx, r, start, end); err != nil {
			return fmt.Errorf("upload %s again: %w", label, err)
		}
		v.m.ledger.addSpare(v.id, label)
		v.mendDue.Store(true)
	}
	return nil
}

func (v *view) intact(o manifest.Object) candidate {
	return candidate{Object: o, weight: weightPerOffset * (o.End - max(o.Start, v.pointer.Start))}
}

func (v *view) corrupt(o manifest.Object) candidate {
	return candidate{Object: o, weight: v.intact(o).weight + corruptionWeight, corrupt: true}
}

// listedCandidates returns the entries of the current manifest that are readable and no placeholders.
func (v *view) listedCandidates(s *survey) (listed []candidate) {
	for _, o := range s.objects {
		listed = append(listed, v.intact(o))
	}
	for _, f := range s.faults {
		switch {
		case f.kind != manifest.KindData || f.Placeholder():
		case f.corrupt:
			listed = append(listed, v.corrupt(f.Object))
		default:
			listed = append(listed, candidate{Object: f.Object, weight: missingWeight})
		}
	}
	return listed
}

func totalWeight(candidates []candidate) (total int64) {
	for _, c := range candidates {
		total += c.weight
	}
	return total
}

func heaviestChain(all []candidate) []candidate {
	return manifest.HeaviestChain(all, func(c candidate) (manifest.Object, int64) { return c.Object, c.weight })
}

// fillGaps returns the objects of a chain, with placeholders for the other offsets of the pointer. A placeholder takes
// its times from the next object.
func (v *view) fillGaps(chain []candidate) (objects []manifest.Object) {
	next := v.pointer.Start
	for _, c := range chain {
		if next < c.Start {
			objects = append(objects, manifest.NewPlaceholder(v.newName(), next, c.Start, c.MaxTimestamp, c.RetainFrom))
		}
		objects, next = append(objects, c.Object), c.End
	}
	if p := v.pointer; next < p.End {
		objects = append(objects, manifest.NewPlaceholder(v.newName(), next, p.End, p.MaxTimestamp, p.RetainFrom))
	}
	return objects
}

// gapsOf returns the offsets of the placeholders.
func gapsOf(objects []manifest.Object) (gaps []manifest.Extent) {
	for _, o := range objects {
		if o.Placeholder() {
			gaps = append(gaps, o.Extent)
		}
	}
	return gaps
}

// rootWith returns a root that lists other objects. Without the old root, its state comes from the log.
func (v *view) rootWith(old *manifest.Root, objects []manifest.Object) (*manifest.Root, error) {
	if old != nil {
		old.Pages, old.Tail = nil, objects
		return old, nil
	}
	if v.lastStable < v.pointer.End {
		return nil, interrupted(errors.New("the last stable offset has not reached the tiered end"))
	}
	snap, err := v.log.Snapshot(v.pointer.End, v.pointer.End)
	if err != nil {
		return nil, err
	}
	defer snap.Release()
	root := &manifest.Root{
		Start: v.pointer.Start, RetainFrom: v.pointer.RetainFrom, Producers: snap.EndProducers, Aborted: abortedFrom(snap, snap.End),
	}
	root.Append(objects, v.epochs())
	return root, nil
}
