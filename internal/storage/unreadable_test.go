package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// badDisk is a disk that cannot read some bytes of segment files.
type badDisk struct {
	vfs.FS
	mu       sync.Mutex
	from, to int64
}

type fileOnBadDisk struct {
	vfs.File
	d *badDisk
}

func (d *badDisk) damage(from, to int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.from, d.to = from, to
}

func (d *badDisk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	return fileOnBadDisk{f, d}, err
}

func (d *badDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	return fileOnBadDisk{f, d}, err
}

func (f fileOnBadDisk) ReadAt(p []byte, off int64) (int, error) {
	f.d.mu.Lock()
	from, to := f.d.from, f.d.to
	f.d.mu.Unlock()
	if strings.HasSuffix(f.Name(), logSuffix) && off < to && off+int64(len(p)) > from {
		n, _ := f.File.ReadAt(p[:max(from-off, 0)], off)
		return n, fmt.Errorf("read %s: %w", f.Name(), syscall.EIO)
	}
	return f.File.ReadAt(p, off)
}

// segmented is a log of 10 segments with 4 batches of one record each, on a directory whose checks of unreadable records run.
func segmented(t *testing.T, fsys vfs.FS) (l *Log, size int64, told func() string) {
	out := new(bytes.Buffer)
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Logger = slog.New(slog.NewTextHandler(out, nil)) })
	size = int64(len(simpleBatch(1, 100)))
	l = createLog(t, d, "orders", LogOptions{SegmentBytes: int32(4 * size), IndexIntervalBytes: 1})
	for range 40 {
		mustAppend(t, l, 0, simpleBatch(1, 100))
	}
	if l.Segments() != 10 {
		t.Fatalf("%d segments", l.Segments())
	}
	for _, s := range *l.segments.Load() { // as after a restart
		s.closeFile()
		s.ends.clear()
		s.tail = tail{}
		s.clearTrailLocked()
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { d.reads.run(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
	return l, size, func() string {
		synctest.Wait() // until the log lines are written
		return out.String()
	}
}

// cannotRead reads as a consumer does that goes on where it can, and lists the offsets that it could not have.
func cannotRead(t *testing.T, l *Log, maxBytes int, kind error) (offsets []int64) {
	t.Helper()
	for at := l.Start(); at < l.End(); {
		s, err := l.Read(at, l.End(), maxBytes, true)
		if err != nil {
			if !errors.Is(err, kind) {
				t.Fatalf("at %d: %v", at, err)
			}
			offsets = append(offsets, at)
			at++
			continue
		}
		p, err := s.ReadBytes(nil)
		s.Release()
		if err != nil || len(p) == 0 {
			t.Fatalf("at %d: %d bytes, %v", at, len(p), err)
		}
		at = s.Next
	}
	return offsets
}

// TestUnreadableRecords: the intact part of a log can be read, and the node names the log with the unreadable part until it can
// be read again.
func TestUnreadableRecords(t *testing.T) {
	const name = "00000000000000000008" // the third segment, offsets 8 to 11
	third := "data/orders-0/" + name + ".log"
	mem, faults := vfstest.NewMem(), (*vfstest.Faults)(nil)
	var disk *badDisk
	for _, c := range []struct {
		what      string
		fs        func() vfs.FS
		hurt      func(size int64) error
		heal      func() error
		kind      error
		cannot    []int64
		advice    string
		noticedBy func(l *Log) // a reader of another kind
	}{
		{
			what: "files of another user",
			fs:   func() vfs.FS { faults = vfstest.NewFaults(mem); return faults },
			hurt: func(int64) error {
				faults.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: name + ".log", Err: fs.ErrPermission})
				return nil
			},
			heal: func() error { faults.Heal(); return nil },
			kind: ErrStorage, cannot: []int64{8, 9, 10, 11}, advice: "the owner of the files",
		},
		{
			what: "a segment that was deleted",
			fs:   func() vfs.FS { return mem },
			hurt: func(int64) error { return mem.Rename(third, third+".away") },
			heal: func() error { return mem.Rename(third+".away", third) },
			kind: ErrCorrupt, cannot: []int64{8, 9, 10, 11}, advice: "cluster status",
		},
		{
			what: "a sector in the middle of a segment that is found while it is sent",
			fs:   func() vfs.FS { disk = &badDisk{FS: mem}; return disk },
			hurt: func(size int64) error { disk.damage(2*size+70, 2*size+80); return nil },
			heal: func() error { disk.damage(0, 0); return nil },
			kind: ErrStorage, cannot: []int64{2, 6, 10, 14, 18, 22, 26, 30, 34, 38}, advice: "check the disk",
			noticedBy: func(l *Log) {
				s, err := l.Read(8, l.End(), 1<<30, true)
				if err != nil {
					t.Fatal(err)
				}
				s.Sent(syscall.EIO)
			},
		},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem = vfstest.NewMem()
				l, size, told := segmented(t, c.fs())
				if err := c.hurt(size); err != nil {
					t.Fatal(err)
				}
				if c.noticedBy != nil {
					c.noticedBy(l)
				}
				for range 3 {
					if got := cannotRead(t, l, 1<<30, c.kind); fmt.Sprint(got) != fmt.Sprint(c.cannot) {
						t.Errorf("cannot be read: %v, want %v", got, c.cannot)
					}
					time.Sleep(time.Minute)
				}
				if err := l.Unreadable(); !errors.Is(err, c.kind) {
					t.Errorf("unreadable: %v", err)
				}
				if text := told(); strings.Count(text, "cannot read partition records") != 1 || !strings.Contains(text, "log=orders-0") || !strings.Contains(text, c.advice) {
					t.Errorf("the operator was told:\n%s", text)
				}
				if err := c.heal(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				if err := l.Unreadable(); err != nil || !strings.Contains(told(), "readable again") {
					t.Errorf("when all is well: %v\n%s", err, told())
				}
				if got := cannotRead(t, l, 1<<30, nil); got != nil {
					t.Errorf("cannot be read when all is well: %v", got)
				}
			})
		})
	}
}

