package kafkadata

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/patch"
)

var accepted = UndoOptions{Accept: true}

func TestUndoAfterWritesTruncationCompactionAndRetention(t *testing.T) {
	for _, links := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixtureOn(t, vfs.OS{}, Dirs{Data: t.TempDir(), Metadata: t.TempDir()})
			if !links {
				f.faults().Inject(vfstest.Rule{Ops: vfstest.OpLink, Err: syscall.EPERM})
			}
			f.threeSegments()
			f.segment(0, batch(2))
			before := f.tree()
			f.mustImport()
			d, l, stop := f.open(storage.DirectoryOptions{Clean: true})
			f.append(d, l)
			f.wantLog(l, "0 [2 6 8 10 12 14 16 18] 20")
			f.ok(truncate(d, l, 14))
			f.append(d, l)
			l.SetRetentionBound(l.End())
			l.SetOptions(storage.LogOptions{Compacted: true, CompactActiveFrom: 1})
			time.Sleep(time.Minute)
			f.wantLog(l, "0 [14] 16")
			l.SetOptions(storage.LogOptions{RetentionBytes: storage.RetainNothing})
			time.Sleep(10 * time.Minute)
			f.wantLog(l, "16 [] 16")
			f.append(d, l)
			stop()

			if lost, err := Undo(f.fs, f.dirs, UndoOptions{}); !errors.Is(err, ErrNotAccepted) || len(lost.Written) != 1 || lost.Written[0].Last != 17 {
				t.Fatalf("without accept: %v, %v", lost, err)
			}
			must(Undo(f.fs, Dirs{Data: f.dirs.Data}, accepted))
			f.wantTree(before)
		})
	}
}

func TestUndoListsRecordsOfACrashedNode(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.mustImport()
	d, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	f.append(d, l)
	f.append(d, must(d.Create(storage.LogID{Topic: "new", TopicID: [16]byte{1}}, storage.LogOptions{})))
	f.fs = f.fs.(*vfstest.Mem).Crash(rand.New(rand.NewPCG(1, 1)))
	if lost, err := Undo(f.fs, f.dirs, UndoOptions{}); !errors.Is(err, ErrNotAccepted) || !slices.Equal(lost.Written, []Written{{"new-0", 0, 1}, {"orders-0", 18, 19}}) {
		t.Fatal(lost, err)
	}
}

func TestUndoWithoutLocalRecords(t *testing.T) {
	for name, c := range map[string]struct {
		loss        ClusterLoss
		err         error
		needsAccept bool
	}{
		"nothing has changed": {},
		"new topic":           {loss: ClusterLoss{Changes: []string{"created topic fresh"}}, needsAccept: true},
		"removed brokers":     {loss: ClusterLoss{RemovedBrokers: []int32{2}}, needsAccept: true},
		"other brokers":       {loss: ClusterLoss{OtherBrokers: []int32{2}}, needsAccept: true},
		"unreadable metadata": {err: syscall.EIO, needsAccept: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			original := f.tree()
			f.mustImport()
			f.write(raftLogName+"/raft.db", "")
			imported := f.tree()
			o := UndoOptions{DryRun: true, Accept: true, ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return c.loss, c.err }}
			if lost := must(Undo(f.fs, f.dirs, o)); lost.NeedsAccept() != c.needsAccept {
				t.Errorf("a dry run reports %+v", lost)
			}
			f.wantTree(imported)

			o.DryRun, o.Accept = false, false
			if c.needsAccept {
				_, err := Undo(f.fs, f.dirs, o)
				f.wantError(err, ErrNotAccepted.Error())
				f.wantTree(imported)
				o.Accept = true
			}
			must(Undo(f.fs, f.dirs, o))
			f.wantTree(original)
		})
	}
}

func TestUndoRequiresTheOriginals(t *testing.T) {
	for _, name := range []string{"", "/orders-0", "/" + metadataLogName} {
		f := newFixture(t)
		f.threeSegments()
		f.mustImport()
		f.remove(datadir.OriginalName + name)
		before := f.tree()
		_, err := Undo(f.fs, f.dirs, accepted)
		f.wantError(err, "is missing")
		f.wantTree(before)
	}
}

