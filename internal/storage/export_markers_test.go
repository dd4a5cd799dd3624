package storage

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// openInKafka replays a closed log by Kafka's rules, and returns the producers with an open transaction.
func openInKafka(t *testing.T, fsys vfs.FS, dir string) (open []int64) {
	t.Helper()
	files, err := listSegments(fsys, dir)
	c := closedFiles{fs: fsys, dir: dir}
	for _, s := range files {
		err = cmp.Or(err, c.walkHeaders(s, 0, func(b *segment.Batch) {
			h, id := b.Header, b.Header.ProducerID()
			switch isOpen := slices.Contains(open, id); {
			case h.Count() == 0 && h.CRC() != h[:record.HeaderSize].ComputeCRC():
				t.Errorf("offset %d has a wrong CRC", h.BaseOffset())
			case h.IsControl() && h.Count() > 0:
				open = slices.DeleteFunc(open, func(other int64) bool { return other == id })
			case h.IsControl():
			case !h.IsTransactional() && isOpen:
				t.Errorf("offset %d is a plain batch inside a transaction", h.BaseOffset())
			case h.IsTransactional() && !isOpen:
				open = append(open, id)
			}
		}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return open
}

func TestAnExportLeavesNoTransactionWithoutItsMarker(t *testing.T) {
	l := newCleanable(t, LogOptions{DeleteRetentionMillis: 1000}, CleanerOptions{})
	write := func(producer int64, sequence int32, r string) {
		l.batch(func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, sequence, true
		}, r)
	}
	write(1, 0, "a=committed")
	write(1, 1, "a=committed")
	write(2, 0, "b=aborted")
	write(3, 0, "c=stays")
	write(3, 1, "a=superseded")
	l.marker(1, true)
	l.marker(2, false)
	l.marker(3, true)
	for range 3 {
		l.put("a=last")
		l.clean()
		l.clock.Add(time.Second)
	}
	l.wants("3 c=stays, 7 marker, 12 a=last")
	write(4, 0, "d=open")
	dir := dataDir + "/a-0"
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	// An earlier export has written a new CRC, and was interrupted before it changed the flag.
	first := closedFiles{fs: l.mem, dir: dir}.path(0, logSuffix)
	closed, p := closedLog(t, l.mem), fileContent(t, l.mem, first)
	cleared := record.Batch(slices.Clone(p[:record.HeaderSize]))
	cleared.ClearTransactional()
	copy(p, cleared[:record.ChecksumEnd])
	if err := cmp.Or(closed.Err, vfs.ReplaceFile(l.mem, first, p), closed.Export(l.mem, dataDir)); err != nil {
		t.Fatal(err)
	}
	if open := openInKafka(t, l.mem, dir); !slices.Equal(open, []int64{4}) {
		t.Errorf("the producers %v have an open transaction in Kafka, want only 4", open)
	}
}