// TestRecordsBehindDamage: an index that is made anew beside damaged batches leads to all that is intact.
func TestRecordsBehindDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		d := memDirectory(t, mem)
		l := createLog(t, d, "orders", LogOptions{IndexIntervalBytes: 1})
		for range 40 {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		size := int64(len(simpleBatch(1, 100)))
		for _, at := range []int64{20, 21, 30} {
			flip(t, mem, "data/orders-0/00000000000000000000.log", at*size+magicAt)
		}
		d = memDirectory(t, mem, func(o *DirectoryOptions) { o.Clean = true }) // which does not know the tail
		l = d.Log("orders", 0)
		for range 2 {
			if got := cannotRead(t, l, 1, ErrCorrupt); fmt.Sprint(got) != "[20 21 30]" {
				t.Errorf("cannot be read: %v", got)
			}
			d.checkpoints.pass(t.Context())
			if l.active().index.broken {
				t.Error("the index was not made anew")
			}
		}
	})
}

// TestARecordThatConsumersAskForAgainAndAgain: clients find a flipped bit in a batch by its checksum, and cannot go on. Others may read what is written
// meanwhile, or what is old.
func TestARecordThatConsumersAskForAgainAndAgain(t *testing.T) {
	for _, busy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfstest.NewMem()
			l, size, told := segmented(t, mem)
			flip(t, mem, "data/orders-0/00000000000000000008.log", size+80)
			read := func(offset int64) int64 {
				s, err := l.Read(offset, l.End(), 1<<20, true)
				if s.Len == 0 && (offset != 9 || !errors.Is(err, ErrCorrupt)) {
					t.Fatalf("%d bytes, %v", s.Len, err)
				}
				s.Release()
				return s.Next
			}
			ask := func(offset int64) {
				others := []int64{16, 28}
				for range 20 {
					time.Sleep(200 * time.Millisecond)
					read(offset)
					if busy {
						read(mustAppend(t, l, 0, simpleBatch(1, 100)))
						for i, at := range others {
							others[i] = read(at)
						}
					}
				}
				time.Sleep(time.Second)
			}
			ask(4)
			if err := l.Unreadable(); err != nil {
				t.Errorf("busy %v: many consumers of sound records: %v", busy, err)
			}
			ask(9)
			if err := l.Unreadable(); !errors.Is(err, ErrCorrupt) || !strings.Contains(told(), "log=orders-0 offset=9") {
				t.Errorf("busy %v: a consumer that does not get on: %v\n%s", busy, err, told())
			}
		})
	}
}

// The damaged batch may lie behind one that compaction has emptied, and at which the consumer asks.
func TestADamagedBatchBehindAnEmptyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		for i := range 40 {
			l.put("a=1")
			l.put(fmt.Sprintf("%d=1", i%7))
		}
		l.clean()
		all, err := readAll(l.Log, 0)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(all, func(b record.Batch) bool { return b.Count() == 0 })
		behind := i + slices.IndexFunc(all[i:], func(b record.Batch) bool { return b.Count() > 0 })
		s, err := l.Read(all[behind].BaseOffset(), l.End(), 1, true)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.File.WriteAt([]byte{0xff}, s.Off+record.HeaderSize+2)
		s.Release()
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.dir.reads.run(ctx) })
		defer func() { stop(); running.Wait() }()
		for range 20 {
			time.Sleep(200 * time.Millisecond)
			s, err := l.ReadRecords(all[i].BaseOffset(), l.End(), 1<<20, true)
			if err != nil {
				t.Fatal(err)
			}
			s.Release()
		}
		time.Sleep(time.Second)
		if err := l.Unreadable(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a consumer does not get on: %v", err)
		}
	})
}

