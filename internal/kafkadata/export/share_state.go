package export

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// resetStateEpochs sets the state epoch to 0 in all snapshots of a partition of __share_group_state.
//
// Chronik's state epochs follow the clock, and Kafka's follow the much lower group epoch. Kafka would therefore fence
// every later reset of a share group's offsets. The result depends only on the record, so replicas stay equal.
func resetStateEpochs(fsys vfs.FS, logDir string) error {
	files, err := fsys.ReadDir(logDir)
	for _, info := range files {
		name := filepath.Join(logDir, info.Name)
		base, isSegment := strings.CutSuffix(name, ".log")
		if !isSegment || info.Size == 0 {
			continue
		}
		err := replace(fsys, name, func(to vfs.File) error {
			moved, err := copyWithoutEpochs(fsys, name, info.Size, io.NewOffsetWriter(to, 0))
			if err != nil || !moved {
				return err
			}
			return vfs.ReplaceFileDurable(fsys, base+".index", nil) // an empty index is valid for both versions of the segment
		})
		if err != nil {
			return fmt.Errorf("rewrite %s: %w", name, err)
		}
	}
	return err
}

// copyWithoutEpochs reports whether batches have moved, because Kafka had compressed some.
func copyWithoutEpochs(fsys vfs.FS, name string, size int64, to io.Writer) (moved bool, err error) {
	from, err := fsys.Open(name)
	if err != nil {
		return false, err
	}
	defer from.Close()
	s := segment.NewScanner(from, 0, size, segment.Checksums)
	defer s.Close()
	w := bufio.NewWriterSize(to, 256<<10)
	for {
		next, err := s.Next()
		if errors.Is(err, io.EOF) {
			return moved, w.Flush()
		}
		var b record.Batch
		if err == nil {
			b, err = s.Whole(&next)
		}
		if err == nil && !b.IsControl() {
			b, err = withoutEpochs(b)
		}
		if err != nil {
			return false, err
		}
		moved = moved || int64(len(b)) != next.Size
		_, _ = w.Write(b) // Flush reports the error
	}
}

func withoutEpochs(b record.Batch) (record.Batch, error) {
	const epochAt, epochEnd = 6, 10 // after the version and the snapshot epoch
	records, err := b.Open(record.MaxDecompressed)
	if err == nil {
		b, err = b.Recompressed(records, record.None, 0) // a copy, into which the values of Walk point
	}
	if err == nil {
		err = b.Walk(record.MaxDecompressed, func(r record.Record) error {
			if isSnapshot := bytes.HasPrefix(r.Key, []byte{0, 0}); isSnapshot && len(r.Value) >= epochEnd {
				clear(r.Value[epochAt:epochEnd])
			}
			return nil
		})
	}
	if err != nil {
		return nil, err
	}
	return b.Recompressed(b.Payload(), record.None, 0) // updates the checksum
}
