package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// The bytes of a data object follow from its records. So any replica that has all of them writes the object again under
// its old key, which needs no commit, and also repairs the restore points that refer to it. For a corrupt object, it
// needs only the records of the corrupt chunks; see patch.go.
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
	hasSpare := m.ledger.hasSpare(r.id, f.key)
	if m.rewrite(ctx, r, s.root, f) == nil || !hasSpare && m.patch(ctx, r, f, f.key) == nil {
		if s.has(f.key + manifest.CorruptSuffix) {
			_ = m.delete(ctx, f.key+manifest.CorruptSuffix) // or else each audit reads the object again
		}
		return true, nil
	}
	if f.corrupt && !s.has(f.key+manifest.CorruptSuffix) {
		if err := m.put(ctx, f.key+manifest.CorruptSuffix, nil); err != nil {
			return false, err
		}
	}
	start, end := r.localPart(s.root, f.Extent)
	incomplete := start > max(f.Start, r.pointer.Start) || end < f.End
	switch {
	case hasSpare || start >= end:
		return false, nil
	case len(f.chunks) > 0 && incomplete: // the replacement must include the intact chunks
		err = m.patch(ctx, r, f, m.spareKey(r))
		if errors.Is(err, errDiffers) && overlapsAny(f.chunks, start, end) {
			err = m.split(ctx, r, f, start, end)
		}
	default:
		err = m.uploadSpares(ctx, r, start, end)
	}
	if errors.Is(err, errDiffers) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("upload offsets %d to %d again: %w", start, end-1, err)
	}
	m.ledger.addSpare(r.id, f.key)
	return false, nil
}

// localPart returns the offsets of an extent that the replica has as stable records of the manifest's history.
func (r replicaLog) localPart(root *manifest.Root, e manifest.Extent) (start, end int64) {
	start, end = r.committedPart(root, e)
	end = min(end, r.log.LastStable(min(r.log.RetentionBound(), r.log.End())))
	if start >= end {
		return e.End, e.End
	}
	return start, end
}

// committedPart is localPart with the records from the first open transaction on. It may return start > end.
func (r replicaLog) committedPart(root *manifest.Root, e manifest.Extent) (start, end int64) {
	// A manifest may lack the epochs of a placeholder, so the comparison starts at the tiered end.
	return max(e.Start, r.log.LocalStart()), min(e.End, r.sharedEnd(root, min(r.pointer.End, r.log.RetentionBound())))
}

// sharedEnd returns the highest offset, up to a limit, below which the log has the manifest's history. A former leader
// may have other records from there on. Two logs with the same leader epoch at an offset are equal up to that offset.
func (r replicaLog) sharedEnd(root *manifest.Root, limit int64) int64 {
	if r.predatesAdoption() && !r.continued {
		return 0
	}
	end, epochs := min(limit, r.log.End()), r.log.Epochs()
	for stored := root.EpochAt(end - 1); stored >= 0 && stored != r.log.EpochAt(end-1); stored = root.EpochAt(end - 1) {
		var changed int64 // the last offset below end at which either history has started an epoch
		for _, e := range root.Epochs {
			if e.Start < end {
				changed = max(changed, e.Start)
			}
		}
		for _, e := range epochs {
			if e.Start < end {
				changed = max(changed, e.Start)
			}
		}
		end = changed
	}
	return end
}

// predatesAdoption reports whether an adoption may have replaced the history of the log. Its epochs then prove nothing,
// because both histories may have used them.
func (r replicaLog) predatesAdoption() bool {
	aligned := r.log.End() >= r.pointer.End && r.log.EpochAt(r.pointer.End-1) == r.pointer.LastEpoch // a conflict gets a new epoch
	return !aligned && r.pointer.Adoption > 0 && r.leaderEpoch-r.log.EpochAt(r.log.End()-1) >= metadata.AdoptionLeap
}

// spareKey returns a new key for a data object, which no sweep deletes while the object can fill a gap.
func (m *Manager) spareKey(r replicaLog) string {
	name := metadata.ObjectName{Cluster: r.cluster, Version: r.pointer.Version + 1, Epoch: r.leaderEpoch, Nonce: m.newNonce(r.id)}
	return r.id.Key(name, manifest.KindData)
}

// rewrite writes an object under its old key, or returns errDiffers. The replica may lack the markers of some
// transactions. If one of those was aborted, the footer lacks its entry, and so has another size.
func (m *Manager) rewrite(ctx context.Context, r replicaLog, root *manifest.Root, f fault) error {
	if start, end := r.committedPart(root, f.Extent); start != f.Start || end != f.End || f.Placeholder() {
		return errDiffers
	}
	return m.rewriteFrom(ctx, r.log, f)
}

// rewriteFrom is rewrite for a log that has all offsets of the object.
func (m *Manager) rewriteFrom(ctx context.Context, log *storage.Log, f fault) error {
	return withObject(log, f.Start, f.End, func(info object.Info, content io.ReaderAt) error {
		if !f.matches(info) {
			return errDiffers
		}
		return m.putData(ctx, f.Size, func(ctx context.Context) error { return m.o.Store.Put(ctx, f.key, content, f.Size) })
	})
}

// matches reports whether a new object agrees with all that the manifest has about the faulty one.
func (f fault) matches(info object.Info) bool {
	return info.End == f.End && info.Size == f.Size && info.FooterSize == f.IndexSize && info.MaxTimestamp == f.MaxTimestamp
}

// uploadSpares uploads a range of offsets under new names. Like all objects, a spare ends with its segment.
func (m *Manager) uploadSpares(ctx context.Context, r replicaLog, start, end int64) error {
	return m.uploadRange(ctx, r, start, end, "")
}

// uploadRange is uploadSpares with a suffix for the keys.
func (m *Manager) uploadRange(ctx context.Context, r replicaLog, start, end int64, suffix string) error {
	sealed := r.log.SealedSegments()
	for start < end {
		below := end
		if i := slices.IndexFunc(sealed, func(s storage.SealedSegment) bool { return s.End > start && s.Bytes > 0 }); i >= 0 {
			below = min(end, sealed[i].End)
		}
		err := withObject(r.log, start, below, func(info object.Info, content io.ReaderAt) error {
			start = info.End
			return m.putVerified(ctx, m.spareKey(r)+suffix, info, content)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// putVerified writes a data object, and reads it back.
func (m *Manager) putVerified(ctx context.Context, key string, info object.Info, content io.ReaderAt) error {
	err := m.putData(ctx, info.Size, func(ctx context.Context) error { return m.o.Store.Put(ctx, key, content, info.Size) })
	if err != nil {
		return err
	}
	return m.readBack(ctx, key, manifest.Object{Extent: manifest.Extent{End: info.End}, Size: info.Size, IndexSize: info.FooterSize})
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