// A disk may have lost a whole block: then the header of a batch does not tell where it ends. What a consumer gets is never below what it has asked for.
func TestABatchWithoutAHeaderBehindAnEmptyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		for i := range 40 {
			l.put("a=1")
			l.put(fmt.Sprintf("%d=1", i%7))
		}
		l.batch(func(b *record.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = 5, 0, 0 }, "a=2")
		l.put("b=1")
		l.put("a=3")
		l.clean()
		all, err := readAll(l.Log, 0)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(all, func(b record.Batch) bool { return b.Count() == 0 && b.HasProducerID() })
		s, err := l.Read(all[i+1].BaseOffset(), l.End(), 1, true)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.File.WriteAt(make([]byte, s.Len), s.Off)
		s.Release()
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.dir.reads.run(ctx) })
		defer func() { stop(); running.Wait() }()
		at := all[i].BaseOffset()
		for range 20 {
			time.Sleep(200 * time.Millisecond)
			s, err := l.ReadRecords(at, l.End(), 1<<20, true)
			if err != nil {
				t.Fatal(err)
			}
			first := make(record.Batch, record.HeaderSize)
			if err := segment.ReadFull(s.File, first, s.Off); err != nil {
				t.Fatal(err)
			}
			s.Release()
			if first.Magic() == record.Magic && first.LastOffset() < at {
				t.Fatalf("asked for offset %d, got %d", at, first.BaseOffset())
			}
		}
		if err := l.Unreadable(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the damage was not found: %v", err)
		}
	})
}

// TestAReplicaThatGetsDamagedRecords: the leader looks at its own. If these are sound, it does not look at any for that replica for a while.
func TestAReplicaThatGetsDamagedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		l, size, _ := segmented(t, mem)
		flip(t, mem, "data/orders-0/00000000000000000008.log", size+80)
		unreadable := func() error {
			synctest.Wait()
			return l.Unreadable()
		}
		l.Suspect(4)
		if err := unreadable(); err != nil {
			t.Errorf("sound records: %v", err)
		}
		l.Suspect(9)
		if err := unreadable(); err != nil {
			t.Errorf("records are read again at once: %v", err)
		}
		time.Sleep(readAgain)
		l.Suspect(9)
		if err := unreadable(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("damaged records: %v", err)
		}
	})
}

// TestManyUnreadableLogsAreNotAllNamed: after a restore to the wrong user each consumer meets another one.
func TestManyUnreadableLogsAreNotAllNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, told := segmented(t, vfstest.NewMem())
		fail := func(n int) {
			for range n {
				other := newLog(l.dir, l.id, l.dirPath(), LogOptions{})
				other.health.closed.Store(true)
				other.cannotRead(0, 1, fs.ErrPermission)
			}
		}
		fail(100)
		if n := strings.Count(told(), "cannot read partition records"); n != maxErrorLines {
			t.Errorf("%d of 100 logs are named at once", n)
		}
		time.Sleep(time.Minute)
		fail(1)
		if want := fmt.Sprint("suppressed=", 100-maxErrorLines); !strings.Contains(told(), want) {
			t.Errorf("no %s in the last line:\n%s", want, told())
		}
	})
}

// A log that can be read again may be looked at once more, because a reader has noted it late.
func TestAReadableLogIsCheckedForNothing(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	d.reads.enqueue(l)
	if d.reads.pass(t.Context()) || len(d.reads.logs) > 0 {
		t.Error("it is looked at again and again")
	}
}

func TestRecordsStayUnreadableWhileNoFileCanBeOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := vfstest.NewFaults(vfstest.NewMem())
		l, _, _ := segmented(t, faults)
		rule := vfstest.Rule{Ops: vfstest.OpOpen, Path: "00000000000000000008.log", Err: fs.ErrPermission}
		faults.Inject(rule)
		cannotRead(t, l, 1<<30, ErrStorage)
		time.Sleep(time.Minute)
		faults.Heal()
		rule.Err = syscall.EMFILE
		faults.Inject(rule)
		time.Sleep(time.Minute)
		if l.Unreadable() == nil {
			t.Error("the records count as readable, although they were not read")
		}
	})
}
