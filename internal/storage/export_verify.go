package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// ErrMisleadingIndex means that a segment is intact, but a read that trusts its indexes would skip records or fail.
var ErrMisleadingIndex = errors.New("its indexes do not match its records")

// VerifyClosed reads all batches and index entries of a log that was closed cleanly, and returns the first defect
// that ClosedLog.Export would leave in place.
func (all *Layouts) VerifyClosed(ctx context.Context, l ClosedLog) error {
	c := closedFiles{fs: all.fs, dir: filepath.Join(all.dir, l.ID.String())}
	y, err := all.read(l.ID.String(), c.dir)
	if err != nil {
		return err
	}
	for i, s := range y.files {
		if i+1 < len(y.files) && y.files[i+1].base <= l.Start {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := c.verifySegment(y, s); err != nil {
			return fmt.Errorf("%s: %w", c.path(s.base, logSuffix), err)
		}
	}
	return nil
}

func (c closedFiles) verifySegment(y *Layout, s segmentFiles) error {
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
		base: s.base, next: s.base, newest: record.NoTimestamp,
		offsets: segment.DecodeOffsetEntries(offsets), times: segment.DecodeTimeEntries(times),
	}
	var corrupt error
	err = y.Verify(segment.Reader{Base: s.base, File: f, Size: s.size}, x.add, func(bad *segment.RangeError) {
		corrupt = cmp.Or[error](corrupt, bad)
	})
	if err := cmp.Or(err, corrupt); err != nil || !x.wrong {
		return err
	}
	// The export completes the time index of the active segment before it judges the indexes, so it may keep them.
	kept, err := c.indexesUsable(s)
	if kept || s == y.files[len(y.files)-1] {
		return cmp.Or(err, ErrMisleadingIndex)
	}
	return err
}

// indexAudit compares a segment's index entries with its batches. It accepts an entry that only makes a read start
// early, because Kafka's followers write such entries.
type indexAudit struct {
	base    int64
	offsets []segment.OffsetEntry // not checked yet
	times   []segment.TimeEntry   // not checked yet

	pos, next int64 // the position and the offset after the previous batch
	newest    int64 // the greatest timestamp so far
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
	for ; len(x.times) > 0 && x.base+int64(x.times[0].Rel) <= h.LastOffset(); x.times = x.times[1:] {
		if x.times[0].Timestamp < x.newest {
			x.wrong = true
		}
	}
	x.pos, x.next, x.newest = end, h.LastOffset()+1, max(x.newest, greatestOf(h))
}
