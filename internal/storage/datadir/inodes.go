package datadir

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// maxSpareInodes is how many inodes a node leaves for its checkpoints. On a small disk it leaves a sixteenth.
const maxSpareInodes = 1024

// SpareInodes returns the free inodes of a disk below which it counts as full.
func SpareInodes(total uint64) uint64 { return min(total/16, maxSpareInodes) }

// LacksInodes reports whether the disk counts as full because it is running out of inodes.
func (r *Reserve) LacksInodes() bool {
	if r == nil || r.inodesUnknown.Load() {
		return false
	}
	total, free, err := r.fs.Inodes(r.dir)
	if err != nil || free >= SpareInodes(total) {
		return false
	}
	if free > 0 {
		return true
	}
	// A file system that has no limit may report its files as the total, and none as free.
	probe := filepath.Join(r.dir, reserveName+".tmp")
	_ = r.fs.Remove(probe)
	f, err := r.fs.Create(probe)
	if err != nil {
		return vfs.OutOfSpace(err)
	}
	_, _ = f.Close(), r.fs.Remove(probe)
	_, free, err = r.fs.Inodes(r.dir)
	r.inodesUnknown.Store(err == nil && free == 0)
	return free > 0
}

// Inodes returns the total and the free inodes of the disk; zeros if they are unknown or unlimited.
func (r *Reserve) Inodes() (total, free uint64) {
	if r == nil {
		return 0, 0
	}
	total, free, err := r.fs.Inodes(r.dir)
	if err != nil || free == 0 && !r.LacksInodes() {
		return 0, 0
	}
	return total, free
}
