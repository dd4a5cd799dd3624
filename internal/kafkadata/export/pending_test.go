package export

import (
	"errors"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestARepeatedExportReportsAnUnreadableMetadataLog(t *testing.T) {
	disk := vfstest.NewFaults(vfstest.NewMem())
	err := errors.Join(
		disk.MkdirAll("/data/__cluster_metadata-0"),
		vfs.ReplaceFile(disk, "/data/"+metaName, []byte("version=1\nnode.id=1\n")),
		vfs.ReplaceFile(disk, "/data/"+manifestName, nil),
	)
	if err != nil {
		t.Fatal(err)
	}
	disk.Inject(vfstest.Rule{Ops: vfstest.OpReadDir, Path: "__cluster_metadata-0", Err: syscall.EIO})
	_, err = Open(disk, kafkadata.Dirs{Data: "/data"}, nil)
	if !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
}
