package storage

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// mountedDisk is a file system in which each directory named disk-0 is a mount point.
type mountedDisk struct{ vfs.FS }

func (m mountedDisk) Rename(from, to string) error {
	if filepath.Base(from) == "disk-0" {
		return syscall.EBUSY
	}
	return m.FS.Rename(from, to)
}

func (m mountedDisk) Remove(name string) error {
	if filepath.Base(name) == "disk-0" {
		return syscall.EBUSY
	}
	return m.FS.Remove(name)
}

func TestANewLogLeavesAForeignDirectoryInPlace(t *testing.T) {
	for topic, path := range map[string]string{"store": "store-0/objects", "disk": "disk-0"} {
		d := newCleanableOn(t, mountedDisk{vfstest.NewMem()}, LogOptions{}, CleanerOptions{}).dir
		if err := d.fs.MkdirAll(filepath.Join(d.path, path)); err != nil {
			t.Fatal(err)
		}
		if _, err := d.Create(LogID{Topic: topic, TopicID: [16]byte{9}}, LogOptions{}); err == nil {
			t.Errorf("a log has replaced %s", path)
		}
		infos, err := d.fs.ReadDir(d.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, info := range infos {
			if strings.HasSuffix(info.Name, strayDirSuffix) {
				t.Errorf("the attempt has left %s", info.Name)
			}
		}
	}
}

func TestForeignFilesKeepTheNameOfTheirDirectory(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "dump", LogOptions{})
	d := memDirectory(t, vfstest.NewMem())
	file := filepath.Join(d.path, l.ID().String(), "database.tar")
	noError(t, d.fs.Mkdir(filepath.Dir(file)))
	noError(t, vfs.ReplaceFile(d.fs, file, []byte("rows")))
	move, err := d.BeginMove(l.ID())
	noError(t, err)
	if _, err := move.Copy(t.Context(), l, func(int) error { return nil }); err == nil {
		t.Error("a move that cannot finish would pause its replica")
	}
	if _, err := d.Create(l.ID(), LogOptions{}); err == nil {
		t.Error("a log has replaced the directory")
	}
	_, err = d.fs.Stat(file)
	noError(t, err)
}

func TestAForeignFileKeepsItsName(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "dump", LogOptions{})
	d := memDirectory(t, vfstest.NewMem())
	file := filepath.Join(d.path, l.ID().String())
	noError(t, vfs.ReplaceFile(d.fs, file, []byte("rows")))
	move, err := d.BeginMove(l.ID())
	noError(t, err)
	if _, err := move.Copy(t.Context(), l, func(int) error { return nil }); err == nil {
		t.Error("a move that cannot finish would pause its replica")
	}
	if _, err := d.Create(l.ID(), LogOptions{}); err == nil {
		t.Error("a log has replaced the file")
	}
}
