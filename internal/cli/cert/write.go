package cert

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// create writes a file that must not be there yet.
func create(path string, content []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists; use --replace to overwrite it", path)
	}
	if err != nil {
		return err
	}
	return finish(f, content, path)
}

// replace writes a file that is readable by its owner alone, or by those who could read the one before: a node may run as that user, or in that group.
// Its reader finds all of what was there before, or all of what is new.
func replace(path string, content []byte) error {
	before, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return create(path, content, 0o600)
	}
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	if err := keepOwner(f, before); err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return finish(f, content, path)
}

// finish writes and closes a file, and gives it its name. What cannot be written whole is removed.
func finish(f *os.File, content []byte, path string) error {
	_, err := f.Write(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil && f.Name() != path {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
