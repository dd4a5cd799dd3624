package offline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// verification is the state of dump-log --verify while it reads segments.
type verification struct {
	dir     string
	layout  *storage.Layout
	foreign bool  // outside a Chronik data directory, so Kafka may have written the files
	next    int64 // the offset behind the last batch; -1: none was read in this directory
	batches []batchPlace
	records int64
}

// batchPlace has the position of a batch, to check the entries of an index.
type batchPlace struct {
	at           int64
	base, last   int64
	maxTimestamp int64
	aborts       int64 // the producer whose transaction it aborts; -1 if it is no abort marker
}

// verify reads a segment with its indexes. It shows a line for each error, and then one for the segment.
func (d *dump) verify(path string) error {
	if strings.HasSuffix(path, kraftSnapshotSuffix) {
		return d.verifySnapshot(path)
	}
	if dir := filepath.Dir(path); d.checked == nil || d.checked.dir != dir {
		layout, err := storage.ReadLayout(d.fs, dir)
		if err != nil {
			return fmt.Errorf("cannot read %s: %w", dir, err)
		}
		_, err = datadir.LoadMeta(d.fs, filepath.Join(dir, ".."))
		d.checked = &verification{dir: dir, layout: layout, foreign: err != nil, next: -1}
	}
	v := d.checked
	v.batches, v.records = v.batches[:0], 0
	bad := d.bad
	// The indexes are read first, because the log may be written meanwhile: a batch is in its segment before it is in an index.
	offsets, err := d.readIndex(strings.TrimSuffix(path, ".log")+".index", segment.OffsetEntrySize)
	if err != nil {
		return err
	}
	times, err := d.readIndex(strings.TrimSuffix(path, ".log")+".timeindex", segment.TimeEntrySize)
	if err != nil {
		return err
	}
	if v.foreign {
		offsets.trimPreallocated()
		times.trimPreallocated()
	}
	aborted, err := d.readIndex(strings.TrimSuffix(path, ".log")+txnIndexSuffix, txnindex.EntrySize)
	if err != nil {
		return err
	}
	r, err := d.openSegment(path)
	if err != nil {
		return err
	}
	defer r.f.Close()
	if err := d.verifyBatches(path, r); err != nil {
		return err
	}
	if err := d.verifyRanges(path, r); err != nil {
		return err
	}
	if err := d.verifyIndex(offsets, v.offsetEntry(baseOffset(path))); err != nil {
		return err
	}
	if err := d.verifyIndex(times, v.timeEntry(baseOffset(path))); err != nil {
		return err
	}
	if err := d.verifyIndex(aborted, v.abortedEntry()); err != nil {
		return err
	}
	return d.show(d.verified(path, r.size, bad,
		field{"batches", len(v.batches)},
		field{"records", v.records},
		field{"offsetEntries", len(offsets.data) / offsets.entry},
		field{"timeEntries", len(times.data) / times.entry},
	))
}

// verified returns the summary of a file. badBefore is the number of problems in earlier files.
func (d *dump) verified(path string, size int64, badBefore int, counts ...field) item {
	state := "ok"
	if d.bad > badBefore {
		state = "damaged"
	}
	return item{kind: "verified", name: path, fields: append([]field{{"file", path}, {"state", state}, {"bytes", size}}, counts...)}
}

// verifyBatches checks every batch, and that offsets only rise, from those in the segment's name on.
func (d *dump) verifyBatches(path string, r *liveSegment) error {
	v := d.checked
	if base := baseOffset(path); base > v.next {
		v.next = base
	} else if base >= 0 && base < v.next {
		if err := d.problem(path, fmt.Errorf("the base offset in the file name is %d, but the previous segment ends at offset %d", base, v.next-1)); err != nil {
			return err
		}
	}
	for {
		if err := d.interrupted(); err != nil {
			return err
		}
		b, at, err := r.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		where := fmt.Sprintf("%s:%d", path, at)
		if err != nil {
			return d.problem(where, err)
		}
		if err = b.Check(); err == nil {
			err = b.Walk(dumpLimit, nil) // a batch is only whole if its records are
		}
		if err == nil && b.BaseOffset() < v.next {
			err = fmt.Errorf("the batch starts at offset %d, but the preceding data ends at offset %d", b.BaseOffset(), v.next-1)
		}
		if err != nil {
			if err := d.problem(where, err); err != nil {
				return err
			}
		}
		v.next = max(v.next, b.LastOffset()+1)
		v.records += int64(b.Count())
		v.batches = append(v.batches, batchPlace{at, b.BaseOffset(), b.LastOffset(), b.MaxTimestamp(), abortedProducer(b)})
	}
}

