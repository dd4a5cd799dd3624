package cluster

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// errFenced is the result of an entry that was decided in one term and appended in another. No node applies
// such an entry.
var errFenced = errors.New("cluster: the entry was decided in another term")

// applied is the FSM's response to the proposer of an entry.
type applied struct {
	image *metadata.Image
	err   error
}

// fsm turns entries into images. Each Raft instance has its own, which starts with the empty image: Raft
// restores the newest snapshot and replays the later entries.
//
// Raft calls Apply, Snapshot and Restore from one goroutine, which owns the struct. (NewRaft also calls
// Restore, before that goroutine starts.) image is atomic because the controller reads it.
type fsm struct {
	images  *images
	metrics *metrics
	// fatal stops the process. It is called when this node can no longer determine the cluster's state.
	fatal func(error)
	// check, if not nil, is called with each new image. An error is fatal.
	check func(*metadata.Image) error

	image  atomic.Pointer[metadata.Image]
	failed error // once set, no more entries are applied

	// bytes and entries are the total size and the number of the entries since the last snapshot.
	// member.snapshots reads them.
	bytes   atomic.Int64
	entries atomic.Int64
	onEntry func() // if not nil, is called for each decoded entry, before it is applied; must not block
	// onRestore, if not nil, is called after a snapshot has replaced the image.
	onRestore func()
}

func newFSM(i *images, m *metrics, fatal func(error), check func(*metadata.Image) error) *fsm {
	f := &fsm{images: i, metrics: m, fatal: fatal, check: check}
	f.image.Store(metadata.Empty())
	return f
}

// Apply implements raft.FSM. It returns an *applied.
func (f *fsm) Apply(l *raft.Log) any {
	if f.failed != nil {
		return &applied{err: f.failed}
	}
	e, err := metadata.Decode(l.Data)
	if err != nil {
		f.failed = fatalf(reasonOf(err), "entry %d of the metadata log (term %d): %w", l.Index, l.Term, err)
		f.fatal(f.failed)
		return &applied{err: f.failed}
	}
	f.bytes.Add(int64(len(l.Data)))
	f.entries.Add(1)
	if f.onEntry != nil {
		f.onEntry()
	}
	from := f.image.Load()
	// The controller may lose its leadership after it has decided an entry in term T, and win
	// it again in term T+2. Raft then stores the entry in term T+2, but other entries have
	// changed the image on which it was decided. Every node sees the same two terms and drops
	// the entry.
	if e.GetTerm() != l.Term {
		f.metrics.fencedEntries.Inc()
		return &applied{image: from, err: errFenced}
	}
	img, delta := from.ApplyEntry(l.Index, e)
	if err := f.accept(img); err != nil {
		f.failed = err
		f.fatal(err)
		return &applied{err: err}
	}
	f.image.Store(img)
	f.images.publish(from, img, delta)
	return &applied{image: img}
}

// accept returns an error if img has a feature level that this release does not support, or if f.check rejects
// img. The controller also checks feature levels when a broker registers, but by then this node could have
// become the controller itself.
func (f *fsm) accept(img *metadata.Image) error {
	if err := img.CheckSupported(metadata.SupportedFeatures()); err != nil {
		return fatalf(ReasonRecord, "%w", err)
	}
	if f.check != nil {
		return f.check(img)
	}
	return nil
}

// Snapshot implements raft.FSM. Images are immutable, so it returns the current image without copying it.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.failed != nil {
		return nil, f.failed
	}
	f.bytes.Store(0)
	f.entries.Store(0)
	return snapshot{f.image.Load()}, nil
}

// Restore implements raft.FSM. The image may be older than the one that readers have seen, because Raft may
// install a snapshot below the applied index and replay the later entries.
func (f *fsm) Restore(r io.ReadCloser) error {
	img, err := metadata.ReadSnapshot(r)
	if err != nil {
		if errors.Is(err, metadata.ErrUnknown) || errors.Is(err, metadata.ErrCorrupt) {
			f.fatal(fatalf(reasonOf(err), "metadata snapshot: %w", err))
		}
		return fmt.Errorf("restore the metadata image: %w", err)
	}
	if err := f.accept(img); err != nil {
		f.fatal(err)
		return err
	}
	from := f.image.Swap(img)
	f.bytes.Store(0)
	f.entries.Store(0)
	f.images.publish(from, img, nil)
	if f.onRestore != nil {
		f.onRestore()
	}
	return nil
}

// reasonOf classifies an unreadable record as corrupt or as written by a newer release.
func reasonOf(err error) Reason {
	if errors.Is(err, metadata.ErrUnknown) {
		return ReasonRecord
	}
	return ReasonStorage
}

// snapshot is an image that Raft writes to disk.
type snapshot struct{ image *metadata.Image }

// Persist implements raft.FSMSnapshot. Raft closes or cancels the sink.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	return metadata.WriteSnapshot(sink, s.image)
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

// lastChange returns the index of the last local entry that changes the image, whether or not it is committed.
// Right after a snapshot is installed, the log may still be the old one, which ends before the snapshot.
func (m *member) lastChange(inst *instance) uint64 {
	applied := inst.fsm.image.Load().Index()
	if last, err := m.stores.Log.LastIndex(); err == nil && last <= applied {
		return applied // the usual case; avoid reading and decoding an entry, which may be large
	}
	stored := uint64(0)
	for l, err := range backwards(m.stores.Log) {
		if err != nil {
			return l.Index // the unreadable entry may be a change
		}
		if e, err := metadata.Decode(l.Data); err != nil || e.GetTerm() == l.Term { // see errFenced
			stored = l.Index
			break
		}
	}
	return max(stored, inst.fsm.image.Load().Index())
}

// backwards yields the command entries of a log, newest first. It also yields unreadable entries, with their
// errors.
func backwards(logs raft.LogStore) iter.Seq2[*raft.Log, error] {
	return func(yield func(*raft.Log, error) bool) {
		first, errFirst := logs.FirstIndex()
		last, errLast := logs.LastIndex()
		if err := errors.Join(errFirst, errLast); err != nil {
			yield(&raft.Log{Index: math.MaxUint64}, err)
			return
		}
		for index := last; index >= max(first, 1); index-- {
			l := &raft.Log{Index: index}
			if err := logs.GetLog(index, l); (err != nil || l.Type == raft.LogCommand) && !yield(l, err) {
				return
			}
		}
	}
}
