package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// The bytes of a data object follow from its records. So any replica that has all of them writes the object again under
// its old key, which needs no commit, and also repairs the restore points that refer to it.
//
// Otherwise, or if the store forbids overwriting, the replica uploads what it has as spares, under new names. The leader
// finds them in the store; see mend.go.

var errDiffers = errors.New("the local records yield another object")

// reuploadAll returns the faults that remain.
func (m *Manager) reuploadAll(ctx context.Context, r replicaLog, s *survey) (remaining []fault, failure error) {
	for _, f := range s.faults {
		fixed, err := m.reupload(ctx, r, s, f)
		if !fixed {
			remaining = append(remaining, f)
		}
		failure = cmp.Or(failure, err)
	}
	if fixed := len(s.faults) - len(remaining); fixed > 0 {
		m.o.Logger.Info("uploaded missing or corrupt objects again", "topic", r.log.ID().Topic, "partition", r.id.Index, "objects", fixed)
	}
	return remaining, failure
}

func (m *Manager) reupload(ctx context.Context, r replicaLog, s *survey, f fault) (fixed bool, err error) {
	if f.kind != manifest.KindData {
		return false, nil
	}
	start, end := r.localPart(s.root, f.Extent)
	if start == f.Start && end == f.End && !f.Placeholder() && m.rewrite(ctx, r, f) == nil {
		if s.has(f.key + corruptSuffix) {
			_ = m.delete(ctx, f.key+corruptSuffix) // or else each audit reads the object again
		}
		return true, nil
	}
	if f.corrupt && !s.has(f.key+corruptSuffix) {
		if err := m.put(ctx, f.key+corruptSuffix, nil); err != nil {
			return false, err
		}
	}
	// Most records of a corrupt object are readable, so only a complete replacement is an improvement.
	incomplete := start > max(f.Start, r.pointer.Start) || end < f.End
	if start >= end || f.corrupt && incomplete || m.ledger.hasSpare(r.id, f.key) {
		return false, nil
	}
	if err := m.uploadSpares(ctx, r, start, end); err != nil {
		return false, fmt.Errorf("upload offsets %d to %d again: %w", start, end-1, err)
	}
	m.ledger.addSpare(r.id, f.key)
	return false, nil
}

// localPart returns the offsets of an extent that the replica has as stable records of the manifest's history. A former
// leader may have other records at these offsets.
func (r replicaLog) localPart(root *manifest.Root, e manifest.Extent) (start, end int64) {
	committed := min(r.log.RetentionBound(), r.log.End())
	start, end = max(e.Start, r.log.LocalStart()), min(e.End, committed, r.log.LastStable(committed))
	if stored := root.EpochAt(end - 1); start >= end || stored >= 0 && stored != r.log.EpochAt(end-1) {
		return e.End, e.End
	}
	return start, end
}

// rewrite writes an object under its old key.
func (m *Manager) rewrite(ctx context.Context, r replicaLog, f fault) error {
	return withObject(r.log, f.Start, f.End, func(info object.Info, content io.ReaderAt) error {
		if info.End != f.End || info.Size != f.Size || info.FooterSize != f.IndexSize || info.MaxTimestamp != f.MaxTimestamp {
			return errDiffers
		}
		return m.putData(ctx, f.Size, func(ctx context.Context) error { return m.o.Store.Put(ctx, f.key, content, f.Size) })
	})
}

// uploadSpares uploads a range of offsets under new names. Like all objects, a spare ends with its segment.
func (m *Manager) uploadSpares(ctx context.Context, r replicaLog, start, end int64) error {
	sealed := r.log.SealedSegments()
	for start < end {
		below := end
		if i := slices.IndexFunc(sealed, func(s storage.SealedSegment) bool { return s.End > start && s.Bytes > 0 }); i >= 0 {
			below = min(end, sealed[i].End)
		}
		err := withObject(r.log, start, below, func(info object.Info, content io.ReaderAt) error {
			name := metadata.ObjectName{Cluster: r.cluster, Version: r.pointer.Version + 1, Epoch: r.leaderEpoch, Nonce: rand.Uint64()}
			key := r.id.Key(name, manifest.KindData)
			start = info.End
			err := m.putData(ctx, info.Size, func(ctx context.Context) error { return m.o.Store.Put(ctx, key, content, info.Size) })
			if err != nil {
				return err
			}
			return m.readBack(ctx, key, manifest.Object{Extent: manifest.Extent{End: info.End}, Size: info.Size, IndexSize: info.FooterSize})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withObject builds the object that starts at an offset and ends at or below another, and lends it to use. It may
// span segments, because replicas roll at different offsets.
func withObject(log *storage.Log, start, below int64, use func(object.Info, io.ReaderAt) error) error {
	snap, err := log.Snapshot(start, below)
	if err != nil {
		return err
	}
	defer snap.Release()
	b := object.NewBuilder(start)
	var parts sections
	for _, s := range snap.Segments {
		batches, before := snap.Verify(s), b.Size()
		err := fill(b, batches, start)
		added := b.Size() - before
		parts = append(parts, io.NewSectionReader(s.File, batches.Pos()-added, added))
		batches.Close()
		if bad, ok := errors.AsType[*segment.RangeError](err); ok {
			log.Suspect(max(bad.From, start)) // starts the repair from another replica
		}
		if err != nil {
			return err
		}
	}
	if snap.Start > start || b.Size() == 0 {
		return interrupted(fmt.Errorf("the log has no records at offset %d", start))
	}
	footer, info := b.Finish(abortedFrom(snap, start))
	return use(info, b.Content(parts, footer))
}

// sections is the concatenation of its elements.
type sections []*io.SectionReader

// ReadAt implements io.ReaderAt.
func (all sections) ReadAt(p []byte, off int64) (n int, err error) {
	for _, s := range all {
		if off >= s.Size() {
			off -= s.Size()
			continue
		}
		want := int(min(int64(len(p)-n), s.Size()-off))
		read, err := s.ReadAt(p[n:n+want], off)
		if n, off = n+read, 0; read < want {
			return n, err
		}
		if n == len(p) {
			return n, nil
		}
	}
	return n, io.EOF
}
