package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// manyLogs is a directory with a record in each of so many logs.
func manyLogs(t *testing.T, fsys vfs.FS, n int) (*Directory, []*Log) {
	t.Helper()
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.FlushThreads = 1 })
	logs := make([]*Log, n)
	for i := range logs {
		logs[i] = createLog(t, d, fmt.Sprintf("topic%d", i), LogOptions{})
	}
	appendToAll(t, logs)
	return d, logs
}

func appendToAll(t *testing.T, logs []*Log) {
	t.Helper()
	for _, l := range logs {
		mustAppend(t, l, 0, simpleBatch(1, 10))
	}
}

// Many logs are made durable by one sync of the volume, few by a sync for each.
func TestVolumeSync(t *testing.T) {
	for _, n := range []int{defaultVolumeSyncLogs - 1, defaultVolumeSyncLogs} {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d, logs := manyLogs(t, fsys, n)
		files, volume := fsys.Count(vfstest.OpSync), fsys.Count(vfstest.OpSyncVolume)
		mustFlush(t, d)
		files, volume = fsys.Count(vfstest.OpSync)-files, fsys.Count(vfstest.OpSyncVolume)-volume
		if n < defaultVolumeSyncLogs && (volume != 0 || files < int64(n)) || n == defaultVolumeSyncLogs && (volume != 1 || files > 1) {
			t.Errorf("%d logs: %d syncs of files, %d of the volume", n, files, volume)
		}
		for _, l := range logs {
			if l.Flushed() != 1 {
				t.Errorf("%s is flushed up to %d", l, l.Flushed())
			}
		}
	}
}

// When many logs have begun a new leader epoch, the next checkpoint syncs the volume twice, and few files. A crash loses no epoch.
// fullVolume cannot create the temporary file of a vfs.Volume, like a full XFS.
type fullVolume struct{ vfs.FS }

func (fullVolume) Volume(string) (vfs.Volume, error) { return nil, syscall.ENOSPC }

func TestADirectoryOpensWithoutSpaceForItsVolume(t *testing.T) {
	v, err := openVolumeSync(fullVolume{vfstest.NewMem()}, dataDir, 1)
	if err != nil || v.worthwhile(100, time.Now()) {
		t.Fatalf("got %+v and %v, want syncs of individual files", v, err)
	}
}

func TestEpochsOfManyLogs(t *testing.T) {
	synctest.Test(t, saveEpochsOfManyLogs) // in real time, a slow sync of the volume would select syncs of single files
}

func saveEpochsOfManyLogs(t *testing.T) {
	for _, n := range []int{defaultVolumeSyncLogs - 1, defaultVolumeSyncLogs} {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d, logs := manyLogs(t, fsys, n)
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		for i, l := range logs {
			mustAppend(t, l, int32(5+i), simpleBatch(1, 10))
		}
		mustFlush(t, d)
		files, volume := fsys.Count(vfstest.OpSync|vfstest.OpSyncDir), fsys.Count(vfstest.OpSyncVolume)
		d.checkpoints.pass(t.Context())
		files, volume = fsys.Count(vfstest.OpSync|vfstest.OpSyncDir)-files, fsys.Count(vfstest.OpSyncVolume)-volume
		if n < defaultVolumeSyncLogs && (volume != 0 || files < int64(2*n)) || n == defaultVolumeSyncLogs && (volume != 2 || files > 3) {
			t.Errorf("%d logs: %d syncs of files, %d of the volume", n, files, volume)
		}
		again := memDirectory(t, mem.CrashClone(rand.New(rand.NewPCG(1, uint64(n)))))
		for i, l := range logs {
			r := again.Log(l.ID().Topic, 0)
			if want := []Epoch{{0, 0}, {int32(5 + i), 1}}; r == nil || !slices.Equal(r.Epochs(), want) {
				t.Errorf("%s has the epochs %v, want %v", l, r.Epochs(), want)
			}
			if r.mu.checkpoint.recovery.offset != 2 {
				t.Errorf("%s is recovered from %d on", l, r.mu.checkpoint.recovery.offset)
			}
		}
	}
}

// A disk error under one log fails only that log, however many are flushed with it.
func TestVolumeSyncFailsOneLog(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d, logs := manyLogs(t, fsys, 2*defaultVolumeSyncLogs)
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "topic3-0/*.log", Err: syscall.EIO, Times: 1})
	mustFlush(t, d)
	for i, l := range logs {
		if failed := l.Err() != nil; failed != (i == 3) || l.Flushed() == 1 == failed {
			t.Errorf("%s: error %v, flushed up to %d", l, l.Err(), l.Flushed())
		}
	}
}

// A failed sync may have lost data of a log that was not to be flushed yet: its own flush must not believe a later
// sync that is successful.
func TestVolumeSyncFailureReachesLaterFlush(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d, logs := manyLogs(t, fsys, defaultVolumeSyncLogs)
	late := createLog(t, d, "late", LogOptions{WriteCaching: true})
	mustAppend(t, late, 0, simpleBatch(1, 10))
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "late-0/*.log", Err: syscall.EIO, Times: 1})
	d.round()
	for _, l := range append(logs, late) {
		if l.Err() != nil {
			t.Errorf("%s: %v", l, l.Err())
		}
	}
	appendToAll(t, logs)
	mustFlush(t, d)
	if late.Err() == nil || late.Flushed() != 0 {
		t.Errorf("the log whose bytes are lost: error %v, flushed up to %d", late.Err(), late.Flushed())
	}
}

// While other processes keep the disk busy, logs are synced one by one, and the volume is tried again ever more rarely.
func TestSlowVolumeSyncIsAvoided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d, logs := manyLogs(t, fsys, defaultVolumeSyncLogs)
		busy := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSyncVolume, Delay: time.Second})
		calls := func(during time.Duration) (n int64) {
			before := fsys.Count(vfstest.OpSyncVolume)
			for began := time.Now(); time.Since(began) < during; time.Sleep(100 * time.Millisecond) {
				appendToAll(t, logs)
				mustFlush(t, d)
			}
			return fsys.Count(vfstest.OpSyncVolume) - before
		}
		if n := calls(time.Minute); n < 3 || n > 6 {
			t.Errorf("%d slow calls in the first minute", n)
		}
		if n := calls(10 * time.Minute); n < 8 || n > 12 {
			t.Errorf("%d slow calls in ten minutes more", n)
		}
		busy.Heal()
		calls(maxPause)
		if n := calls(time.Minute); n < 500 {
			t.Errorf("%d calls in a minute after the disk has come free", n)
		}
	})
}
