package replication

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// inLayout runs f on a cluster of the given layout, with a topic of four partitions. roles holds process.roles
// by node id.
func inLayout(t *testing.T, o testcluster.Options, roles map[int32]string, f func(s *shop)) {
	testcluster.RunLong(t, func(t *testing.T) {
		o.Rand, o.Timeout = rand.New(rand.NewPCG(1, 2)), 2*time.Minute
		s := newShop(t, o, 4)
		for id, value := range roles {
			s.Node(id).Properties = map[string]string{"process.roles": value}
		}
		s.open(s.Nodes, nil)
		f(s)
	})
}

func (s *shop) awaitVoters(want ...int32) {
	s.T.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	for {
		var got []int32
		resp, err := req.RequestWith(s.Ctx, s.Kafka)
		if err == nil && len(resp.Topics) == 1 {
			for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
				got = append(got, v.ReplicaID)
			}
		}
		if slices.Equal(got, want) {
			return
		}
		if s.Ctx.Err() != nil {
			s.T.Fatalf("the voters are not %v: %v", want, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// failing returns the names of the checks of a node's probe that fail.
func (s *shop) failing(n *testcluster.Node, probe string) string {
	s.T.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: s.Net.Host("client").DialContext, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + n.Name + ":9644/" + probe + "?format=json")
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()
	var report adminhttp.Report
	if err := json.NewDecoder(resp.Body).Decode(&report); err != nil {
		s.T.Fatal(err)
	}
	var names []string
	for _, c := range report.Checks {
		if !c.OK {
			names = append(names, c.Name)
		}
	}
	if (resp.StatusCode == http.StatusOK) != (len(names) == 0) {
		s.T.Errorf("/%s has status %d with the failed checks %v", probe, resp.StatusCode, names)
	}
	return strings.Join(names, " ")
}

func (s *shop) expectProbe(n *testcluster.Node, probe, failing string) {
	s.T.Helper()
	if got := s.failing(n, probe); got != failing {
		s.T.Errorf("/%s of node %d fails the checks %q, want %q", probe, n.ID, got, failing)
	}
}

// Node 5 replaces node 3 in rack c. It must get the vote, and not node 4 in rack a, so that rack a can be lost.
func TestTheVoteOfARemovedNodeStaysInItsRack(t *testing.T) {
	inLayout(t, testcluster.Options{Nodes: 5, InitialVoters: 3, Racks: []string{"a", "b", "c", "a", "c"}}, nil, func(s *shop) {
		time.Sleep(6 * time.Second) // both new nodes could get a vote
		s.move([]int32{1, 2, 5}, []int32{2, 5, 4}, []int32{5, 1, 2}, []int32{4, 2, 5})
		s.await("node 3 is empty", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 && !slices.Contains(p.Replicas, 3) })
		if err := s.Node(3).Stop(); err != nil {
			s.T.Fatal(err)
		}
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = 3
		if resp, err := req.RequestWith(s.Ctx, s.Kafka); err != nil || resp.ErrorCode != 0 {
			s.T.Fatal(resp, err)
		}
		s.awaitVoters(1, 2, 5)
		s.write(5)
		s.Node(1).Kill()
		s.Node(4).Kill()
		s.write(5)
		s.checkAll()
	})
}

func TestDedicatedControllers(t *testing.T) {
	roles := map[int32]string{1: "controller", 2: "controller", 3: "controller", 4: "broker", 5: "broker"}
	inLayout(t, testcluster.Options{Nodes: 5, InitialVoters: 3, SharedPeers: true}, roles, func(s *shop) {
		adm := s.Admin
		s.write(5)
		s.commit(3)
		m, err := adm.Metadata(s.Ctx)
		if ids := m.Brokers.NodeIDs(); err != nil || !slices.Equal(ids, []int32{4, 5}) || m.Controller < 4 {
			s.T.Errorf("clients see the brokers %v and controller %d: %v", ids, m.Controller, err)
		}
		time.Sleep(5 * time.Second) // internal topics would get more replicas
		for topic := range s.Node(1).Node().Image().Topics() {
			for _, p := range topic.Partitions {
				if !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), []int32{4, 5}) {
					s.T.Errorf("%s-%d has the replicas %v", topic.Name, p.Index, p.Replicas)
				}
			}
		}
		if _, err := adm.CreateTopic(s.Ctx, 1, 3, nil, "three"); err == nil {
			s.T.Error("two brokers accept a replication factor of 3")
		}
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign(orders, 0, []int32{4, 1})
		if answers, err := adm.AlterPartitionAssignments(s.Ctx, move); err != nil || answers.Error() == nil {
			s.T.Errorf("a replica can be moved to a controller: %v", err)
		}
		for _, n := range s.Nodes {
			if _, err := n.Series().Gather(); err != nil {
				s.T.Error(err)
			}
			s.expectProbe(n, "healthz", "")
		}

		leader, _ := s.Node(1).Node().Image().Controller()
		s.Node(leader).Kill()
		time.Sleep(5 * time.Second)
		s.Node(4).Kill()
		s.write(5)
		s.checkAll()
		s.awaitVoters(1, 2, 3)

		s.Node(4).Properties["process.roles"] = "controller"
		s.Node(4).Start()
		if err := s.AwaitReady(s.Ctx); err == nil || !strings.Contains(err.Error(), "run 'chronik-server node drain 4' first") {
			s.T.Errorf("a broker with replicas starts as a controller: %v", err)
		}
	})
}

func TestProbesPaceARollingRestart(t *testing.T) {
	inLayout(t, testcluster.Options{Nodes: 3}, nil, func(s *shop) {
		first, second, third := s.Node(1), s.Node(2), s.Node(3)
		s.write(5)
		for _, n := range s.Nodes {
			s.expectProbe(n, "safe-to-stop", "")
			s.expectProbe(n, "caught-up", "")
		}
		if err := third.Stop(); err != nil {
			s.T.Fatal(err)
		}
		s.expectProbe(second, "safe-to-stop", "quorum min-isr")
		s.expectProbe(second, "caught-up", "")

		// The third node returns, but hardly reaches one of the leaders.
		s.write(5)
		controller, _ := first.Node().Image().Controller()
		s.Slow(third.Name, s.Node(3-controller).Name, 3*time.Second)
		s.StartNodes(third)
		s.expectProbe(third, "readyz", "")
		s.expectProbe(third, "caught-up", "replicas")
		time.Sleep(100 * time.Millisecond)
		s.expectProbe(second, "safe-to-stop", "min-isr")
		s.Heal()
		s.await("all replicas are in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
		time.Sleep(100 * time.Millisecond)
		s.expectProbe(third, "caught-up", "")
		s.expectProbe(second, "safe-to-stop", "")

		s.move([]int32{2})
		s.await("the first partition has one replica", func(p kadm.PartitionDetail) bool { return p.Partition > 0 || len(p.Replicas) == 1 })
		time.Sleep(100 * time.Millisecond)
		s.expectProbe(second, "safe-to-stop", "replication-factor")
		s.expectProbe(first, "safe-to-stop", "")

		second.Kill()
		third.Kill()
		time.Sleep(5 * time.Second)
		if got := s.failing(first, "safe-to-stop"); !strings.Contains(got, "raft-leader") {
			s.T.Errorf("without a quorum, /safe-to-stop fails the checks %q", got)
		}
	})
}
