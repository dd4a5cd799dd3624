package kafkadata

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestUndoFindsUsedSchemaIDsWithoutTheMetadata(t *testing.T) {
	f := registryFixture(t, "version/1/orders-value")
	f.mustImport()
	f.write(raftLogName+"/raft.db", "")
	must(Undo(f.fs, f.dirs, UndoOptions{
		Accept:          true,
		ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return ClusterLoss{}, errors.New("corrupt") },
	}))
	if got := must(UndoneRegistryEpoch(f.fs, f.dirs.Data)); got != metadata.RegistryEpochRange {
		t.Errorf("a later import starts at epoch %d, want %d", got, metadata.RegistryEpochRange)
	}
}

func TestUndoKeepsTheRegistryEpochWithoutFreeInodes(t *testing.T) {
	const epoch, files = 3 * metadata.RegistryEpochRange, 1000
	f := newFixture(t)
	f.segment(0, batch(0))
	f.mustImport()
	f.write(raftLogName+"/raft.db", "")
	disk := f.fs.(*vfstest.Mem)
	disk.SetCapacity(1<<30, files)
	_, free, err := disk.Inodes(f.dirs.Data)
	f.ok(err)
	disk.SetCapacity(1<<30, files-int(free))
	must(Undo(f.fs, f.dirs, UndoOptions{ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return ClusterLoss{RegistryEpoch: epoch}, nil }}))
	if got := must(UndoneRegistryEpoch(f.fs, f.dirs.Data)); got != epoch {
		t.Errorf("a later import starts at epoch %d, want %d", got, epoch)
	}
}
