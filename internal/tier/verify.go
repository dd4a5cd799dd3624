package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// verifyBuffer is all the memory that a verification needs for the records, whatever the size of its object.
type verifyBuffer [128 << 10]byte

var verifyBuffers = sync.Pool{New: func() any { return new(verifyBuffer) }}

// isFault reports whether an error means that an object is missing or corrupt, as opposed to a failure of the store.
func isFault(err error) bool {
	faults := []error{objectstore.ErrNotFound, objectstore.ErrTruncated, object.ErrCorrupt, manifest.ErrCorrupt}
	return slices.ContainsFunc(faults, func(target error) bool { return errors.Is(err, target) })
}

// isCorrupt is isFault for an object that the store has listed.
func isCorrupt(err error) bool { return isFault(err) && !errors.Is(err, objectstore.ErrNotFound) }

// storedObject is an io.ReaderAt that sends one request for each read.
type storedObject struct {
	ctx context.Context
	m   *Manager
	key string
}

// ReadAt implements io.ReaderAt.
func (s storedObject) ReadAt(p []byte, off int64) (int, error) {
	err := s.m.request(s.ctx, opGet, func(ctx context.Context) error { return objectstore.ReadAt(ctx, s.m.o.Store, s.key, p, off) })
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// confirmed is objectstore.Confirm for a data object or a part of a manifest.
func confirmed(key string, read func() error) error {
	err := objectstore.Confirm(read, object.ErrCorrupt, manifest.ErrCorrupt)
	if errors.Is(err, objectstore.ErrUnreliable) {
		return fmt.Errorf("%s: %w", key, err)
	}
	return err
}

// verifyFooter returns the index of a data object, if the store has one that matches the manifest.
func (s storedObject) verifyFooter(o manifest.Object) (index *object.Index, err error) {
	err = confirmed(s.key, func() error {
		index, err = s.readFooter(o)
		return err
	})
	return index, err
}

func (s storedObject) readFooter(o manifest.Object) (*object.Index, error) {
	footer := make([]byte, o.IndexSize)
	if _, err := s.ReadAt(footer, o.Size-o.IndexSize); err != nil {
		return nil, err
	}
	index, err := object.DecodeFooter(footer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.key, err)
	}
	if index.End != o.End || index.Size != o.Size {
		return nil, fmt.Errorf("%s: %w: its footer describes %d bytes with offsets %d to %d", s.key, object.ErrCorrupt, index.Size, index.Base, index.End-1)
	}
	return index, nil
}

// verify reads a whole data object, and checks its checksums. If only chunks are corrupt, the error is object.Losses.
func (s storedObject) verify(o manifest.Object) error {
	index, err := s.verifyFooter(o)
	if err != nil {
		return err
	}
	corrupt, err := s.verifyChunks(index)
	if err == nil && len(corrupt) > 0 {
		return corrupt
	}
	return err
}

// verifyChunks reads the records of a data object, and returns its corrupt chunks.
func (s storedObject) verifyChunks(index *object.Index) (object.Losses, error) {
	err := confirmed(s.key, func() error {
		corrupt, err := s.readChunks(index)
		if err == nil && len(corrupt) > 0 {
			return corrupt
		}
		return err
	})
	if corrupt, found := errors.AsType[object.Losses](err); found {
		return corrupt, nil
	}
	return nil, err
}

func (s storedObject) readChunks(index *object.Index) (corrupt object.Losses, err error) {
	err = s.m.request(s.ctx, opGet, func(ctx context.Context) error {
		body, err := s.m.o.Store.Get(ctx, s.key, 0, index.Size-index.FooterSize)
		if err != nil {
			return err
		}
		defer body.Close()
		corrupt, err = s.corruptChunks(body, index.Chunks)
		return err
	})
	return corrupt, err
}

// corruptChunks reads consecutive chunks, and returns those with a wrong checksum.
func (s storedObject) corruptChunks(body io.Reader, chunks []object.Chunk) (corrupt object.Losses, err error) {
	buffer := verifyBuffers.Get().(*verifyBuffer)
	defer verifyBuffers.Put(buffer)
	for _, c := range chunks {
		var crc uint32
		for left := c.Size; left > 0; left -= int64(len(buffer)) {
			p := buffer[:min(left, int64(len(buffer)))]
			if _, err := io.ReadFull(body, p); err != nil {
				return nil, err
			}
			crc = object.Checksum(crc, p)
		}
		if err := c.Verify(crc); err != nil {
			corrupt = append(corrupt, object.Loss{Start: c.Base, End: c.End, Err: fmt.Errorf("%s: %w", s.key, err)})
		}
	}
	return corrupt, nil
}
