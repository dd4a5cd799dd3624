package manifest

import (
	"fmt"
	"iter"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// PageObjects is the number of objects in a full page. With 100,000 objects, a root and a page each have about 20 KB.
const PageObjects = 256

// Extent summarizes a range of a log. The extents of a manifest are contiguous, even where the log has gaps.
type Extent struct {
	Start, End int64
	// Bytes is the size of the batches.
	Bytes int64
	// MaxTimestamp is the greatest timestamp, or -1.
	MaxTimestamp int64
}

// Object is a data object.
type Object struct {
	Name metadata.ObjectName
	Extent
	// Size is the size of the whole object. Its last IndexSize bytes are its footer.
	Size, IndexSize int64
	// RetainFrom is the time from which retention.ms counts. It differs from MaxTimestamp if timestamps are missing
	// or far in the future.
	RetainFrom int64
}

// NewPlaceholder returns an entry for offsets whose object is lost and unknown. No object ever has its name, so readers
// of all releases report a missing object.
func NewPlaceholder(name metadata.ObjectName, start, end, maxTimestamp, retainFrom int64) Object {
	return Object{Name: name, Extent: Extent{Start: start, End: end, MaxTimestamp: maxTimestamp}, Size: 1, IndexSize: 1, RetainFrom: retainFrom}
}

// Placeholder reports whether the entry is a result of NewPlaceholder. Every real object has a batch.
func (o Object) Placeholder() bool { return o.Bytes == 0 }

// Page refers to a list of objects.
type Page struct {
	Name metadata.ObjectName
	Extent
}

// Epoch is a leader epoch and the offset of its first record.
type Epoch struct {
	Epoch int32
	Start int64
}

// Root is the object to which a metadata.TierPointer refers.
type Root struct {
	// Start is the log start at the time of writing.
	Start int64
	// Pages lists the older objects, and Tail the objects after them.
	Pages []Page
	Tail  []Object
	// RetainFrom is at least that of every object.
	RetainFrom int64
	// BorrowedStart and BorrowedEnd bound the offsets that a fork has not yet copied from the cluster Original.
	Original                   string
	BorrowedStart, BorrowedEnd int64
	// Epochs has the leader epochs of all records.
	Epochs []Epoch
	// Producers is the producer state at the end, in the format of a .snapshot file.
	Producers []byte
	// Aborted has the transactions that are open at the end and were aborted later. The other open ones committed.
	Aborted []record.AbortedTxn
}

// NewPage returns the reference to a page with these objects.
func NewPage(name metadata.ObjectName, objects []Object) Page {
	return Page{Name: name, Extent: (&Root{Tail: objects}).Extent()}
}

func (r *Root) extents(yield func(Extent) bool) {
	for _, p := range r.Pages {
		if !yield(p.Extent) {
			return
		}
	}
	for _, o := range r.Tail {
		if !yield(o.Extent) {
			return
		}
	}
}

// Extent returns the summary of all listed objects.
func (r *Root) Extent() Extent {
	sum := Extent{MaxTimestamp: -1}
	for e := range r.extents {
		if sum.End == 0 {
			sum.Start = e.Start
		}
		sum.End, sum.Bytes, sum.MaxTimestamp = e.End, sum.Bytes+e.Bytes, max(sum.MaxTimestamp, e.MaxTimestamp)
	}
	return sum
}

// LastEpoch returns the leader epoch of the last record, or -1.
func (r *Root) LastEpoch() int32 {
	if len(r.Epochs) == 0 {
		return -1
	}
	return r.Epochs[len(r.Epochs)-1].Epoch
}

// EpochAt returns the leader epoch of an offset, or -1.
func (r *Root) EpochAt(offset int64) int32 {
	for _, e := range slices.Backward(r.Epochs) {
		if e.Start <= offset {
			return e.Epoch
		}
	}
	return -1
}

// Above returns a condition for Objects that matches the extents with offsets at or above start.
func Above(start int64) func(Extent) bool {
	return func(e Extent) bool { return e.End > start }
}

// Objects yields the matching objects in offset order, and stops after an error. It loads only pages that match, so
// match must hold for a page if it holds for one of its objects.
func (r *Root) Objects(match func(Extent) bool, load func(Page) ([]Object, error)) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		stopped := func(o Object) bool { return match(o.Extent) && !yield(o, nil) }
		for _, p := range r.Pages {
			if !match(p.Extent) {
				continue
			}
			objects, err := load(p)
			if err == nil && NewPage(p.Name, objects) != p {
				err = fmt.Errorf("%w: the page for offsets %d to %d lists other objects", ErrCorrupt, p.Start, p.End-1)
			}
			if err != nil {
				yield(Object{}, err)
				return
			}
			if slices.ContainsFunc(objects, stopped) {
				return
			}
		}
		for _, o := range r.Tail {
			if stopped(o) {
				return
			}
		}
	}
}

// Trim raises the start, and drops the pages, objects and epochs that end at or below it.
func (r *Root) Trim(start int64) {
	r.Start = max(r.Start, start)
	r.Pages = slices.DeleteFunc(r.Pages, func(p Page) bool { return p.End <= r.Start })
	r.Tail = slices.DeleteFunc(r.Tail, func(o Object) bool { return o.End <= r.Start })
	for len(r.Epochs) > 1 && r.Epochs[1].Start <= r.Start {
		r.Epochs = r.Epochs[1:]
	}
}

// Borrows reports whether the manifest refers to records of another cluster that have not expired.
func (r *Root) Borrows() bool { return max(r.BorrowedStart, r.Start) < r.BorrowedEnd }

// Append adds at least one object at the end. epochs must cover the new objects, and may cover more.
func (r *Root) Append(objects []Object, epochs []Epoch) {
	start, end := objects[0].Start, objects[len(objects)-1].End
	if len(r.Pages)+len(r.Tail) == 0 {
		r.Start = max(r.Start, start)
	}
	r.Tail = append(r.Tail, objects...)
	for _, o := range objects {
		r.RetainFrom = max(r.RetainFrom, o.RetainFrom)
	}
	for i, e := range epochs {
		ended := i+1 < len(epochs) && epochs[i+1].Start <= start
		if !ended && e.Start < end && e.Epoch > r.LastEpoch() {
			r.Epochs = append(r.Epochs, Epoch{Epoch: e.Epoch, Start: max(e.Start, start)})
		}
	}
}

// Cut drops the objects that end above an offset. The caller replaces Producers and Aborted.
func (r *Root) Cut(end int64, load func(Page) ([]Object, error)) error {
	if i := slices.IndexFunc(r.Pages, func(p Page) bool { return p.End > end }); i >= 0 {
		objects, err := load(r.Pages[i])
		if err != nil {
			return err
		}
		r.Pages, r.Tail = r.Pages[:i], objects
	}
	r.Tail = slices.DeleteFunc(r.Tail, func(o Object) bool { return o.End > end })
	r.Epochs = slices.DeleteFunc(r.Epochs, func(e Epoch) bool { return e.Start >= end })
	r.BorrowedEnd = min(r.BorrowedEnd, end)
	return nil
}
