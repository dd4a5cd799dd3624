package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A copy of a data object passes through a temporary file. The verification, the checksum of the upload and the upload
// itself each read the object, and a download from another region or cloud is slow and billed.

// Consent reports whether the operator has agreed that a partition continues without a half-open range of offsets.
type Consent func(id manifest.Partition, start, end int64) bool

// SetConsent lets copies omit lost records. It must precede Run.
func (m *Manager) SetConsent(c Consent) { m.consent = c }

// copyObject copies a data object of the partition from, and returns the copy. An object of size 0 stands for offsets
// whose objects are lost. If records from logStart on are lost, the copy omits them with the operator's consent, and
// otherwise the error is object.Losses.
func (v *view) copyObject(ctx context.Context, from manifest.Partition, o manifest.Object, logStart int64) (manifest.Object, error) {
	if err := v.m.reserveSpool(ctx, o.Size); err != nil {
		return o, err
	}
	defer v.m.spooled.Add(-o.Size)
	file, err := v.m.createSpool()
	if err != nil {
		return o, err
	}
	defer v.m.removeSpool(file)
	c := &objectCopy{file: file, key: from.Key(o.Name, manifest.KindData), source: o}
	if err := c.download(ctx, v.m); err != nil {
		return o, err
	}
	if err := v.requireConsent(c.lost, logStart); err != nil {
		return o, err
	}
	content := io.NewSectionReader(file, 0, o.Size)
	if len(c.lost) > 0 {
		if o, content, err = c.withoutLost(); err != nil {
			return o, fmt.Errorf("cannot copy the intact records of object %s: %w", c.key, err)
		}
	}
	o.Name = v.newName()
	err = v.m.putData(ctx, o.Size, func(ctx context.Context) error {
		return v.m.o.Store.Put(ctx, v.id.Key(o.Name, manifest.KindData), content, o.Size)
	})
	if err != nil {
		return o, err
	}
	for _, l := range c.lost {
		v.m.o.Logger.Warn("skipped lost records", "topic", v.topic, "partition", v.id.Index,
			"first_offset", l.Start, "last_offset", l.End-1, "error", l.Err)
	}
	return o, nil
}

// requireConsent returns the losses from logStart on that the operator has not accepted, as an error.
func (v *view) requireConsent(lost object.Losses, logStart int64) error {
	var denied object.Losses
	for _, l := range lost {
		l.Start = max(l.Start, logStart)
		if l.Start < l.End && (v.m.consent == nil || !v.m.consent(v.id, l.Start, l.End)) {
			denied = append(denied, l)
		}
	}
	if len(denied) > 0 {
		return denied
	}
	return nil
}

// awaitsConsent reports whether an error is a loss in history that a cluster restore has yet to copy.
func (l *leader) awaitsConsent(err error) bool {
	_, lost := errors.AsType[object.Losses](err)
	return lost && l.m.readsRestoreSource()
}

// CopyLosses returns the lost ranges at which the copy of a restored partition's history has stopped.
func (m *Manager) CopyLosses(id manifest.Partition) object.Losses {
	l := (*m.leaders.Load())[id]
	if l == nil {
		return nil
	}
	err := l.failure.problem()
	if !l.awaitsConsent(err) {
		return nil
	}
	lost, _ := errors.AsType[object.Losses](err)
	return lost
}

func (m *Manager) createSpool() (vfs.File, error) {
	if err := m.o.FS.MkdirAll(m.o.SpoolDir); err != nil {
		return nil, err
	}
	return m.o.FS.Create(filepath.Join(m.o.SpoolDir, strconv.FormatInt(m.spools.Add(1), 10)))
}

func (m *Manager) removeSpool(file vfs.File) {
	if err := errors.Join(file.Close(), m.o.FS.Remove(file.Name())); err != nil {
		m.o.Logger.Warn("cannot remove a temporary file", "file", file.Name(), "error", err)
	}
}

// objectCopy is a data object in a temporary file.
type objectCopy struct {
	file   vfs.File
	key    string
	source manifest.Object

	index *object.Index // nil if the whole object is lost
	lost  object.Losses
}

// download fetches and verifies the object. It returns no error for a missing or corrupt one.
func (c *objectCopy) download(ctx context.Context, m *Manager) error {
	o := c.source
	if o.Size == 0 {
		c.lost = object.Losses{{Start: o.Start, End: o.End, Err: fmt.Errorf("%w: no intact object has offsets %d to %d", object.ErrCorrupt, o.Start, o.End-1)}}
		return nil
	}
	err := objectstore.Confirm(func() error { return c.fetch(ctx, m) }, object.ErrCorrupt)
	switch {
	case err != nil && !isFault(err):
		return fmt.Errorf("object %s: %w", c.key, err)
	case err != nil && c.index == nil:
		c.lose(o.Start, o.End, err)
	}
	return nil
}

