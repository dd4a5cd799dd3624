package kafkadata

import (
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

// smallVolume is a file system in which one directory has separate limits.
type smallVolume struct {
	vfs.FS
	dir           string
	bytes, inodes uint64 // free
}

func (v smallVolume) Usage(dir string) (total, free uint64, _ error) {
	if dir != v.dir {
		return v.FS.Usage(dir)
	}
	return 1 << 30, v.bytes, nil
}

func (v smallVolume) Inodes(dir string) (total, free uint64, _ error) {
	if dir != v.dir {
		return v.FS.Inodes(dir)
	}
	return 1000, v.inodes, nil
}

func TestAFullMetadataVolumeBlocks(t *testing.T) {
	mem := vfstest.NewMem()
	f := newFixtureOn(t, mem, Dirs{Data: "/data", Metadata: "/metadata"})
	f.fs = smallVolume{mem, "/metadata", 4096, 10}
	f.wantBlocking(f.check(Quick), "metadata.log.dir is full")
	f.fs = smallVolume{mem, "/metadata", 1 << 20, 1}
	f.wantBlocking(f.check(Quick), "metadata.log.dir is full")
	f.fs = smallVolume{mem, "/metadata", 1 << 20, 10}
	f.wantBlocking(f.check(Quick))
}

func TestAFullVolumeBlocksAResumedImport(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	faults := f.faults()
	faults.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: leaderEpochsName, Err: syscall.ENOSPC})
	_, err := f.tryImport()
	f.wantError(err, "no space")
	faults.SetUsage(1<<30, 4096)
	f.wantBlocking(f.check(Quick), "interrupted import is full")
	faults.SetUsage(1<<30, 10<<20)
	f.wantBlocking(f.check(Quick))
}

func TestUndoNeedsNoSpaceInAnUnclaimedDirectory(t *testing.T) {
	f := newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data", Metadata: "/metadata"})
	f.threeSegments()
	f.ok(must(Lock(f.fs, f.dirs)).Close())
	before := f.tree()
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "metadata/" + metaName + ".tmp", Err: syscall.ENOSPC})
	_, err := f.tryImport()
	f.wantError(err, "no space")
	must(Undo(f.fs, f.dirs, UndoOptions{}))
	f.wantTree(before)
}

func TestAnUndoOnAFullDiskNamesTheRemedy(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.mustImport()
	f.faults().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: metaName + ".tmp", Err: syscall.ENOSPC})
	_, err := Undo(f.fs, f.dirs, UndoOptions{})
	f.wantError(err, "repeat the command")
}

func TestATruncationStartsNoCopyThatCannotFit(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.mustImport()
	faults := f.faults()
	d, l, stop := f.open(storage.DirectoryOptions{})
	defer stop()
	faults.SetUsage(1<<30, 1000)
	err := truncate(d, l, 14)
	f.wantError(err, "kafka finish")
	if !vfs.OutOfSpace(err) || l.End() != 18 {
		t.Fatal(err, l.End())
	}
	faults.SetUsage(1<<30, 1<<20)
	f.ok(truncate(d, l, 14))
}

func TestADiskThatWouldRejectWritesBlocksTheCheck(t *testing.T) {
	const total, rejected = 1 << 40, "rejects writes"
	f := newFixture(t)
	f.threeSegments()
	faults := f.faults()
	faults.SetUsage(total, 5<<30)
	f.wantBlocking(f.check(Thorough), rejected)
	f.wantBlocking(f.check(Quick)) // during the outage, a node that serves reads is better than none
	faults.SetUsage(total, 6<<30)
	f.wantBlocking(f.check(Thorough))

	faults.SetUsage(total, 5<<30)
	f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1}, LeaderEpoch: 4})
	f.wantBlocking(f.check(Thorough))

	faults.Heal()
	f.fs = smallVolume{faults, "/data", 1 << 30, 80}
	f.wantBlocking(f.check(Thorough), "free inodes")
	f.wantBlocking(f.check(Quick))
}
