package kafkadata

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

const (
	blockBytes    = 4096
	producerBytes = 80   // of a producer with one batch in Chronik's snapshot
	snapshotRatio = 1000 // replayed bytes for each byte of the snapshots between segments
)

// logWriter builds Chronik's log from a logPlan.
type logWriter struct {
	*logPlan
	target  string
	state   *producers.State
	digests map[int64]txnindex.Digest
	unsaved int64 // bytes replayed since the last snapshot
}

// write creates the log in a new directory, without syncing it.
func (l *logPlan) write(ctx context.Context, target string) (err error) {
	w := &logWriter{logPlan: l, target: target, state: producers.New(), digests: map[int64]txnindex.Digest{}}
	if err := l.fs.Mkdir(target); err != nil {
		return err
	}
	if len(l.snapshots) > 0 {
		if w.state, err = l.readSnapshot(l.replayFrom); err != nil {
			return err
		}
	}
	w.state.SetWatermark(l.Watermark)
	for _, at := range l.snapshots {
		if name := offsetName(at, snapshotSuffix); at < l.End {
			if err := w.link(filepath.Join(l.dir, name), name); err != nil {
				return err
			}
		}
	}
	for _, s := range l.segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := w.linkSegment(s); err != nil {
			return err
		}
		if err := w.indexSegment(s); err != nil {
			return err
		}
	}
	files := l.Files()
	files[offsetName(l.End, snapshotSuffix)] = w.state.Encode()
	for _, f := range l.fillers {
		files[offsetName(f.base, logSuffix)] = f.batch
	}
	if l.AbortEnd > 0 {
		files["txnindex-checkpoint"] = txnindex.Checkpoint{Offset: l.End, Digests: w.digests}.Encode()
	}
	if err := w.create(files); err != nil {
		return err
	}
	w.dateFillers()
	return nil
}

// dateFillers keeps the fillers, which have no timestamps, from delaying retention and compaction.
func (w *logWriter) dateFillers() {
	for _, f := range w.fillers {
		next, _ := slices.BinarySearchFunc(w.segments, f.base, func(s *segmentPlan, base int64) int { return cmp.Compare(s.base, base) })
		if len(w.segments) > 0 {
			_ = w.fs.SetModTime(filepath.Join(w.target, offsetName(f.base, logSuffix)), w.segments[max(0, next-1)].files[logSuffix].ModTime)
		}
	}
}

func (w *logWriter) create(files map[string][]byte) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := writeFile(w.fs, filepath.Join(w.target, name), files[name]); err != nil {
			return err
		}
	}
	return nil
}

// link shares one of Kafka's files, or else copies it.
func (w *logWriter) link(original, name string) error {
	target := filepath.Join(w.target, name)
	if w.fs.Link(original, target) == nil {
		return nil
	}
	// A network file system can report an error for a link that it has created. A copy would then truncate the original.
	info, err := w.fs.Stat(original)
	if err := cmp.Or(err, ignoreMissing(w.fs.Remove(target))); err != nil {
		return err
	}
	return vfs.Copy(w.fs, original, target, info.Size)
}

func (w *logWriter) linkSegment(s *segmentPlan) error {
	if s.torn {
		return vfs.Copy(w.fs, w.path(s, logSuffix), filepath.Join(w.target, offsetName(s.base, logSuffix)), s.size)
	}
	for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
		if s.files[suffix].Size > 0 && (s.indexed || suffix == logSuffix) {
			if err := w.link(w.path(s, suffix), offsetName(s.base, suffix)); err != nil {
				return err
			}
		}
	}
	return nil
}

// wantsSnapshot reports whether the next segment starts with a snapshot. No producer expires during a replay, so one for every
// segment could need far more space than the log. An open transaction needs one, because tiering can evict its first records.
func (w *logWriter) wantsSnapshot() bool {
	return w.state.HasOpen() || int64(w.state.Len())*producerBytes <= blockBytes+w.unsaved/snapshotRatio
}

// indexSegment writes the indexes that are not linked, and advances the producer state.
func (w *logWriter) indexSegment(s *segmentPlan) (err error) {
	files, index := map[string][]byte{}, storage.NewIndexBuilder(s.base)
	if s.base > w.replayFrom && w.wantsSnapshot() {
		files[offsetName(s.base, snapshotSuffix)], w.unsaved = w.state.Encode(), 0
	}
	var aborts []txnindex.Entry
	if !s.indexed || s.end > w.replayFrom {
		w.unsaved += s.size
		err = w.walk(s, segment.Headers, func(h record.Batch, pos int64) error {
			if index.Add(h, pos); !h.HasProducerID() || h.LastOffset() < w.replayFrom {
				return nil
			}
			txn, aborted, err := w.state.Apply(h, 0)
			if aborted {
				aborts = append(aborts, txnindex.Entry(txn))
			}
			w.state.Limit(storage.MaxProducers)
			return err
		})
	}
	if err == nil && s.abortsListed {
		aborts, err = w.readAborts(s)
	}
	if err != nil {
		return err
	}
	if !s.indexed {
		maps.Copy(files, index.Files())
	}
	if n := len(aborts); n > 0 {
		p := txnindex.Encode(nil, aborts)
		files[offsetName(s.base, txnIndexSuffix)] = p
		w.digests[s.base], w.AbortEnd = txnindex.Digest{Entries: n, CRC: crc32.Checksum(p, castagnoli)}, aborts[n-1].Last+1
	}
	return w.create(files)
}

// syncLog makes a log durable. That includes the linked files, which a killed Kafka has left in the page cache.
func syncLog(fsys vfs.FS, dir string) error {
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		f, err := fsys.OpenReadWrite(filepath.Join(dir, info.Name))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
