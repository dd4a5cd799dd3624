package objectstore

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestATopicRestoreLeavesDiskSpaceToProducers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups")})
		c.CreateTopic("t", 1, 1)
		c.Produce("t", 0, "a")
		c.backUp()
		setFree := func(bytes uint64) {
			c.Node(1).Disk().SetUsage(100<<30, bytes)
			time.Sleep(2 * time.Second)
		}
		setFree(8 << 30)
		c.startRestore(&restoreRequest{Topic: "t", NewName: "copy"})
		c.awaitPending("copy", func(p *adminv1.PartitionRestore) bool { return strings.Contains(p.GetError(), "the restore is paused") })
		c.Produce("t", 0, "b")
		setFree(50 << 30)
		c.awaitRestored()

		setFree(8 << 30)
		c.Produce("copy", 0, "c")
		c.wantKeys("copy", 0, "a", "c")
	})
}
