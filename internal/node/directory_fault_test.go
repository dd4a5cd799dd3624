package node

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// A failed XFS rejects every call, but the attempt to create its mount point reports only that the name exists.
func TestAFailedFileSystemIsReportedAsAnIOError(t *testing.T) {
	disk := vfstest.NewFaults(vfstest.NewMem())
	disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Err: syscall.EEXIST})
	disk.Inject(vfstest.Rule{Ops: vfstest.OpAny &^ vfstest.OpMkdir, Err: syscall.EIO})
	_, err := claimDirectory(disk, "/mnt/data", &config.Config{})
	if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "replace the disk") {
		t.Errorf("got %v, want the I/O error and its remedy", err)
	}
}
