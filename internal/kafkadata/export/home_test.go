package export

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestHomeDoesNotSkipAnUnreadableManifest(t *testing.T) {
	disk := vfstest.NewFaults(vfstest.NewMem())
	err := errors.Join(
		disk.MkdirAll("/first"),
		disk.MkdirAll("/second"),
		vfs.ReplaceFile(disk, "/first/"+metaName, []byte("version=1\nnode.id=1\n")),
		vfs.ReplaceFile(disk, "/second/"+manifestName, nil),
	)
	if err != nil {
		t.Fatal(err)
	}
	dirs := kafkadata.Dirs{Data: "/first", Others: []string{"/second"}}
	home, err := Home(disk, dirs)
	if err != nil || home != "/second" {
		t.Fatalf("got %q and %v, want /second", home, err)
	}
	disk.Inject(vfstest.Rule{Ops: vfstest.OpStat, Path: manifestName, Err: syscall.EIO})
	home, err = Home(disk, dirs)
	if !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %q and %v, want an I/O error", home, err)
	}
}

func TestSeveralLogDirectoriesAreReported(t *testing.T) {
	n := &Node{dirs: kafkadata.Dirs{Data: "/first", Metadata: "/first"}}
	c := &config.Config{}
	c.MetadataDir, c.LogDirs = "/first", []string{"/first"}
	if findings := n.CheckPaths(c); len(findings) > 0 {
		t.Errorf("one directory: %v", findings)
	}
	c.LogDirs = append(c.LogDirs, "/second")
	if findings := fmt.Sprint(n.CheckPaths(c)); !strings.Contains(findings, "lists all of /first, /second") {
		t.Errorf("two directories: %s", findings)
	}
}
