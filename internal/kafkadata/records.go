package kafkadata

import (
	"errors"
	"io"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// WalkSegment visits the records in the first size bytes of a segment file, as a coordinator loads them. It verifies the
// checksums. A record is valid only during its visit.
func WalkSegment(fsys vfs.FS, name string, size int64, visit func(coordinator.Record) error) error {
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
		if err == nil {
			err = coordinator.ReplayBatch(b, 0, func(_ int64, r coordinator.Record) error { return visit(r) })
		}
		if err != nil {
			return err
		}
	}
}
