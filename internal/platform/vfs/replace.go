package vfs

import "path/filepath"

// ReplaceFile makes p the content of the file name. A reader finds the old content or the new, also after a crash, and the new for sure
// once the directory has been synced. Until then the new content is in a file whose name ends in .tmp.
func ReplaceFile(f FS, name string, p []byte) error {
	tmp := name + ".tmp"
	file, err := f.Create(tmp)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(p, 0); err == nil {
		err = file.Datasync()
	}
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = f.Rename(tmp, name)
	}
	if err != nil {
		_ = f.Remove(tmp)
	}
	return err
}

// ReplaceFileDurable is ReplaceFile with the sync of the directory.
func ReplaceFileDurable(f FS, name string, p []byte) error {
	if err := ReplaceFile(f, name, p); err != nil {
		return err
	}
	return f.SyncDir(filepath.Dir(name))
}
