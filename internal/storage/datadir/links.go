package datadir

import (
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// LogNames returns the subdirectories that are named like logs. It ignores errors, which the recovery of the directory reports.
func LogNames(fsys vfs.FS, dir string) (names []string) {
	infos, _ := fsys.ReadDir(dir)
	for _, info := range infos {
		if _, _, isLog := ParseLogName(info.Name); isLog && info.IsDir {
			names = append(names, info.Name)
		}
	}
	return names
}

// CheckSeparate returns an error if the log with a name is in two data directories only through symbolic links or a bind mount.
// The node would set one of the two aside as an obsolete copy, and later delete the files of both. Hard links survive that.
func CheckSeparate(fsys vfs.FS, name, dir, other string) error {
	a, b := filepath.Join(dir, name), filepath.Join(other, name)
	files, _ := fsys.ReadDir(a) // the recovery of the log reports an error
	for _, f := range append(files, vfs.FileInfo{Name: "."}) {
		x, _ := fsys.Stat(filepath.Join(a, f.Name))
		y, _ := fsys.Stat(filepath.Join(b, f.Name))
		if x.ID == y.ID && x.ID != (vfs.FileID{}) && (x.IsDir || x.Symlink || y.Symlink) {
			return fmt.Errorf("%w: %s and %s share their files through a link or a bind mount; stop the node, remove only the links "+
				"or the mount, and keep all of the log's files in one of these directories", ErrIdentity, a, b)
		}
	}
	return nil
}

// logHomes has the data directories of each log, by its name.
type logHomes map[string][]string

// add records the logs of a data directory, and applies CheckSeparate to those that another one has too.
func (h logHomes) add(fsys vfs.FS, dir string, names []string) error {
	for _, name := range names {
		for _, other := range h[name] {
			if err := CheckSeparate(fsys, name, other, dir); err != nil {
				return err
			}
		}
		h[name] = append(h[name], dir)
	}
	return nil
}