func TestRepairsDoNotWriteTheOriginals(t *testing.T) {
	replica := []patch.Source{func(_ context.Context, from, _ int64) (patch.Copy, error) {
		return patch.Copy{Batches: batch(from), Next: from + 2, Epoch: 1, HighWatermark: 18}, nil
	}}
	for name, repair := range map[string]func(*fixture){
		"online": func(f *fixture) {
			_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
			defer stop()
			_, err := describe(l)
			f.wantError(err, "CRC")
			f.ok(l.Repair(f.Context(), replica))
			f.wantLog(l, wholeLog)
		},
		"offline log": func(f *fixture) {
			f.remove("recovery-point")
			d, l, stop := f.open(storage.DirectoryOptions{OnCorruption: func() {}})
			defer stop()
			f.ok(l.Repair(f.Context(), replica))
			f.wantLog(d.Reopen(l), wholeLog)
		},
		"repair-log": func(f *fixture) {
			f.remove(ordersFile(18, logSuffix))
			f.remove(ordersFile(12, logSuffix))
			f.ok(must(storage.FindCorruptLogs(f.fs, "/data", "orders-0"))[0].Repair(f.fs, "/data"))
		},
		"recovery": func(f *fixture) {
			for _, name := range []string{"recovery-point", ordersFile(18, logSuffix), ordersFile(12, logSuffix)} {
				f.remove(name)
			}
			_, l, stop := f.open(storage.DirectoryOptions{})
			defer stop()
			f.wantLog(l, "0 [0 2 4 6 8] 10")
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.threeSegments()
			f.corrupt(ordersFile(6, logSuffix), 14000)
			before := f.tree()
			f.mustImport()
			repair(f)
			must(Undo(f.fs, f.dirs, UndoOptions{Accept: true, AcceptIncomplete: true})) // the original is still corrupt
			f.wantTree(before)
		})
	}
}

func TestEpochRepairDoesNotWriteTheOriginal(t *testing.T) {
	f := newFixture(t)
	f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1}, LeaderEpoch: 1})
	f.segment(0, batch(0), batch(2, inEpoch(65)))
	before := f.tree()
	f.mustImport()
	_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
	if f.ok(l.RepairLastEpoch(2)); l.LatestEpoch() != 1 {
		t.Error(l.Epochs())
	}
	stop()
	must(Undo(f.fs, f.dirs, accepted))
	f.wantTree(before)
}

// atEveryStep interrupts an operation before each of its changes to the disk, and after the last. It calls verify with
// several outcomes of a power cut there, and with the outcome of a kill.
func (f *fixture) atEveryStep(operation, verify func(*fixture)) {
	const changes = vfstest.OpAny &^ (vfstest.OpOpen | vfstest.OpRead | vfstest.OpSize | vfstest.OpClose | vfstest.OpReadDir | vfstest.OpStat | vfstest.OpUsage)
	rng := rand.New(rand.NewPCG(1, 2))
	for step, interrupted := 0, true; interrupted && !f.Failed(); step++ {
		f.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			cutPower := func(m *vfstest.Mem) *vfstest.Mem { return m.CrashClone(rng) }
			disk := eachDisk(f.fs, cutPower)
			faults := vfstest.NewFaults(disk)
			cut := faults.Inject(vfstest.Rule{Ops: changes, After: step, Err: vfstest.ErrCrashed})
			operation(&fixture{T: t, fs: faults, dirs: f.dirs})
			interrupted = cut.Fired() > 0
			for _, outcome := range []vfs.FS{eachDisk(disk, cutPower), eachDisk(disk, cutPower), eachDisk(disk, cutPower), eachDisk(disk, (*vfstest.Mem).Kill)} {
				verify(&fixture{T: t, fs: outcome, dirs: f.dirs})
			}
		})
	}
}

// crashFixture has a separate metadata directory, a gap and a torn tail.
func crashFixture(t *testing.T) (f *fixture, log string) {
	f = newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data", Metadata: "/metadata"})
	f.segment(0, batch(2))
	f.write(ordersFile(6, logSuffix), string(batch(6))+"torn")
	f.write("/data/.lock", "")
	f.write("/metadata/.lock", "")
	f.killed(6)
	return f, "0 [2 6] 8"
}

