package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Kafka keeps the clean point of a log that was removed, and applies it to the next log with that name.
func TestAnImportedCleanPointIsNotTrusted(t *testing.T) {
	for name, o := range map[string]CleanerOptions{"one pass": {}, "several passes": {DedupeBytes: 64, LoadFactor: 0.5}} {
		t.Run(name, func(t *testing.T) {
			l := newCleanable(t, LogOptions{}, o)
			for _, r := range []string{"a=1", "b=1", "c=1", "deleted=1", "deleted"} {
				l.put(r)
			}
			l.importedEnd.Store(l.End())
			l.cleaning.point.Store(l.End())
			for range 3 {
				l.clean()
			}
			l.wants("0 a=1, 1 b=1, 2 c=1")
		})
	}
}

func TestAMovedLogIsNoLongerLinked(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.put("a=1")
	noError(t, l.dir.Flush(t.Context()))
	l.importedEnd.Store(l.End())
	l.dir.imports.linked.Store(true)
	noError(t, l.mem.Link((*l.segments.Load())[0].path(logSuffix), l.dir.path+"/original"))
	if !l.MostlyLinked() {
		t.Error("the imported log does not count as linked")
	}
	moved := moveAway(t, l.Log)
	moved.dir.imports.linked.Store(true)
	if !moved.hasImported() || moved.MostlyLinked() {
		t.Errorf("the moved log has imported records: %t, and counts as linked: %t", moved.hasImported(), moved.MostlyLinked())
	}
}

func TestCompactionOfLinkedSegmentsLeavesRoomForProducers(t *testing.T) {
	const (
		total, low, high = 1 << 20, 1 << 20 / 10, 1 << 19
		all, compacted   = "0 a=1, 1 a=2", "1 a=2"
	)
	for name, c := range map[string]struct {
		free   uint64
		change func(*cleanable)
		want   string
	}{
		"little space": {low, func(*cleanable) {}, all},
		"enough space": {high, func(*cleanable) {}, compacted},
		"finished":     {low, func(l *cleanable) { noError(l.t, l.mem.RemoveAll(l.dir.path+"/"+datadir.OriginalName)) }, compacted},
		"doubled": {low, func(l *cleanable) {
			for range 5 {
				l.put("a=3")
			}
		}, "7 a=3"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCleanable(t, LogOptions{}, CleanerOptions{})
			l.put("a=1")
			l.put("a=2")
			l.importedEnd.Store(l.End())
			l.seal()
			l.dir.imports.linked.Store(true)
			originals := l.dir.path + "/" + datadir.OriginalName
			noError(t, l.mem.MkdirAll(originals))
			noError(t, l.mem.Link((*l.segments.Load())[0].path(logSuffix), originals+"/segment"))
			c.change(l)
			l.fs.SetUsage(total, c.free)
			l.clean()
			l.wants(c.want)
		})
	}
}
