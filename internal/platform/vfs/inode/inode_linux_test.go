package inode

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestAStickyDirectoryDeniesOnlyOtherUsers(t *testing.T) {
	dir, owner := t.TempDir(), os.Geteuid()
	name := filepath.Join(dir, "file")
	for _, c := range []struct {
		mode fs.FileMode
		uid  int
		want error
	}{
		{0, owner + 1, nil},
		{fs.ModeSticky, 0, nil},
		{fs.ModeSticky, owner, nil},
		{fs.ModeSticky, owner + 1, fs.ErrPermission},
	} {
		err := errors.Join(os.WriteFile(name, nil, 0o600), os.Chmod(dir, c.mode|0o700))
		if err != nil {
			t.Fatal(err)
		}
		err = CheckSticky(name, c.uid)
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
