package kafkadata

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// An undo discards the schema registry's log, but restore points, mirrors and other systems keep records with its IDs. The
// undo therefore leaves a file that makes later imports skip those IDs. The file is empty, so that it fits on a full disk, and
// its name ends with ClusterLoss.RegistryEpoch. It does not match brokerFile, so it stays in place.
const registryEpochPrefix = "schemas-undone."

// keepRegistryEpoch creates that file before the undo removes anything. If not even an empty file fits, it first discards
// Chronik's metadata log.
func (j *journal) keepRegistryEpoch(epoch int32) error {
	err := recordRegistryEpoch(j.fs, j.dir, epoch)
	if !vfs.OutOfSpace(err) {
		return err
	}
	if err := j.enter(datadir.Discarding); err != nil {
		return err
	}
	if err := removeAll(j.fs, j.dir, raftLogName); err != nil {
		return err
	}
	return recordRegistryEpoch(j.fs, j.dir, epoch)
}

// loggedRegistryEpoch replaces ClusterLoss.RegistryEpoch if the metadata is unreadable. It uses the node's replica of the registry's
// topic, so it misses the ranges that only the metadata has reserved.
func (j *journal) loggedRegistryEpoch() (epoch int32) {
	extents, _ := j.readExtents() // compareLogs reports the error
	for _, e := range extents {
		if n := len(e.Epochs); n > 0 && e.ID.Topic == metadata.SchemaRegistryTopic {
			epoch = metadata.NextRegistryEpoch(e.Epochs[n-1].Epoch)
		}
	}
	return epoch
}

func recordRegistryEpoch(fsys vfs.FS, dir string, epoch int32) error {
	if epoch == 0 {
		return nil
	}
	err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, fmt.Sprint(registryEpochPrefix, epoch)), nil)
	if err != nil {
		return fmt.Errorf("record the schema IDs that a later import must skip: %w", err)
	}
	return nil
}

// UndoneRegistryEpoch returns the highest ClusterLoss.RegistryEpoch of the undos in a node's metadata directory.
func UndoneRegistryEpoch(fsys vfs.FS, dataDir string) (highest int32, err error) {
	entries, err := fsys.ReadDir(dataDir)
	for _, e := range entries {
		digits, found := strings.CutPrefix(e.Name, registryEpochPrefix)
		if epoch, err := strconv.ParseInt(digits, 10, 32); found && err == nil {
			highest = max(highest, int32(epoch))
		}
	}
	return highest, err
}
