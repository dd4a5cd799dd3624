package logdirs

import (
	"reflect"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestReplaceTheOnlyDiskBesideTheMetadata(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Properties: map[string]string{"metadata.log.dir": disk0, "log.dirs": disk1}}, 2)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		n.NewDrive().Mount(disk1)
		n.Start()
		c.awaitExit(n, "all data directories have failed")
		n.Properties = map[string]string{"replace.disk": "true"}
		c.StartNodes(n)
		c.Await("the disk is replaced", func() bool { _, err := c.replaceDisk(n, disk1); return err == nil })
		c.awaitHealthy()
		c.verify()
	})
}

func TestADirectoryWithACorruptIdentityReturns(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		files, foreign := n.Drive(disk1).Files(), n.NewDrive()
		want, err := datadir.LoadMeta(files, "/")
		c.Must(err)
		foreign.Mount(disk2)
		for _, fsys := range []vfs.FS{files, foreign.Files()} {
			c.Must(vfs.ReplaceFileDurable(fsys, datadir.MetaPath("/"), []byte("garbage")))
		}
		c.StartAll()
		c.Reconnect()
		c.awaitOffline(n, disk1, false)
		c.awaitOffline(n, disk2, true)
		c.verify()
		if got, err := datadir.LoadMeta(n.Drive(disk1).Files(), "/"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the identity is %+v (%v), want %+v", got, err, want)
		}
	})
}