// wantGuarded fails if Kafka could start without one of its files, or Chronik on an incomplete directory.
func (f *fixture) wantGuarded(original map[string]string) {
	f.Helper()
	if tree := f.tree(); tree["/data/"+metaName] == "file "+kafkaMeta || tree["/metadata/"+metaName] == "file "+kafkaMeta {
		for name, content := range original {
			if tree[name] != content && content != "file "+kafkaMeta {
				f.Fatalf("Kafka can start without %s", name)
			}
		}
	} else if !must(datadir.LoadMeta(f.fs, "/data")).Guarded {
		f.Fatal("Kafka accepts meta.properties")
	}
	if state := must(Detect(f.fs, f.dirs)); (datadir.CheckNotKafka(f.fs, "/data") == nil) != (state == Imported) {
		f.Fatalf("a node misjudges state %d", state)
	}
}

type withoutVolume struct{ vfs.FS }

func (withoutVolume) Volume(string) (vfs.Volume, error) { return nil, vfs.ErrNotSupported }

func TestPowerCutDuringImport(t *testing.T) {
	f, want := crashFixture(t)
	before := f.tree()
	start := func(f *fixture) { _, _ = f.tryImport() }
	startOnBasicDisk := func(f *fixture) {
		f.faults().Inject(vfstest.Rule{Ops: vfstest.OpLink, Err: syscall.EPERM})
		f.fs = withoutVolume{f.fs}
		start(f)
	}
	undo := func(f *fixture) {
		must(Undo(f.fs, f.dirs, UndoOptions{}))
		f.wantTree(before)
	}
	resume := func(f *fixture) {
		if f.wantGuarded(before); must(Detect(f.fs, f.dirs)) != Imported {
			f.mustImport()
		}
		_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
		f.wantLog(l, want)
		stop()
		must(ReadMetadata(f.fs, f.dirs))
		undo(f)
	}
	f.atEveryStep(start, resume)
	f.atEveryStep(startOnBasicDisk, resume)
	f.atEveryStep(start, undo)
}

func TestPowerCutDuringUndo(t *testing.T) {
	f, _ := crashFixture(t)
	before := f.tree()
	f.mustImport()
	d, l, stop := f.open(storage.DirectoryOptions{Clean: true})
	f.append(d, l)
	stop()
	f.atEveryStep(func(f *fixture) { _, _ = Undo(f.fs, f.dirs, accepted) }, func(f *fixture) {
		f.wantGuarded(before)
		must(Undo(f.fs, f.dirs, accepted))
		f.wantTree(before)
	})
}

func TestPowerCutDuringFinish(t *testing.T) {
	f, want := crashFixture(t)
	f.mustImport()
	f.atEveryStep(func(f *fixture) { _ = Finish(f.Context(), f.fs, Dirs{Data: "/data"}) }, func(f *fixture) {
		f.ok(Finish(f.Context(), f.fs, Dirs{Data: "/data"}))
		_, err := Undo(f.fs, f.dirs, accepted)
		f.wantError(err, "no import to undo")
		if _, err := ReadMetadata(f.fs, f.dirs); !errors.Is(err, fs.ErrNotExist) || must(OriginalSpace(f.Context(), f.fs, "/data")) != (Space{}) {
			f.Fatal("originals remain")
		}
		_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
		f.wantLog(l, want)
		stop()
	})
}

func TestPowerCutDuringTruncationKeepsTheOriginals(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write(lockName, "")
	before := f.tree()
	f.mustImport()
	f.atEveryStep(func(f *fixture) {
		d, err := storage.OpenDirectory(storage.DirectoryOptions{FS: f.fs, Path: "/data", Clean: true, BootID: "boot"})
		if err == nil && d.Recover(f.Context()) == nil {
			_ = truncate(d, d.Log("orders", 0), 2)
		}
	}, func(f *fixture) {
		d, l, stop := f.open(storage.DirectoryOptions{})
		f.append(d, l)
		must(describe(l))
		stop()
		must(Undo(f.fs, f.dirs, accepted))
		f.wantTree(before)
	})
}

