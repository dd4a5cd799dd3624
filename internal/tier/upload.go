package tier

import (
	"context"
	"errors"
	"io"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

const (
	// objectBytes is the size at which a data object ends. An object also ends with its segment, so that retention
	// is never coarser than segment.bytes.
	objectBytes = 64 << 20
	// commitSegments bounds the small segments that share a commit. Each holds a file descriptor.
	commitSegments = 32
)

// upload copies the next sealed segments to the store, and commits them.
func (v *view) upload(ctx context.Context) (worked bool, err error) {
	due := dueSegments(v.localSpans(), v.settings, v.m.o.Clock.NowMillis())
	v.skipsGap, err = v.checkGap(len(due) > 0)
	if err != nil || len(due) == 0 {
		return false, err
	}
	// A small request comes first, so that retries during an outage do not verify whole objects in vain.
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err == nil {
		err = v.prepareUpload(ctx, root)
	}
	if err != nil {
		return false, err
	}
	snap, err := v.log.Snapshot(v.pointer.End, due[len(due)-1].end)
	if err != nil {
		return false, err
	}
	defer snap.Release()
	if n := len(v.uploaded); n > 0 && (v.uploaded[0].Name.Version != v.version || v.uploaded[n-1].End > snap.End) {
		v.uploaded = nil
	}
	for _, s := range snap.Segments {
		for len(due) > 1 && due[0].end < s.End {
			due = due[1:]
		}
		if err := v.uploadSegment(ctx, snap, s, due[0].retainFrom); err != nil {
			return false, err
		}
	}
	if len(v.uploaded) == 0 { // compaction has emptied the segments
		return false, nil
	}
	root.Append(v.withGap(v.uploaded), v.epochs())
	root.Producers, root.Aborted = snap.EndProducers, abortedFrom(snap, snap.End)
	if err := v.commit(ctx, root); err != nil {
		return false, err
	}
	v.uploaded = nil
	return true, nil
}

// prepareUpload abandons the objects that the uploads of a new leader replace. A history changes only with the leader
// epoch, so once is enough.
func (v *view) prepareUpload(ctx context.Context, root *manifest.Root) (err error) {
	switch {
	case !v.prepared:
		continuesAt := v.pointer.End
		if v.pointer.Empty() {
			continuesAt = max(continuesAt, v.log.LocalStart())
		}
		err = v.abandonAbove(ctx, root, continuesAt)
		v.prepared = err == nil
	case v.pointer.Empty(): // there was no manifest to request
		_, err = v.m.list(ctx, ownerPrefixOf(v.cluster))
	}
	return err
}

func (v *view) epochs() (epochs []manifest.Epoch) {
	for _, e := range v.log.Epochs() {
		epochs = append(epochs, manifest.Epoch(e))
	}
	return epochs
}

// dueSegments returns the segments of the next commit.
func dueSegments(local []span, t *config.Topic, now int64) []span {
	if t.RemoteLogCopyDisable {
		return nil
	}
	lagMillis, lagBytes := t.CopyLag()
	var size int64
	for i, s := range local {
		full := size >= objectBytes || size > 0 && i >= commitSegments
		size += s.bytes
		aged := lagMillis >= 0 && (now-s.retainFrom >= lagMillis || s.retainFrom > now)
		if due := aged || lagBytes >= 0 && s.bytesAfter >= lagBytes; full || !due {
			return local[:i]
		}
	}
	return local
}

// nextOffset returns where the next object starts. That may be inside a segment, because replicas roll at
// different offsets.
func (v *view) nextOffset(snap *storage.Snapshot) int64 {
	switch {
	case len(v.uploaded) > 0:
		return v.uploaded[len(v.uploaded)-1].End
	case v.skipsGap:
		return v.pointer.End
	}
	return snap.Start // see withGap
}

// uploadSegment verifies the batches of a segment that the store lacks, and adds their objects to v.uploaded.
func (v *view) uploadSegment(ctx context.Context, snap *storage.Snapshot, s storage.SnapshotSegment, retainFrom int64) error {
	batches := snap.Verify(s)
	defer batches.Close()
	for v.nextOffset(snap) < s.End {
		start := v.nextOffset(snap)
		b := object.NewBuilder(start)
		err := fill(b, batches, max(start, snap.Start))
		if bad, ok := errors.AsType[*segment.RangeError](err); ok {
			v.log.Suspect(max(bad.From, start)) // starts the repair from another replica
		}
		if err != nil || b.Size() == 0 {
			return err
		}
		footer, info := b.Finish(abortedFrom(snap, start))
		o := manifest.Object{
			Name: v.newName(), Size: info.Size, IndexSize: info.FooterSize, RetainFrom: retainFrom,
			Extent: manifest.Extent{Start: start, End: info.End, Bytes: b.Size(), MaxTimestamp: info.MaxTimestamp},
		}
		content := b.Content(io.NewSectionReader(s.File, batches.Pos()-o.Bytes, o.Bytes), footer)
		err = v.m.putData(ctx, o.Size, func(ctx context.Context) error {
			return v.m.o.Store.Put(ctx, v.id.Key(o.Name, manifest.KindData), content, o.Size)
		})
		if err != nil {
			return err
		}
		v.uploaded = append(v.uploaded, o)
	}
	return nil
}

// fill adds the batches with offsets at or above from, until the object is full or the segment ends.
func fill(b *object.Builder, batches *segment.Verifier, from int64) error {
	for b.Size() < objectBytes {
		next, err := batches.Next()
		switch bad, corrupt := errors.AsType[*segment.RangeError](err); {
		case corrupt && bad.To <= from, err == nil && next.NextOffset() <= from:
			continue
		case !corrupt && errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		batch, err := batches.Whole(&next)
		if err != nil {
			return err
		}
		if err := b.Add(batch); err != nil {
			return err
		}
	}
	return nil
}

// abortedFrom returns the snapshot's aborted transactions whose markers are at or above an offset.
func abortedFrom(snap *storage.Snapshot, offset int64) (aborted []record.AbortedTxn) {
	for _, e := range snap.Aborted {
		if e.Last >= offset {
			aborted = append(aborted, record.AbortedTxn{ProducerID: e.ProducerID, First: e.First})
		}
	}
	return aborted
}