// fetch is one attempt of download. If only chunks are corrupt, the error is c.lost.
func (c *objectCopy) fetch(ctx context.Context, m *Manager) error {
	c.index, c.lost = nil, nil
	err := m.request(ctx, opGet, func(ctx context.Context) error {
		body, err := m.o.Store.Get(ctx, c.key, 0, c.source.Size)
		if err != nil {
			return err
		}
		defer body.Close()
		_, err = io.Copy(io.NewOffsetWriter(c.file, 0), body)
		return err
	})
	if err == nil {
		err = c.verify()
	}
	if err == nil && len(c.lost) > 0 {
		return c.lost
	}
	return err
}

func (c *objectCopy) lose(start, end int64, cause error) {
	c.lost = append(c.lost, object.Loss{Start: start, End: end, Err: fmt.Errorf("object %s: %w", c.key, cause)})
}

// verify records the corrupt chunks, and returns an error if the footer is corrupt.
func (c *objectCopy) verify() error {
	o := c.source
	footer := make([]byte, o.IndexSize)
	if _, err := c.file.ReadAt(footer, o.Size-o.IndexSize); err != nil {
		return err
	}
	index, err := object.DecodeFooter(footer)
	if err != nil {
		return err
	}
	if index.Size != o.Size || index.End != o.End {
		return fmt.Errorf("%w: it has offsets %d to %d instead of %d to %d", object.ErrCorrupt, index.Base, index.End-1, o.Start, o.End-1)
	}
	c.index = index
	var p []byte
	for _, chunk := range index.Chunks {
		if p, err = c.readChunk(chunk, p); err != nil {
			return err
		}
		if err := chunk.Verify(object.Checksum(0, p)); err != nil {
			c.lose(chunk.Base, chunk.End, err)
		}
	}
	return nil
}

func (c *objectCopy) readChunk(chunk object.Chunk, buffer []byte) ([]byte, error) {
	buffer = slices.Grow(buffer[:0], int(chunk.Size))[:chunk.Size]
	_, err := c.file.ReadAt(buffer, chunk.Pos)
	return buffer, err
}

// withoutLost builds an object with the same offsets and only the intact batches, behind the download in the file.
func (c *objectCopy) withoutLost() (o manifest.Object, content *io.SectionReader, err error) {
	o = c.source
	b, w := object.NewBuilder(o.Start), io.NewOffsetWriter(c.file, o.Size)
	chunks, aborted := []object.Chunk{{Base: o.Start, End: o.End}}, []record.AbortedTxn(nil)
	if c.index != nil {
		chunks, aborted = c.index.Chunks, c.index.AbortedIn(o.Start, o.End)
	}
	for _, chunk := range chunks {
		batches, err := c.batchesFor(chunk)
		if err != nil {
			return o, nil, err
		}
		for _, batch := range batches {
			if err := b.Add(batch); err != nil {
				return o, nil, err
			}
			if _, err := w.Write(batch); err != nil {
				return o, nil, err
			}
		}
	}
	footer, info := b.Finish(aborted)
	content = b.Content(io.NewSectionReader(c.file, o.Size, b.Size()), footer)
	o.Size, o.IndexSize, o.Bytes, o.MaxTimestamp = info.Size, info.FooterSize, b.Size(), info.MaxTimestamp
	return o, content, nil
}

// batchesFor returns the batches of a chunk, or their replacement if it is lost.
func (c *objectCopy) batchesFor(chunk object.Chunk) (batches []record.Batch, err error) {
	if slices.ContainsFunc(c.lost, func(l object.Loss) bool { return l.Start == chunk.Base }) {
		return c.replacementFor(chunk), nil
	}
	p, err := c.readChunk(chunk, nil)
	if err != nil {
		return nil, err
	}
	for batch, err := range chunk.Batches(p) {
		if err != nil {
			return nil, err
		}
		batches = append(batches, batch)
	}
	return batches, nil
}

// replacementFor returns the abort markers of a lost chunk, and an empty batch that ends it. Without its marker, an
// aborted transaction would hide the next transaction of its producer from consumers.
func (c *objectCopy) replacementFor(chunk object.Chunk) (batches []record.Batch) {
	if c.index != nil {
		for _, a := range c.index.Aborted {
			if chunk.Base <= a.Last && a.Last < chunk.End {
				marker := record.NewMarker(a.ProducerID, 0, record.Marker{}, chunk.MaxTimestamp)
				marker.SetBaseOffset(a.Last)
				marker.SetLeaderEpoch(-1)
				batches = append(batches, marker)
			}
		}
	}
	slices.SortFunc(batches, func(a, b record.Batch) int { return cmp.Compare(a.BaseOffset(), b.BaseOffset()) })
	if n := len(batches); n == 0 || batches[n-1].LastOffset() < chunk.End-1 {
		batches = append(batches, record.NewEmpty(chunk.End-1))
	}
	return batches
}
