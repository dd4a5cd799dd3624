package kafkadata

import (
	"cmp"
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// originalSegment is a segment in kafka.original.
type originalSegment struct {
	fs        vfs.FS
	dir       string
	base, end int64 // a crash of Kafka may have left a torn batch after end
	lastEpoch int32 // of its log
	// departed means that the node no longer has the log. Any further link then belongs to a deleted or stray log.
	departed bool
}

// corruptSegments returns the corrupt originals of which the cluster may have a better copy, because it has repaired, moved,
// reassigned, compacted or tiered their records. Reading all segments would take too long. A shared one is no worse than the
// log's, and an undo discards no copy of deleted records.
func (j *journal) corruptSegments(deletedTopics [][16]byte) (paths []string) {
	extents, _ := j.readExtents() // the originals of a log that is not listed are verified
	starts, deleted := map[string]int64{}, map[string]bool{}
	for _, e := range extents {
		starts[e.ID.String()] = e.Start
	}
	for _, id := range deletedTopics {
		deleted[kraft.UUID(id).String()] = true
	}
	homes := j.dirs().Chronik()
	for name, l := range j.Logs {
		if deleted[l.TopicID] {
			continue
		}
		start, exists := starts[name]
		if !exists && l.Start != nil {
			start = *l.Start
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
			s := originalSegment{fs: j.fs, dir: dir, base: base, end: end, lastEpoch: l.Epoch, departed: !exists}
			if path := s.corruptFile(); path != "" {
				paths = append(paths, path)
			}
			end = base
		}
	}
	return paths
}

func (s originalSegment) path(suffix string) string {
	return filepath.Join(s.dir, offsetName(s.base, suffix))
}

func (s originalSegment) unshared(suffix string) bool {
	info, err := s.fs.Stat(s.path(suffix))
	return err == nil && (s.departed || !info.Shared)
}

// corruptFile returns the path of the segment or its time index if that is corrupt, and otherwise "". Kafka's retention trusts
// the last entry of the time index, so a lowered timestamp would delete the segment.
func (s originalSegment) corruptFile() string {
	verify, mode := s.unshared(logSuffix), segment.Headers
	if verify {
		mode = segment.Checksums
	} else if !s.unshared(timeIndexSuffix) {
		return ""
	}
	indexed, trusted := s.lastIndexedTime()
	if !verify && !trusted {
		return ""
	}
	switch newest, intact := s.scan(mode); {
	case !intact && verify:
		return s.path(logSuffix)
	case intact && trusted && indexed < newest:
		return s.path(timeIndexSuffix)
	}
	return ""
}

// lastIndexedTime returns the timestamp of the last time index entry. trusted is false if Kafka rebuilds the index, because it
// is still preallocated or the offset index is missing.
func (s originalSegment) lastIndexedTime() (timestamp int64, trusted bool) {
	info, err := s.fs.Stat(s.path(timeIndexSuffix))
	if _, indexErr := s.fs.Stat(s.path(indexSuffix)); err != nil || indexErr != nil || info.Size < segment.TimeEntrySize {
		return 0, false
	}
	f, err := s.fs.Open(s.path(timeIndexSuffix))
	if err != nil {
		return 0, false
	}
	defer f.Close()
	p := make([]byte, segment.TimeEntrySize)
	if segment.ReadFull(f, p, info.Size-info.Size%segment.TimeEntrySize-segment.TimeEntrySize) != nil {
		return 0, false
	}
	last := segment.DecodeTimeEntries(p)[0]
	return last.Timestamp, last != segment.TimeEntry{}
}

// scan returns the greatest timestamp of the segment's records, and whether its batches are intact.
func (s originalSegment) scan(mode segment.Mode) (newest int64, intact bool) {
	const noEpoch = -1
	info, err := s.fs.Stat(s.path(logSuffix))
	if err != nil {
		return 0, false
	}
	f, err := s.fs.Open(s.path(logSuffix))
	if err != nil {
		return 0, false
	}
	defer f.Close()
	w := segment.NewScanner(f, 0, info.Size, mode)
	defer w.Close()
	newest, epoch := int64(math.MinInt64), int32(0)
	for next := s.base; next < s.end; {
		b, err := w.Next()
		if err != nil {
			return newest, errors.Is(err, io.EOF)
		}
		// The CRC covers neither the base offset nor the leader epoch.
		h := b.Header
		if h.BaseOffset() < next || b.NextOffset() > s.end {
			return newest, false
		}
		next = b.NextOffset()
		if h.Count() == 0 {
			continue
		}
		newest = max(newest, h.MaxTimestamp())
		if h.LeaderEpoch() == noEpoch {
			continue
		}
		if h.LeaderEpoch() < epoch || h.LeaderEpoch() > s.lastEpoch {
			return newest, false
		}
		epoch = h.LeaderEpoch()
	}
	return newest, true
}
