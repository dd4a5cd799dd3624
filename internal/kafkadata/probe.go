package kafkadata

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/inode"
)

// The probes find what would stop an undo or an export halfway, when neither broker can start. They change nothing.

var errMountPoint = errors.New("it is a mount point")

// ProbeRemedy returns the remedy for the error of a probe.
func ProbeRemedy(err error) string {
	switch {
	case errors.Is(err, errMountPoint):
		return "replace it with a plain directory that has the same content"
	case errors.Is(err, fs.ErrPermission):
		return "run the command as root, or give the files to this user with 'chown -R'"
	}
	return "check its disk, and mount it writable"
}

// ProbeDir fails if this process cannot create or remove the entries of a directory.
func ProbeDir(fsys vfs.FS, dir string) error {
	prober, ok := fsys.(vfs.DirProber)
	if !ok {
		return nil
	}
	return prober.ProbeDir(dir)
}

// ProbeLog fails if this process cannot add files to a log, or write to its segments.
func ProbeLog(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	err = cmp.Or(err, ProbeDir(fsys, dir))
	for _, e := range entries {
		if filepath.Ext(e.Name) == logSuffix {
			err = cmp.Or(err, checkWritable(fsys, filepath.Join(dir, e.Name)))
		}
	}
	return ignoreMissing(err)
}

// ProbeReplace fails if this process cannot replace files of a writable directory. An interrupted command of another user
// may have left their temporary files.
func ProbeReplace(fsys vfs.FS, dir string, names ...string) (err error) {
	for _, name := range names {
		path := filepath.Join(dir, name)
		err = cmp.Or(err, checkWritable(fsys, path+".tmp"), probeSticky(fsys, path))
	}
	return err
}

func probeSticky(fsys vfs.FS, path string) error {
	if _, ok := fsys.(vfs.OS); !ok {
		return nil
	}
	return ignoreMissing(inode.CheckSticky(path, os.Geteuid()))
}

// ProbeRemoval fails if this process cannot remove the given entries of a directory, with their content.
func ProbeRemoval(fsys vfs.FS, dir string, entries []vfs.FileInfo) error {
	if len(entries) == 0 {
		return nil
	}
	err := cmp.Or(ProbeDir(fsys, dir), probeMountPoints(fsys, dir, entries))
	for _, e := range entries {
		path := filepath.Join(dir, e.Name)
		err = cmp.Or(err, probeSticky(fsys, path))
		if err == nil && e.IsDir && !e.Symlink {
			content, listErr := fsys.ReadDir(path)
			err = cmp.Or(listErr, ProbeRemoval(fsys, path, content))
		}
	}
	return err
}

func probeMountPoints(fsys vfs.FS, dir string, entries []vfs.FileInfo) error {
	lister, ok := fsys.(vfs.RedirectLister)
	if !ok {
		return nil
	}
	redirects, err := lister.Redirects(dir)
	for _, r := range redirects {
		if r.Target == "" && slices.ContainsFunc(entries, func(e vfs.FileInfo) bool { return e.Name == r.Name }) {
			return &fs.PathError{Op: "remove", Path: filepath.Join(dir, r.Name), Err: errMountPoint}
		}
	}
	return err
}

// probeUndo fails if an undo could not discard Chronik's files, or move Kafka's back.
func (j *journal) probeUndo() (err error) {
	for _, dir := range j.dirs().All() {
		err = cmp.Or(err, ignoreMissing(ProbeDir(j.fs, dir)), ignoreMissing(probeDirs(j.fs, originals(dir))), ProbeReplace(j.fs, dir, metaName))
	}
	if j.allMoved() {
		for _, dir := range slices.Concat(j.dirs().Chronik(), j.addedPaths()) {
			entries, listErr := brokerEntries(j.fs, dir)
			err = cmp.Or(err, listErr, ProbeRemoval(j.fs, dir, entries))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot undo the import: %w; %s", err, ProbeRemedy(err))
	}
	return nil
}
