package replication

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// readFrom reads what has been written to the partitions that a node leads by its own metadata.
func (s *shop) readFrom(n *testcluster.Node) {
	s.T.Helper()
	starts, wanted := map[int32]kgo.Offset{}, 0
	for _, p := range n.Node().Image().TopicByName(orders).Partitions {
		if p.Leader == n.ID {
			starts[p.Index] = kgo.NewOffset().AtStart()
			wanted += s.written[p.Index]
		}
	}
	if wanted == 0 {
		s.T.Fatalf("node %d leads no partition with records", n.ID)
	}
	reader := s.Client("client", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{orders: starts}))
	defer reader.Close()
	for read := 0; read < wanted; {
		fetches := reader.PollFetches(s.Ctx)
		if err := fetches.Err(); err != nil {
			s.T.Fatalf("of %d records read %d: %v", wanted, read, err)
		}
		read += fetches.NumRecords()
	}
}

// needInSync lets one replica in sync be enough for the topic and for committed offsets, or as many as usual again.
func (s *shop) needInSync(op kadm.IncrementalOp) {
	s.T.Helper()
	one := "1"
	answers, err := s.Admin.AlterTopicConfigs(s.Ctx, []kadm.AlterConfig{{Op: op, Name: "min.insync.replicas", Value: &one}}, orders, metadata.OffsetsTopic)
	if err != nil || answers[0].Err != nil || answers[1].Err != nil {
		s.T.Fatal(err, answers)
	}
}

// The disks of two nodes of three are lost for good. The third one is recovered, and has all that was acknowledged; the others copy it. When the lost disks are
// found, their nodes end, although they are a majority by what they know.
func TestALostMajority(t *testing.T) {
	inShop(t, 3, nil, func(s *shop) {
		inSync := func(n int) {
			s.T.Helper()
			s.await(fmt.Sprintf("%d replicas are in sync", n), func(p kadm.PartitionDetail) bool { return len(p.ISR) == n && p.Leader >= 0 })
		}
		s.write(20)
		s.commit(7)
		inSync(3)
		left, lost := s.Nodes[0], s.Nodes[1:]
		var swaps []func()
		for _, n := range lost {
			n.Kill()
			swaps = append(swaps, n.LoseDisk())
		}
		time.Sleep(5 * time.Second)
		s.readFrom(left) // it serves reads while it runs
		if err := left.Stop(); err != nil {
			t.Error(err)
		}
		left.Start()
		time.Sleep(10 * time.Second)
		if left.Ready() {
			t.Error("a node serves that was started without a majority")
		}
		left.Kill()

		left.RecoverCluster()
		s.StartNodes(left)
		inSync(1)
		s.needInSync(kadm.SetConfig) // else the last records wait for another node that confirms them
		s.checkAll()
		s.write(5)
		if at := s.committed(); at != 7 {
			t.Errorf("the group is at %d, and had committed 7", at)
		}
		s.StartNodes(lost...)
		inSync(3)
		s.needInSync(kadm.DeleteConfig)
		s.write(20)
		s.commit(8)
		s.checkAll()

		for i, n := range lost {
			n.Kill()
			swaps[i]()
		}
		for _, n := range lost {
			n.Start()
		}
		for i, n := range lost {
			select {
			case <-n.Ended():
				if err := n.Err(); err == nil || !strings.Contains(err.Error(), "was recovered without this node") {
					t.Errorf("node %d ends with %v", n.ID, err)
				}
			case <-time.After(10 * time.Second):
				t.Errorf("node %d runs on a disk that was given up", n.ID)
			}
			n.Kill()
			swaps[i]()
		}
		s.StartNodes(lost...)
		inSync(3)
		s.write(20)
		s.checkAll()
	})
}