// verifyRanges applies the broker's checks, which include the header fields outside the CRC and missing segments,
// and names the affected offsets.
func (d *dump) verifyRanges(path string, r *liveSegment) error {
	layout, base := d.checked.layout, baseOffset(path)
	if base < 0 {
		return nil // the file was renamed, so its place in a log is unknown
	}
	var shown error
	report := func(bad *segment.RangeError) {
		if bad.From < bad.To && shown == nil {
			shown = d.problem(fmt.Sprintf("%s:%d", path, bad.Pos), bad)
		}
	}
	if head := layout.MissingHead(); head != nil && head.To == base {
		report(head)
	}
	err := layout.Verify(segment.Reader{Base: base, File: r.f, Size: r.size}, func(record.Batch) {}, report)
	return errors.Join(err, shown)
}

// indexFile is the content of an index file.
type indexFile struct {
	path  string
	data  []byte
	entry int // bytes of one
}

// trimPreallocated drops the zeros that follow the entries of an index that Kafka has not closed.
func (x *indexFile) trimPreallocated() {
	if len(x.data)%x.entry == 0 {
		used := len(bytes.TrimRight(x.data, "\x00"))
		x.data = x.data[:(used+x.entry-1)/x.entry*x.entry]
	}
}

// readIndex reads an index file. One that is not there is none that is wrong: it is made anew at the next start.
func (d *dump) readIndex(path string, entry int) (indexFile, error) {
	x := indexFile{path: path, entry: entry}
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return x, nil
	}
	if err != nil {
		return x, fmt.Errorf("cannot read %s: %w", path, err)
	}
	defer f.Close()
	n, err := f.Size()
	if err != nil {
		return x, err
	}
	if rest := n % int64(entry); rest != 0 && grows(f, n, d.patience) {
		n -= rest
	}
	x.data = make([]byte, n)
	if _, err := f.ReadAt(x.data, 0); err != nil && !errors.Is(err, io.EOF) {
		return x, fmt.Errorf("cannot read %s: %w", path, err)
	}
	return x, nil
}

// verifyIndex holds every entry of an index against the batches.
func (d *dump) verifyIndex(x indexFile, check func(entry []byte) error) error {
	if len(x.data)%x.entry != 0 {
		if err := d.problem(x.path, fmt.Errorf("the size of %s is not a multiple of the entry size %d", client.Plural(len(x.data), "byte"), x.entry)); err != nil {
			return err
		}
	}
	for at := 0; at+x.entry <= len(x.data); at += x.entry {
		if err := check(x.data[at : at+x.entry]); err != nil {
			if err := d.problem(fmt.Sprintf("%s:%d", x.path, at), err); err != nil {
				return err
			}
		}
	}
	return nil
}

// offsetEntry checks one entry of an offset index after the other: offset and position rise, a batch begins at the
// position, and the offset does not lie before it.
func (v *verification) offsetEntry(base int64) func([]byte) error {
	lastOffset, lastAt, i := int64(-1), int64(-1), 0
	return func(entry []byte) error {
		e := segment.DecodeOffsetEntries(entry)[0]
		offset, at := base+int64(e.Rel), int64(e.Pos)
		if offset <= lastOffset || at <= lastAt {
			return fmt.Errorf("offset %d at position %d follows offset %d at position %d", offset, at, lastOffset, lastAt)
		}
		lastOffset, lastAt = offset, at
		for i < len(v.batches) && v.batches[i].at < at {
			i++
		}
		switch {
		case i == len(v.batches) || v.batches[i].at != at:
			return fmt.Errorf("no batch starts at position %d, where the index places offset %d", at, offset)
		case offset < v.batches[i].base:
			return fmt.Errorf("the batch at position %d starts at offset %d, after the indexed offset %d", at, v.batches[i].base, offset)
		}
		return nil
	}
}

// timeEntry checks one entry of a time index after the other: time and offset rise, and no record up to the offset
// is younger than the time.
func (v *verification) timeEntry(base int64) func([]byte) error {
	lastTime, lastOffset, youngest, i := int64(-1), int64(-1), int64(-1), 0
	return func(entry []byte) error {
		e := segment.DecodeTimeEntries(entry)[0]
		at, offset := e.Timestamp, base+int64(e.Rel)
		if at < lastTime || offset < lastOffset {
			return fmt.Errorf("%s at offset %d follows %s at offset %d", timeText(at), offset, timeText(lastTime), lastOffset)
		}
		lastTime, lastOffset = at, offset
		for i < len(v.batches) && v.batches[i].last <= offset {
			youngest = max(youngest, v.batches[i].maxTimestamp)
			i++
		}
		if youngest > at {
			return fmt.Errorf("the index has %s as the latest timestamp up to offset %d, but the log contains %s", timeText(at), offset, timeText(youngest))
		}
		return nil
	}
}
