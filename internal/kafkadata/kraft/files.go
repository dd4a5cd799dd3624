package kraft

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// File is a file of a metadata log's directory.
type File struct {
	Name string // without the directory
	Data io.ReaderAt
	Size int64
}

// Position is the end of a log or snapshot.
type Position struct {
	Offset int64 // after the last record
	Epoch  int32 // of the last record
}

// Compare orders logs as an election does: by epoch, then by offset.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.Offset, other.Offset))
}

// ParseSnapshotName returns the position in a snapshot's file name. ok is false for any other file, including a
// snapshot that Kafka is still writing or has marked as deleted.
func ParseSnapshotName(name string) (end Position, ok bool) {
	name, ok = strings.CutSuffix(name, ".checkpoint")
	first, second, _ := strings.Cut(name, "-")
	offset, offsetErr := strconv.ParseUint(first, 10, 63)
	epoch, epochErr := strconv.ParseUint(second, 10, 31)
	return Position{int64(offset), int32(epoch)}, ok && offsetErr == nil && epochErr == nil
}

func parseSegmentName(name string) (base int64, ok bool) {
	name, ok = strings.CutSuffix(name, ".log")
	offset, err := strconv.ParseUint(name, 10, 63)
	return int64(offset), ok && err == nil
}

// ReadSnapshot returns the image in a snapshot file. The error wraps ErrIncomplete if a batch is corrupt or missing.
func ReadSnapshot(f File) (*Image, error) {
	s := segment.NewScanner(f.Data, 0, f.Size, segment.Checksums)
	defer s.Close()
	image, next, ended := NewImage(), int64(0), false
	for {
		b, err := nextBatch(s)
		switch {
		case errors.Is(err, io.EOF) && ended:
			return image, nil
		case errors.Is(err, io.EOF):
			return nil, fmt.Errorf("%w: the snapshot does not end with a footer", ErrIncomplete)
		case segment.IsCorrupt(err):
			return nil, fmt.Errorf("%w: position %d: %w", ErrIncomplete, s.Pos, err)
		case err != nil:
			return nil, err
		case b.BaseOffset() != next:
			return nil, fmt.Errorf("%w: a batch starts at offset %d, expected %d", ErrIncomplete, b.BaseOffset(), next)
		}
		err = eachRecord(b, 0, func(r Record) error {
			if _, header := r.Data.(SnapshotHeader); next == 0 && !header {
				return fmt.Errorf("%w: the snapshot does not start with a header", ErrIncomplete)
			}
			_, ended = r.Data.(SnapshotFooter)
			next++
			return image.Apply(r)
		})
		if err != nil {
			return nil, err
		}
	}
}

func nextBatch(s *segment.Scanner) (record.Batch, error) {
	b, err := s.Next()
	if err != nil {
		return nil, err
	}
	return s.Whole(&b)
}

// eachRecord decodes and visits the records of a batch that are at or above an offset.
func eachRecord(b record.Batch, from int64, visit func(Record) error) error {
	return b.Walk(record.MaxDecompressed, func(raw record.Record) error {
		offset := b.BaseOffset() + int64(raw.OffsetDelta)
		if offset < from {
			return nil
		}
		r, err := Decode(b.IsControl(), raw.Key, raw.Value)
		if err == nil {
			err = visit(r)
		}
		if err != nil {
			return fmt.Errorf("offset %d: %w", offset, err)
		}
		return nil
	})
}
