package kafkadata

import (
	"errors"
	"io"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// WalkSegment visits the records in the first size bytes of a segment file, without control records. It verifies the
// checksums. A record is valid only during its visit.
func WalkSegment(fsys vfs.FS, name string, size int64, visit func(record.Record) error) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	s := segment.NewScanner(f, 0, size, segment.Checksums)
	defer s.Close()
	for {
		next, err := s.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		var b record.Batch
		if err == nil {
			b, err = s.Whole(&next)
		}
		if err == nil && !b.IsControl() {
			err = b.Walk(record.MaxDecompressed, visit)
		}
		if err != nil {
			return err
		}
	}
}
