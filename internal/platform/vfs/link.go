package vfs

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Link implements FS. It fails where Stat does not count links, because Unshare could not protect the file.
func (o OS) Link(oldname, newname string) error {
	if err := os.Link(oldname, newname); err != nil {
		return err
	}
	if info, err := o.Stat(newname); err != nil || !info.Shared {
		var unsupported error = &fs.PathError{Op: "link", Path: newname, Err: ErrNotSupported}
		return cmp.Or(os.Remove(newname), err, unsupported)
	}
	return nil
}

// Link implements FS.
func (w *Watch) Link(oldname, newname string) error {
	return w.do(callCreate, newname, func(string) error { return w.fs.Link(oldname, newname) })
}

// copyStep is how much Copy writes between syncs, so that no sync is long enough to look like a stalled disk.
const copyStep = 32 << 20

// Copy creates a file with the first size bytes and the modification time of another, and syncs its content.
func Copy(f FS, from, to string, size int64) error {
	info, err := f.Stat(from)
	if err != nil {
		return err
	}
	src, err := f.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := f.Create(to)
	if err != nil {
		return err
	}
	r, w := io.NewSectionReader(src, 0, size), io.NewOffsetWriter(dst, 0)
	for left := size; left > 0 && err == nil; left -= copyStep {
		if _, err = io.CopyN(w, r, min(left, copyStep)); err == nil {
			err = dst.Datasync()
		}
	}
	if err = cmp.Or(err, dst.Close()); err != nil {
		return errors.Join(err, f.Remove(to))
	}
	_ = f.SetModTime(to, info.ModTime) // some file systems reject it
	return nil
}

// CopySuffix is appended to the name of a copy that Unshare has not completed.
const CopySuffix = ".copy.tmp"

// Unshare durably replaces a hard-linked file with a copy, so that writes do not reach its other names. Open handles
// still refer to the shared file. It does nothing if the file is missing or not shared.
func Unshare(f FS, name string) error {
	info, err := f.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !info.Shared {
		return err
	}
	if err := Copy(f, name, name+CopySuffix, info.Size); err != nil {
		return err
	}
	if err := f.Rename(name+CopySuffix, name); err != nil {
		return err
	}
	return f.SyncDir(filepath.Dir(name))
}
