package logdirs

import (
	"testing"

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
