package kafkadata

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// corruptSegments returns the corrupt originals of which the node may have a better copy, because it has repaired, moved,
// compacted or tiered their records. Reading all segments would take too long. A shared one is no worse than the log's, and
// an undo discards no copy of deleted records.
func (j *journal) corruptSegments() (paths []string) {
	extents, err := j.readExtents()
	starts := map[string]int64{}
	for _, e := range extents {
		starts[e.ID.String()] = e.Start
	}
	homes := j.dirs().Chronik()
	for name, l := range j.Logs {
		start, exists := starts[name]
		if !exists && err == nil {
			continue
		}
		dir := filepath.Join(originals(homes[l.Dir]), cmp.Or(l.Future, name))
		files, _ := j.fs.ReadDir(dir) // the comparison of the sizes reports that
		end := l.Offset
		for _, file := range slices.Backward(files) {
			digits, isSegment := strings.CutSuffix(file.Name, logSuffix)
			base, err := strconv.ParseInt(digits, 10, 64)
			if !isSegment || err != nil || base >= end || end <= start {
				continue
			}
			if path := filepath.Join(dir, file.Name); isUnsharedAndCorrupt(j.fs, path, base, end) {
				paths = append(paths, path)
			}
			end = base
		}
	}
	return paths
}

// isUnsharedAndCorrupt verifies a segment up to the offset end, after which a crash of Kafka may have left a torn batch.
func isUnsharedAndCorrupt(fsys vfs.FS, path string, base, end int64) bool {
	info, err := fsys.Stat(path)
	if err != nil || info.Shared {
		return false
	}
	f, err := fsys.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	s := segment.NewScanner(f, 0, info.Size, segment.Checksums)
	defer s.Close()
	for next := base; next < end; {
		b, err := s.Next()
		if err != nil {
			return !errors.Is(err, io.EOF)
		}
		if b.Header.BaseOffset() < next || b.NextOffset() > end { // the CRC does not cover the base offset
			return true
		}
		next = b.NextOffset()
	}
	return false
}
