package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// Pages that were not flushed are lost though the machine stays up: an unmount by force, a device that came back, a snapshot of the
// volume that is mounted beside it. What was flushed is there, the rest is cut, and no log is taken for damaged.
func TestUnflushedPagesLostWithinABoot(t *testing.T) {
	for _, boot := range []string{"one", "two"} {
		for seed := range uint64(60) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.BootID = "one" })
			l := createLog(t, d, "orders", LogOptions{})
			mustAppend(t, l, 0, simpleBatch(10, 500))
			mustFlush(t, d)
			if err := l.checkpoint(); err != nil {
				t.Fatal(err)
			}
			if err := d.checkpoints.save(true); err != nil {
				t.Fatal(err)
			}
			for range 20 {
				mustAppend(t, l, 0, simpleBatch(10, 500))
			}
			crashed := fsys.Crash(rand.New(rand.NewPCG(seed, 7)))
			l = memDirectory(t, crashed, func(o *DirectoryOptions) { o.BootID = boot }).Log("orders", 0)
			if l.Err() != nil || l.End() < 10 || l.End()%10 != 0 {
				t.Fatalf("boot %s, seed %d: ends at %d, %v", boot, seed, l.End(), l.Err())
			}
		}
	}
}

// The flushed offset in the file falls with a truncation, and with the deletion of a log that comes again under the same id.
func TestFlushedOffsetsFall(t *testing.T) {
	for seed := range uint64(20) {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{})
		other := createLog(t, d, "audit", LogOptions{})
		for _, l := range []*Log{l, other} {
			for range 5 {
				mustAppend(t, l, 0, simpleBatch(10, 50))
			}
		}
		mustFlush(t, d)
		if err := l.TruncateTo(20); err != nil {
			t.Fatal(err)
		}
		if err := d.Delete(other); err != nil {
			t.Fatal(err)
		}
		createLog(t, d, "audit", LogOptions{})
		if err := d.SyncCreated(); err != nil {
			t.Fatal(err)
		}
		d = memDirectory(t, fsys.Crash(rand.New(rand.NewPCG(seed, 1))))
		for name, end := range map[string]int64{"orders": 20, "audit": 0} {
			if l := d.Log(name, 0); l == nil || l.Err() != nil || l.End() != end {
				t.Fatalf("seed %d: %s is %v, %v, want it to end at %d", seed, name, l, l.Err(), end)
			}
		}
	}
}

// A truncation that ends at any of its steps leaves a log that opens, also one in which compaction has left holes.
func TestTruncationEndsEarly(t *testing.T) {
	for nth := 1; ; nth++ {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		for i := range 40 {
			l.put(fmt.Sprintf("k%d=%d", i%3, i), fmt.Sprintf("m=%d", i))
		}
		l.clean()
		l.fs.Inject(vfstest.Rule{Nth: nth, Err: syscall.EIO})
		err := l.TruncateFullyAndStartAt(1000)
		if after := memDirectory(t, l.mem.Kill()).Log("a", 0); after.Err() != nil {
			t.Fatalf("after an end at call %d: %v", nth, after.Err())
		}
		if err == nil {
			if nth < 5 {
				t.Errorf("the truncation has made %d calls", nth-1)
			}
			return
		}
	}
}

// A deleted log gives its place in the file to another, and its offset does not count for a new log with the same id.
func TestFlushedPlaces(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	mustAppend(t, createLog(t, d, "orders", LogOptions{}), 0, simpleBatch(10, 50))
	mustFlush(t, d)
	fsys = fsys.Kill()
	d = memDirectory(t, fsys)
	if err := d.Delete(d.Log("orders", 0)); err != nil {
		t.Fatal(err)
	}
	for i, topic := range []string{"audit", "orders"} {
		mustAppend(t, createLog(t, d, topic, LogOptions{}), 0, simpleBatch(1+i, 50))
		mustFlush(t, d)
	}
	o, err := openFlushed(fsys.Kill(), dataDir)
	if err != nil {
		t.Fatal(err)
	}
	defer o.close()
	for _, l := range []*Log{d.Log("audit", 0), d.Log("orders", 0)} {
		if e := o.previous[l.id.flushedKey()]; e.offset != l.Flushed() {
			t.Errorf("%s was flushed up to %d, the file says %d", l, l.Flushed(), e.offset)
		}
	}
}

// A file that cannot be read is not left for the next start, which would find it out of date.
func TestFlushedUnreadable(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	for range 5 {
		mustAppend(t, l, 0, simpleBatch(10, 50))
	}
	mustFlush(t, d)
	fsys = fsys.Kill()
	faults := vfstest.NewFaults(fsys)
	faults.Inject(vfstest.Rule{Path: flushedName, Ops: vfstest.OpRead, Times: 1, Err: syscall.EIO})
	l = memDirectory(t, faults).Log("orders", 0)
	if err := l.TruncateTo(20); err != nil {
		t.Fatal(err)
	}
	if l = memDirectory(t, fsys.Kill()).Log("orders", 0); l.Err() != nil || l.End() != 20 {
		t.Errorf("the log ends at %d, %v, want 20", l.End(), l.Err())
	}
}

// A replica that was removed comes back to its broker with the same id. Nothing is expected of the new log that only the old one had.
func TestFlushedOffsetOfALogThatWasRemovedBeforeARestart(t *testing.T) {
	for seed := range uint64(20) {
		mem := vfstest.NewMem()
		d := memDirectory(t, mem)
		l := createLog(t, d, "a", LogOptions{})
		for range 9 {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		mustFlush(t, d)
		if err := errors.Join(d.flushed.sync(), d.Delete(l)); err != nil {
			t.Fatal(err)
		}
		mem = mem.Kill()
		d = memDirectory(t, mem)
		l = createLog(t, d, "a", LogOptions{})
		mustAppend(t, l, 0, simpleBatch(1, 100))
		mustFlush(t, d)
		l = memDirectory(t, mem.Crash(rand.New(rand.NewPCG(seed, 1)))).Log("a", 0)
		if l.Err() != nil || l.End() != 1 {
			t.Fatalf("seed %d: the log ends at %d: %v", seed, l.End(), l.Err())
		}
	}
}

func TestANewLogDoesNotInheritAFlushedOffsetThatCouldNotBeCleared(t *testing.T) {
	mem := vfstest.NewMem()
	faults := vfstest.NewFaults(mem)
	d := memDirectory(t, faults)
	l := createLog(t, d, "a", LogOptions{})
	mustAppend(t, l, 0, simpleBatch(9, 100))
	mustFlush(t, d)
	failure := faults.Inject(vfstest.Rule{Path: flushedName, Ops: vfstest.OpWrite, Err: syscall.EIO})
	if err := d.Delete(l); err != nil {
		t.Fatal(err)
	}
	failure.Heal()
	createLog(t, d, "a", LogOptions{})
	o, err := openFlushed(mem.Kill(), dataDir)
	if err != nil {
		t.Fatal(err)
	}
	defer o.close()
	if e := o.previous[l.id.flushedKey()]; e.offset != 0 {
		t.Errorf("the empty log has the flushed offset %d", e.offset)
	}
}
