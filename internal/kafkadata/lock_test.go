package kafkadata

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestTheLockOfAFailedDiskNamesTheRemedy(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	if err := errors.Join(fsys.Mkdir("/a"), fsys.Mkdir("/b")); err != nil {
		t.Fatal(err)
	}
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpLock, Path: "b/" + lockName, Err: syscall.EIO})
	_, err := LockOnline(fsys, Dirs{Data: "/a", Others: []string{"/b"}}, OfflineRemedy)
	if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "/b is offline") || !strings.HasSuffix(err.Error(), OfflineRemedy) {
		t.Errorf("got %v", err)
	}
}
