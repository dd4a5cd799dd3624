package export

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

// obstacles is a disk with a path of each kind.
type obstacles struct {
	vfs.FS
	denied, mounted, full string
}

func (o obstacles) ProbeDir(name string) error {
	if name == o.denied {
		return fs.ErrPermission
	}
	return nil
}

func (o obstacles) OpenReadWrite(name string) (vfs.File, error) {
	if name == o.denied {
		return nil, fs.ErrPermission
	}
	return o.FS.OpenReadWrite(name)
}

func (o obstacles) Redirects(dir string) ([]vfs.Redirect, error) {
	if dir == path.Dir(o.mounted) {
		return []vfs.Redirect{{Name: path.Base(o.mounted)}}, nil
	}
	return nil, nil
}

func (o obstacles) Stat(name string) (vfs.FileInfo, error) {
	info, err := o.FS.Stat(name)
	if name == o.full {
		info.ID.Device++
	}
	return info, err
}

func (o obstacles) Usage(name string) (total, free uint64, _ error) {
	if name == o.full {
		return 1 << 30, 0, nil
	}
	return 1 << 30, 1 << 30, nil
}

func diskWith(t *testing.T, files ...string) *vfstest.Mem {
	disk := vfstest.NewMem()
	for _, name := range files {
		err := errors.Join(disk.MkdirAll(path.Dir(name)), vfs.ReplaceFile(disk, name, []byte("version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n")))
		if err != nil {
			t.Fatal(err)
		}
	}
	return disk
}

func TestTheCheckFindsWhatWouldStopTheConversion(t *testing.T) {
	const passes = "<nil>"
	for _, c := range []struct {
		disk           obstacles
		metadata, want string
	}{
		{obstacles{denied: "/data"}, "/data", "chown"},
		{obstacles{denied: "/data/orders-0"}, "/data", "chown"},
		{obstacles{denied: "/data/orders-0/0.log"}, "/data", "chown"},
		{obstacles{denied: "/data/kafka.original/orders-0"}, "/data", "chown"},
		{obstacles{denied: "/data/replication-offset-checkpoint.tmp"}, "/data", "chown"},
		{obstacles{denied: "/meta/meta.properties.tmp"}, "/meta", "chown"},
		{obstacles{mounted: "/data/__raft_metadata-0"}, "/data", "mount point"},
		{obstacles{mounted: "/data/orders-0"}, "/data", passes},
		{obstacles{denied: "/meta"}, "/meta", "chown"},
		{obstacles{denied: "/meta/foreign"}, "/meta", passes},
		{obstacles{denied: "/meta"}, "/meta/new/dir", "cannot be created"},
		{obstacles{full: "/meta"}, "/meta/new", "enlarge its volume"},
		{obstacles{}, "/data/meta", "inside the log directory"},
		{obstacles{}, "/data2", passes},
	} {
		disk := diskWith(t, "/data/"+metaName, "/data/orders-0/0.log", "/data/kafka.original/orders-0/0.log", "/data/__raft_metadata-0/raft.db", "/meta/foreign/file")
		disk.SetCapacity(8<<10, 0) // so that the probe of a full disk fails
		c.disk.FS = disk
		n := &Node{
			fs: c.disk, dirs: kafkadata.Dirs{Data: "/data", Metadata: c.metadata},
			Metadata: &Metadata{}, Logs: []storage.ClosedLog{{ID: storage.LogID{Topic: "orders"}}},
		}
		image := kraft.NewImage()
		image.Brokers[n.ID] = kraft.RegisterBroker{}
		findings, err := n.Check(&Snapshot{Image: image})
		if err != nil || !strings.Contains(fmt.Sprint(Blocked(findings)), c.want) {
			t.Errorf("%+v: findings %v, error %v", c, findings, err)
		}
	}
}

func TestARepeatedExportExplainsAnotherMetadataDirectory(t *testing.T) {
	for first, want := range map[string]string{"/data": "set metadata.log.dir=/data ", "/meta": "metadata log is not in /other"} {
		disk := diskWith(t, "/data/"+metaName, "/data/"+manifestName, first+"/__cluster_metadata-0/0.checkpoint")
		_, err := Open(disk, kafkadata.Dirs{Data: "/data", Metadata: "/other"}, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
