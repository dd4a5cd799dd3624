package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Partition names a partition of a point.
type Partition struct {
	Topic string
	Index int32
}

// Fault is a missing or corrupt object.
type Fault struct {
	*ObjectError
	// Partitions lists those that the object belongs to. It is empty if that applies to all.
	Partitions []Partition
	// HasCopy means that a restore reads an intact copy of the object instead.
	HasCopy bool
	// Rebuilt means that the object is a part of a tier manifest, and that a restore finds all data objects without it.
	Rebuilt bool
}

// Report is the result of a verification.
type Report struct {
	Objects int     // that hold records
	Bytes   int64   // of the records
	Faults  []Fault // sorted by key
	Stale   []Partition
}

// IsFault reports whether an error means that an object is missing or corrupt, as opposed to a failure of the store.
func IsFault(err error) bool {
	return slices.ContainsFunc([]error{
		objectstore.ErrNotFound, objectstore.ErrTruncated, point.ErrCorrupt, manifest.ErrCorrupt, object.ErrCorrupt,
	}, func(target error) bool { return errors.Is(err, target) })
}

// Verify reads everything that a restore of a point needs, and checks all checksums. It continues after faults, and
// returns an error if it cannot finish. progress gets the bytes read and their total; its calls do not overlap.
func (a *Archive) Verify(ctx context.Context, p metadata.BackupPoint, progress func(done, total int64)) (Report, error) {
	v := &verification{faults: map[string]*Fault{}, objects: map[string]bool{}, progress: progress}
	_, err := a.Root(ctx, p)
	if err := v.record(err); err != nil {
		return Report{}, err
	}
	x, err := v.load(ctx, a, p)
	if err != nil {
		err = v.record(err)
		return v.finish(), err
	}
	img, err := x.Image()
	if err != nil {
		return Report{}, err
	}
	v.total = x.Root(p).Bytes
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelReads)
	for _, l := range x.Logs {
		name := Partition{metadata.FormatID(l.Topic), l.Index}
		if t := img.TopicByID(l.Topic); t != nil {
			name.Topic = t.Name
		}
		if l.Stale {
			v.report.Stale = append(v.report.Stale, name)
		}
		ranges := a.Ranges(l, 0)
		if !l.Tier.Empty() {
			history, err := a.HistoryReader(l).Read(ctx)
			if err != nil {
				readers.Go(func() error { return err })
				break
			}
			ranges = append(v.recordManifest(history, name), ranges...)
		}
		for _, r := range ranges {
			readers.Go(func() error { return v.read(ctx, a, r, name) })
		}
	}
	err = readers.Wait()
	return v.finish(), err
}

type verification struct {
	total    int64
	progress func(done, total int64)

	mu      sync.Mutex
	report  Report
	faults  map[string]*Fault
	objects map[string]bool
}

// load returns the index of a point, and records a fault that a copy makes up for.
func (v *verification) load(ctx context.Context, a *Archive, p metadata.BackupPoint) (*point.Index, error) {
	x, err := a.Strict().Load(ctx, p)
	bad, named := errors.AsType[*ObjectError](err)
	if !named || !IsFault(err) {
		return x, err
	}
	x, err = a.Load(ctx, p)
	if err == nil {
		v.faults[bad.Key] = &Fault{ObjectError: bad, HasCopy: true}
	}
	return x, err
}

// recordManifest records the faults of a history's root and pages, and returns the ranges that remain to be read. The keys
// of lost data objects are unknown without their list, so its fault names their offsets.
func (v *verification) recordManifest(h History, of Partition) []Range {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, bad := range h.Faults {
		var lost []string
		h.Ranges = slices.DeleteFunc(h.Ranges, func(r Range) bool {
			if r.Key == bad.Key {
				lost = append(lost, fmt.Sprintf("%d to %d", r.Start, r.End-1))
			}
			return r.Key == bad.Key
		})
		if len(lost) > 0 {
			bad = &ObjectError{bad.Key, unlistedError(strings.Join(lost, ", "))}
		}
		v.faults[bad.Key] = &Fault{ObjectError: bad, Partitions: []Partition{of}, Rebuilt: len(lost) == 0}
	}
	return h.Ranges
}

func (v *verification) read(ctx context.Context, a *Archive, r Range, of Partition) error {
	for _, err := range a.Read(ctx, []Range{r}, 0, math.MaxInt64) {
		if err := v.record(err, of); err != nil {
			return err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.objects[r.Key] = true
	v.report.Bytes += r.Size - r.FooterSize
	v.progress(v.report.Bytes, max(v.total, v.report.Bytes))
	return nil
}

// record notes a fault, and returns any other error.
func (v *verification) record(err error, affected ...Partition) error {
	bad, named := errors.AsType[*ObjectError](err)
	if !named || !IsFault(err) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.faults[bad.Key] == nil {
		v.faults[bad.Key] = &Fault{ObjectError: bad}
	}
	v.faults[bad.Key].Partitions = append(v.faults[bad.Key].Partitions, affected...)
	return nil
}

func (v *verification) finish() Report {
	byName := func(a, b Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	}
	r := v.report
	r.Objects = len(v.objects)
	for _, key := range slices.Sorted(maps.Keys(v.faults)) {
		f := v.faults[key]
		slices.SortFunc(f.Partitions, byName)
		f.Partitions = slices.Compact(f.Partitions)
		r.Faults = append(r.Faults, *f)
	}
	slices.SortFunc(r.Stale, byName)
	return r
}
