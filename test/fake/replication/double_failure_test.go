package replication

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// One replica's log fails, and the other node returns with a snapshot from before it had the partition. No
// replica is known to be complete, so the partition must wait until the operator elects one.
func TestLosingBothReplicasNeedsAnUncleanElection(t *testing.T) {
	testcluster.SkipShort(t)
	inShop(t, 1, map[string]*string{"min.insync.replicas": new("1")}, func(s *shop) {
		first, second := s.Nodes[0], s.Nodes[1]
		s.place(1, 3)
		second.Kill()
		second.LoseLog(orders, 0) // its deletion may be pending
		snapshot := second.Snapshot()
		s.StartNodes(second)
		s.place(1, 2)
		s.write(10)

		first.Kill()
		first.LoseLog(orders, 0)
		first.Start()
		first.Disk().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpMkdir, Path: "orders-0*", Err: syscall.ENOSPC})
		time.Sleep(5 * time.Second)
		s.await("node 2 is alone in the ISR", func(p kadm.PartitionDetail) bool { return slices.Equal(p.ISR, []int32{2}) })
		second.Kill()
		second.Restore(snapshot)
		s.StartNodes(second)
		time.Sleep(5 * time.Second)
		first.HealDisk()

		time.Sleep(time.Minute)
		p := first.Node().Image().TopicByName(orders).Partitions[0]
		if p.Leader != 2 || !p.Recovering || !slices.Equal(p.ISR, []int32{2}) {
			s.T.Fatalf("the partition does not wait for node 2's log: %+v", *p)
		}

		second.Kill()
		s.await("no leader", func(p kadm.PartitionDetail) bool { return p.Leader < 0 })
		if err := s.elect(0); err != nil {
			s.T.Fatal(err)
		}
		s.StartNodes(second)
		s.await("both replicas are in the ISR", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
		s.write(1)
	})
}
