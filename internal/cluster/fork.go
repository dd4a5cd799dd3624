package cluster

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A fork turns copies of a cluster's data directories into a separate cluster, whose calls the original
// rejects.
//
// Only meta.properties changes while the nodes are stopped, so each directory is forked independently and
// atomically. The metadata logs are untouched, including their uncommitted tails. The fork's first controller
// finds the former id in its image, and commits the new id like any other change.

// NewClusterID returns a random cluster id in Kafka's format. As in Kafka, it never starts with "-", which
// would look like a command-line flag.
func NewClusterID() string {
	for {
		raw := randomID()
		if id := base64.RawURLEncoding.EncodeToString(raw[:]); id[0] != '-' {
			return id
		}
	}
}

// CheckClusterID returns an error unless id has the form of a cluster id.
func CheckClusterID(id string) error {
	if raw, err := base64.RawURLEncoding.Strict().DecodeString(id); err != nil || len(raw) != 16 || len(id) != 22 {
		return fmt.Errorf("%q is not a cluster id: it must be a UUID in 22 characters of URL-safe base64", id)
	}
	return nil
}

// CheckFork returns an error if a data directory cannot be forked to clusterID. A directory that was already
// forked to that id passes, so that a fork can be repeated.
func CheckFork(meta *datadir.Meta, clusterID string) error {
	switch {
	case meta.ClusterID == "":
		return errors.New("it does not belong to a cluster yet")
	case meta.ClusterID == clusterID && len(meta.ForkedFrom) == 0, slices.Contains(meta.ForkedFrom, clusterID):
		return fmt.Errorf("%s is the id of the original cluster; choose a new one", clusterID)
	}
	return CheckClusterID(clusterID)
}

// Fork gives the data directory of a stopped node a new cluster id. logPath is the metadata log in it. The caller
// holds the lock of the directory.
func Fork(fsys vfs.FS, dataDir, logPath, clusterID string) error {
	meta, err := datadir.LoadMeta(fsys, dataDir)
	if err != nil {
		return err
	}
	if err := CheckFork(meta, clusterID); err != nil {
		return err
	}
	if meta.ClusterID != clusterID {
		meta.ClusterID, meta.ForkedFrom = clusterID, append(meta.ForkedFrom, meta.ClusterID)
		if err := datadir.SaveMeta(fsys, dataDir, meta); err != nil {
			return err
		}
	}
	err = fsys.Remove(filepath.Join(logPath, duplicateName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, fsys.SyncDir(logPath))
}
