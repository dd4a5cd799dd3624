package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// ErrMisleadingIndex means that a segment is intact, but a read that trusts its indexes would skip records or fail.
var ErrMisleadingIndex = errors.New("the indexes do not match the records")

// VerifyClosed reads all batches and index entries of a log that was closed cleanly, and returns the first defect
// that ClosedLog.Export would leave in place. An ErrMisleadingIndex names all segments that have it.
func (all *Layouts) VerifyClosed(ctx context.Context, l ClosedLog) error {
	c := closedFiles{fs: all.fs, dir: filepath.Join(all.dir, l.ID.String())}
	y, err := all.read(l.ID.String(), c.dir)
	if err != nil {
		return err
	}
	var misleading []string
	for i, s := range y.files {
		if i+1 < len(y.files) && y.files[i+1].base <= l.Start {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		switch err := c.verifySegment(l, y, s); {
		case errors.Is(err, ErrMisleadingIndex):
			misleading = append(misleading, s.name())
		case err != nil:
			return fmt.Errorf("%s: %w", c.path(s.base, logSuffix), err)
		}
	}
	if len(misleading) > 0 {
		return fmt.Errorf("%s: %w of %s", c.dir, ErrMisleadingIndex, strings.Join(misleading, ", "))
	}
	return nil
}

func (c closedFiles) verifySegment(l ClosedLog, y *Layout, s segmentFiles) error {
	offsets, offsetsErr := c.read(c.path(s.base, indexSuffix))
	times, timesErr := c.read(c.path(s.base, timeIndexSuffix))
	if err := cmp.Or(offsetsErr, timesErr); err != nil {
		return err
	}
	f, err := c.fs.Open(c.path(s.base, logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	x := indexAudit{
		base: s.base, next: s.base, newest: record.NoTimestamp, last: record.NoTimestamp,
		offsets: segment.DecodeOffsetEntries(offsets), times: segment.DecodeTimeEntries(times),
	}
	completed := s.base == l.Active && l.lacksNewest(x.times)
	if completed {
		x.times = append(x.times, l.Newest)
	}
	var corrupt error
	err = y.Verify(segment.Reader{Base: s.base, File: f, Size: s.size}, x.add, func(bad *segment.RangeError) {
		corrupt = cmp.Or[error](corrupt, bad)
	})
	if err := cmp.Or(err, corrupt); err != nil || !x.wrong && x.last >= x.newest {
		return err
	}
	// The export completes the time index of the active segment before it judges the indexes, so it may keep them.
	kept, err := c.indexesUsable(s)
	if kept || completed {
		return cmp.Or(err, ErrMisleadingIndex)
	}
	return err
}

// indexAudit compares a segment's index entries with its batches. It accepts an entry that only makes a read start
// early, because Kafka's followers write such entries. The last time entry must have the greatest timestamp, by which
// Kafka expires the segment and selects it for a lookup.
type indexAudit struct {
	base    int64
	offsets []segment.OffsetEntry // not checked yet
	times   []segment.TimeEntry   // not checked yet

	pos, next int64 // the position and the offset after the previous batch
	newest    int64 // the greatest timestamp so far
	ceiling   int64 // the same with the empty batches, which Kafka may index
	last      int64 // the timestamp of the last entry that was checked
	wrong     bool
}

// add checks the entries that point to the next batch.
func (x *indexAudit) add(h record.Batch) {
	end := x.pos + int64(h.Length())
	for ; len(x.offsets) > 0 && int64(x.offsets[0].Pos) < end; x.offsets = x.offsets[1:] {
		if e := x.offsets[0]; int64(e.Pos) != x.pos || x.base+int64(e.Rel) < x.next {
			x.wrong = true
		}
	}
	x.ceiling = max(x.ceiling, h.MaxTimestamp())
	for ; len(x.times) > 0 && x.base+int64(x.times[0].Rel) <= h.LastOffset(); x.times = x.times[1:] {
		x.last = x.times[0].Timestamp
		if x.last < x.newest || len(x.times) == 1 && x.last > x.ceiling {
			x.wrong = true
		}
	}
	x.pos, x.next, x.newest = end, h.LastOffset()+1, max(x.newest, greatestInKafka(h))
}
