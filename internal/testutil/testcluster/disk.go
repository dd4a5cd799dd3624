package testcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// This file changes and copies the disks of nodes.

// noteBoot writes the file by which Linux tells one boot of the machine from another.
func (n *Node) noteBoot() error {
	const dir, name = "/proc/sys/kernel/random", "/boot_id"
	if err := n.disk.MkdirAll(dir); err != nil {
		return err
	}
	f, err := n.disk.Create(dir + name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(fmt.Appendf(nil, "%s-%06d\n", n.Name, n.boots), 0)
	return err
}

// Snapshot returns a copy of the data directory, as a snapshot of the disk has it. The Raft store is not in it.
func (n *Node) Snapshot() *vfstest.Mem { return n.disk.CrashClone(n.c.o.Rand) }

// metadataLog is where a node keeps the snapshots of its Raft store.
const metadataLog = "/data/__raft_metadata-0"

// Restore puts a snapshot in the place of the data directory of a node that does not run. The metadata log stays as it is.
// Like an operator who accepts the older copy, it deletes the extents of the node's other directories: in the
// snapshot, or else on their drives.
func (n *Node) Restore(snapshot *vfstest.Mem) {
	files, err := snapshot.ReadDir(dataDir)
	for _, d := range n.drives {
		own, failed := d.mem.ReadDir("/")
		err = errors.Join(err, failed)
		for _, f := range own {
			known := slices.ContainsFunc(files, func(other vfs.FileInfo) bool { return other.Name == f.Name })
			if strings.HasPrefix(f.Name, datadir.MembersName+".") && !known {
				err = errors.Join(err, d.mem.Remove("/"+f.Name), d.mem.SyncDir("/"))
			}
		}
	}
	for _, f := range files {
		if strings.HasPrefix(f.Name, datadir.MembersName+".") {
			err = errors.Join(err, snapshot.Remove(dataDir+"/"+f.Name), snapshot.SyncDir(dataDir))
		}
	}
	if err == nil {
		err = snapshot.RemoveAll(metadataLog)
	}
	if err == nil {
		err = copyDir(snapshot, n.disk, metadataLog)
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.disk = snapshot
}

// LoseLog removes the log of a partition from the disk of a node that does not run.
func (n *Node) LoseLog(topic string, partition int32) {
	err := n.disk.RemoveAll(fmt.Sprintf("/data/%s-%d", topic, partition))
	if err == nil {
		err = n.disk.SyncDir("/data")
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
}

// DropCache makes a node that does not run find what its disk has, where a flush has failed. Until then the page cache may have more.
func (n *Node) DropCache() {
	if err := dropCache(n.disk, dataDir); err != nil {
		n.c.t.Fatal(err)
	}
}

func dropCache(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		name := dir + "/" + e.Name
		if e.IsDir {
			err = errors.Join(err, dropCache(fsys, name))
			continue
		}
		f, failed := fsys.Open(name)
		if failed == nil {
			failed = errors.Join(vfs.DropCache(f, 0, e.Size), f.Close())
		}
		err = errors.Join(err, failed)
	}
	return err
}

// copyDir copies a directory from one file system to another, durably.
func copyDir(to, from vfs.FS, dir string) error {
	if err := vfs.MkdirAllDurable(to, dir); err != nil {
		return err
	}
	entries, err := from.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := dir + "/" + e.Name
		if e.IsDir {
			err = copyDir(to, from, name)
		} else {
			var content []byte
			if content, err = vfs.ReadFile(from, name); err == nil {
				err = vfs.ReplaceFileDurable(to, name, content)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Load gives a node that has not run yet a copy of a data directory on the machine's disk, as chronik-server has left it.
func (n *Node) Load(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		name := filepath.Join(dataDir, rel)
		switch {
		case d.IsDir():
			return vfs.MkdirAllDurable(n.disk, name)
		case d.Name() == "raft.db":
			return n.raft.Load(path)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return vfs.ReplaceFileDurable(n.disk, name, content)
	})
}

// LoseDisk puts an empty disk in the place of that of a node that does not run. The node is started so that it takes its old place. Each call of swap, while
// the node does not run, exchanges the two disks.
func (n *Node) LoseDisk() (swap func()) {
	disk, raft, lost := n.disk, n.raft, n.lost
	n.disk, n.raft, n.lost = vfstest.NewMem(), raftstore.NewMemory(), true
	n.disk.SetCapacity(n.c.o.Capacity, 0)
	n.HealRaft()
	return func() {
		n.disk, disk = disk, n.disk
		n.raft, raft = raft, n.raft
		n.lost, lost = lost, n.lost
	}
}

// RecoverCluster does to a node that does not run what 'chronik-server recover-cluster' does.
func (n *Node) RecoverCluster() {
	s, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: n.disk, DataDir: dataDir, Path: metadataLog, OpenStores: n.raft.Open})
	if err == nil {
		err = errors.Join(s.Recover(), s.Close())
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
}