func TestCorruptJournal(t *testing.T) {
	f, _ := crashFixture(t)
	before := f.tree()
	f.mustImport()
	f.corrupt(string(datadir.Imported), 20)
	imported := f.tree()
	_, err := Undo(f.fs, f.dirs, UndoOptions{})
	f.wantError(err, "cannot be listed")
	_, err = Undo(f.fs, Dirs{Data: "/data"}, accepted)
	f.wantError(err, "metadata.log.dir")
	f.wantTree(imported)

	f.atEveryStep(func(f *fixture) { _, _ = Undo(f.fs, f.dirs, accepted) }, func(f *fixture) {
		must(Undo(f.fs, f.dirs, accepted))
		f.wantTree(before)
	})

	f.ok(Finish(f.Context(), f.fs, f.dirs))
	for _, dir := range f.dirs.All() {
		if must(vfs.Exists(f.fs, originals(dir))) {
			t.Errorf("the originals remain in %s", dir)
		}
	}
}

func TestUndoListsDeletedRecordsThatReturn(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.checkpoint(logStartsName, 2)
	f.mustImport()
	if lost, err := Undo(f.fs, f.dirs, UndoOptions{DryRun: true}); err != nil || lost.NeedsAccept() {
		t.Fatalf("Kafka's own deletion gives %+v, error %v", lost, err)
	}
	_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
	f.ok(l.TrimBefore(8))
	stop()
	if lost, err := Undo(f.fs, f.dirs, UndoOptions{}); !errors.Is(err, ErrNotAccepted) || !slices.Equal(lost.Deleted, []Deleted{{"orders-0", 2, 7}}) {
		t.Fatal(lost, err)
	}
}

func TestAnUndoThatWouldBeDeniedChangesNothing(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.mustImport()
	before := f.tree()
	for _, dir := range []string{"/data", "/data/orders-0", "/data/kafka.original", "/data/kafka.original/orders-0"} {
		for _, o := range []UndoOptions{{DryRun: true}, accepted} {
			_, err := Undo(unwritableDir{f.fs, dir, fs.ErrPermission}, f.dirs, o)
			f.wantError(err, "write to "+dir+": permission denied; run the command as root")
			f.wantTree(before)
		}
	}
}

func TestUndoDiscardsTheMarkerOfLostSchemas(t *testing.T) {
	f := newFixture(t)
	before := f.tree()
	f.mustImport()
	f.write("schemas-lost", "")
	_, err := Undo(f.fs, f.dirs, accepted)
	f.ok(err)
	f.wantTree(before)
}

func TestUndoIsRejectedIfAnotherBrokerHasLostItsOriginals(t *testing.T) {
	f := newFixture(t)
	original := f.tree()
	f.mustImport()
	f.write(raftLogName+"/raft.db", "")
	o := UndoOptions{Accept: true, ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return ClusterLoss{ReplacedBrokers: []int32{2}}, nil }}
	before := f.tree()
	_, err := Undo(f.fs, f.dirs, o)
	f.wantError(err, "disk of broker 2 was replaced")
	f.wantTree(before)
	o.AcceptIncomplete = true
	must(Undo(f.fs, f.dirs, o))
	f.wantTree(original)
}

func TestUndoIsRejectedIfMostControllersHaveLostTheirOriginals(t *testing.T) {
	f := newFixture(t)
	original := f.tree()
	f.mustImport()
	f.write(raftLogName+"/raft.db", "")
	loss := ClusterLoss{LostVoters: []int32{7, 8}}
	o := UndoOptions{ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return loss, nil }}
	before := f.tree()
	_, err := Undo(f.fs, f.dirs, o)
	f.wantError(err, ErrNotAccepted.Error())
	o.Accept, loss.QuorumReplaced = true, true
	_, err = Undo(f.fs, f.dirs, o)
	f.wantError(err, "without the controllers [7 8]")
	f.wantTree(before)
	o.AcceptIncomplete = true
	must(Undo(f.fs, f.dirs, o))
	f.wantTree(original)
}
