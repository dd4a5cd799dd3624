package testcluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// Drive is a disk that can be mounted on one of a node's further data directories; see Options.Drives.
type Drive struct {
	n      *Node
	path   string // where it is mounted; empty if it is not
	mem    *vfstest.Mem
	faults *vfstest.Faults
}

// DrivePath returns the path of a node's data directory with an index. Index 0 is the metadata directory, which is
// on the node's own disk.
func DrivePath(index int) string {
	if index == 0 {
		return dataDir
	}
	return fmt.Sprintf("/disk%d", index)
}

func (c *Cluster) logDirs() string {
	var paths []string
	for i := range c.o.Drives + 1 {
		paths = append(paths, DrivePath(i))
	}
	return strings.Join(paths, ",")
}

// NewDrive returns an empty drive that is not mounted.
func (n *Node) NewDrive() *Drive {
	d := &Drive{n: n, mem: vfstest.NewMem()}
	d.mem.SetCapacity(n.c.o.Capacity, 0)
	d.connect()
	n.drives = append(n.drives, d)
	return d
}

// Drive returns the drive that is mounted at a path, or nil.
func (n *Node) Drive(path string) *Drive {
	if i := slices.IndexFunc(n.drives, func(d *Drive) bool { return d.path == path }); i >= 0 {
		return n.drives[i]
	}
	return nil
}

// Snapshot returns a drive that is not mounted, with the durable content of this one.
func (d *Drive) Snapshot() *Drive {
	s := d.n.NewDrive()
	s.mem = d.mem.CrashClone(d.n.c.o.Rand)
	s.connect()
	return s
}

// Node returns the node that the drive belongs to.
func (d *Drive) Node() *Node { return d.n }

// Mount mounts the drive at a path, in place of any other one. The node may be running.
func (d *Drive) Mount(path string) {
	d.Unmount()
	if other := d.n.Drive(path); other != nil {
		other.Unmount()
	}
	if d.path = path; d.n.run != nil {
		d.n.run.mounts.Mount(path, d.faults)
	}
}

// Unmount removes the drive from its path, which then refers to the node's own disk.
func (d *Drive) Unmount() {
	if d.path != "" && d.n.run != nil {
		d.n.run.mounts.Unmount(d.path)
	}
	d.path = ""
}

// Faults injects faults into the drive until the node is killed or started.
func (d *Drive) Faults() *vfstest.Faults { return d.faults }

// Heal takes back all faults of the drive.
func (d *Drive) Heal() {
	d.faults.Heal()
	d.faults.Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: d.n.c.o.Flush})
}

// Files returns the drive's content without faults. The data directory is its root.
func (d *Drive) Files() *vfstest.Mem { return d.mem }

func (d *Drive) connect() {
	if d.faults != nil {
		d.faults.Heal()
	}
	d.faults = vfstest.NewFaults(d.mem)
	d.Heal()
}

// mountDrives returns the file system of a node that starts.
func (n *Node) mountDrives(r *running) vfs.FS {
	if len(n.drives) == 0 {
		return r.faults
	}
	r.mounts = vfstest.NewMounts(r.faults)
	for _, d := range n.drives {
		if d.connect(); d.path != "" {
			r.mounts.Mount(d.path, d.faults)
		}
	}
	return r.mounts
}

func (n *Node) crashDrives(crash func(*vfstest.Mem) *vfstest.Mem) {
	for _, d := range n.drives {
		d.mem = crash(d.mem)
		d.connect()
	}
}
