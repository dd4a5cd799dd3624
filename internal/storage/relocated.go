package storage

import (
	"maps"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// An operator may move a log's files to another data directory while the node is stopped. Its recovery point stays behind.
// Without that, recovery would take an unfinished copy for the whole log, and rewrite or delete the files that do not fit.

// Inventory has the recovery points and the subdirectories of a data directory that is not recovered yet.
type Inventory struct {
	fs       vfs.FS
	path     string
	points   map[string]checkpointEntry // without the logs that the node has removed
	unlisted []string                   // the subdirectories without a recovery point
}

// TakeInventory changes nothing. The result is empty after an error, which the recovery of the directory reports.
func TakeInventory(fsys vfs.FS, path string) Inventory {
	points, err := loadCheckpoint(fsys, path)
	if err != nil || points == nil {
		return Inventory{}
	}
	infos, err := fsys.ReadDir(path)
	if err != nil {
		return Inventory{}
	}
	v := Inventory{fs: fsys, path: path, points: points.entries}
	present, removed := map[string]bool{}, map[string]bool{}
	for _, info := range infos {
		switch _, listed := v.points[info.Name]; {
		case listed:
			present[info.Name] = true
		case removedSuffix(info.Name) != "":
			removed[info.Name[:strings.LastIndexByte(info.Name, '.')]] = true
		case info.IsDir:
			v.unlisted = append(v.unlisted, info.Name)
		}
	}
	for name, e := range v.points {
		if !present[name] && (removed[removedPrefix(e.id, deleteDirSuffix)] || removed[removedPrefix(e.id, strayDirSuffix)]) {
			delete(v.points, name)
		}
	}
	return v
}

// left returns the recovery point of a log whose first or last segment has left the directory.
func (v Inventory) left(name string) (checkpointEntry, bool) {
	e, listed := v.points[name]
	if !listed || e.point.offset <= e.start {
		return e, false
	}
	files, _ := v.fs.ReadDir(filepath.Join(v.path, name)) // usually the subdirectory is missing
	var first, last bool
	for _, f := range files {
		if base, isSegment := parseOffsetName(f.Name, logSuffix); isSegment {
			first, last = first || base <= e.start, last || base >= e.point.base
		}
	}
	return e, !first || !last
}

// Relocated has the recovery points of the logs that an operator has moved into a directory.
type Relocated struct{ points map[string]checkpointEntry }

// FindRelocated compares the directories of a node, and returns the result for each path.
func FindRelocated(dirs []Inventory) map[string]Relocated {
	found := map[string]Relocated{}
	for _, to := range dirs {
		points := map[string]checkpointEntry{}
		for _, name := range to.unlisted {
			for _, from := range dirs {
				if e, ok := from.left(name); ok && e.point.offset > points[name].point.offset {
					points[name] = e
				}
			}
		}
		if len(points) > 0 {
			found[to.path] = Relocated{points}
		}
	}
	return found
}

// Expect makes Recover treat relocated logs as their former directories would.
func (d *Directory) Expect(r Relocated) {
	if d.loaded == nil {
		return
	}
	d.relocated = r
	maps.Copy(d.loaded.entries, r.points)
}

// ForgetMissing is Directory.ForgetMissing for all directories, once the metadata names the one that has the log.
func (s *Directories) ForgetMissing(id LogID) {
	for _, d := range s.All() {
		d.ForgetMissing(id)
	}
}

// claim ends the provisional state of a log, because a replica uses it.
func (l *Log) claim() {
	if l.provisional.Swap(false) {
		l.dir.checkpoints.enqueue(l)
	}
}

// startWasInferred reports whether the log's entry only marks it as corrupt, as for an unfinished copy with a gap. Such an
// entry starts at the first segment that had arrived, so it must not cause the deletion of earlier ones.
func (r *recovery) startWasInferred() bool {
	e := r.entry
	untrusted := untrustedEntry(e.id, e.start, e.start)
	untrusted.corrupt = true
	return r.log.dir.set.Several() && e == untrusted && e.start > 0 && len(r.files) > 0 && r.files[0].base <= e.start
}

// partlyMoved reports whether a log without a topic ID or a recovery point may be the first part of a move by hand. A crash
// hardly explains it: on a node with several directories, a new replica gets records only after its recovery point is durable.
func (r *recovery) partlyMoved() bool {
	return r.log.dir.set.Several() && len(r.files)+len(r.snapshots)+len(r.aborts.files) > 0
}
