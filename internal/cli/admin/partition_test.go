package admin

import (
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/health"
)

const (
	alterReassignmentsKey = 45
	listReassignmentsKey  = 46
)

// reassigning is a cluster of the nodes 0 to 2 in which partition 0 of orders is on its way from node 0 to the nodes of to. It notes the replicas that
// are asked for, and refuses them if it is told so.
type reassigning struct {
	*kfake.Cluster
	mu     sync.Mutex
	asked  [][]int32
	refuse *kerr.Error
}

func newReassigning(t *testing.T, to ...int32) *reassigning {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	if err := cluster.MoveTopicPartition("orders", 0, 0); err != nil {
		t.Fatal(err)
	}
	r := &reassigning{Cluster: cluster}
	cluster.ControlKey(listReassignmentsKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
		rt := kmsg.NewListPartitionReassignmentsResponseTopic()
		rt.Topic = "orders"
		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Replicas, rp.AddingReplicas, rp.RemovingReplicas = append(to, 0), to, []int32{0}
		rt.Partitions = append(rt.Partitions, rp)
		resp.Topics = append(resp.Topics, rt)
		return resp, nil, true
	})
	cluster.ControlKey(alterReassignmentsKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.asked = append(r.asked, req.(*kmsg.AlterPartitionAssignmentsRequest).Topics[0].Partitions[0].Replicas)
		if r.refuse == nil {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = "orders"
		rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
		rp.ErrorCode, rp.ErrorMessage = r.refuse.Code, kmsg.StringPtr("not now")
		rt.Partitions = append(rt.Partitions, rp)
		resp.Topics = append(resp.Topics, rt)
		return resp, nil, true
	})
	return r
}

func (r *reassigning) run(args ...string) (code int, stdout, stderr string) {
	return output(append(args, "-b", r.ListenAddrs()[0])...)
}

// TestListPartitions: a move is listed with what it waits for, and the exit code tells that it has not ended in time.
func TestListPartitions(t *testing.T) {
	t.Parallel()
	r := newReassigning(t, 1, 7) // there is no node 7
	code, out, log := r.run("partition", "list")
	if code != command.ExitOK || !strings.Contains(out, "node 7, which is down") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
	code, out, log = r.run("partition", "list", "orders:0", "--format", "name", "--exit-when-done", "--timeout", "15s")
	if code != command.ExitUnhealthy || out != "orders:0\n" {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}

// TestCancelPartitions: a cancelled move is asked for without replicas, and a refusal is reported.
func TestCancelPartitions(t *testing.T) {
	r := newReassigning(t, 1)
	code, out, log := r.run("partition", "cancel", "--all")
	if code != command.ExitFailed || out != "" || !strings.Contains(log, "NO_REASSIGNMENT_IN_PROGRESS") { // kfake never has any
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
	r.mu.Lock()
	r.refuse = kerr.InvalidReplicaAssignment
	r.mu.Unlock()
	code, out, log = r.run("partition", "move", "orders:0", "--to", "2,1")
	if code != command.ExitFailed || out != "" || !strings.Contains(log, "cannot change the replicas of orders-0: not now (INVALID_REPLICA_ASSIGNMENT)") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
	if len(r.asked) != 2 || r.asked[0] != nil || len(r.asked[1]) != 2 {
		t.Errorf("asked for %v", r.asked)
	}
}

func TestCancelWarnsIfItDropsAnInSyncReplica(t *testing.T) {
	for want, isr := range map[string][]int32{
		"": {1},
		"the number of in-sync replicas drops from 2 to 1 for 1 partition: orders-0": {1, 2},
	} {
		m := &replicaMap{&health.Placement{Topics: kadm.TopicDetails{"orders": {Partitions: kadm.PartitionDetails{0: {Replicas: []int32{1, 2, 3}, ISR: isr}}}}}}
		if got := strings.Join(m.risks([]reassignment{{Topic: "orders", To: []int32{1}, cancel: true}}), "; "); got != want {
			t.Errorf("ISR %v: got %q, want %q", isr, got, want)
		}
	}
}

// A request that is refused as a whole is told with the broker's reason.
func TestRefusedRequestIsExplained(t *testing.T) {
	r := newReassigning(t, 1)
	r.ControlKey(alterReassignmentsKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.KeepControl()
		resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		resp.ErrorCode, resp.ErrorMessage = kerr.PolicyViolation.Code, kmsg.StringPtr("ask for less in one request")
		return resp, nil, true
	})
	code, out, log := r.run("partition", "move", "orders:0", "--to", "2,1")
	if want := "chronik-server: ask for less in one request (POLICY_VIOLATION)\n"; code != command.ExitFailed || out != "" || log != want {
		t.Errorf("exit code %d: %s%swant %s", code, out, log, want)
	}
}

func TestAMoveWithoutALeaderIsNotShownAsCopying(t *testing.T) {
	m := &replicaMap{Placement: &health.Placement{}}
	plan := m.add(nil, kadm.PartitionDetail{Topic: "orders", Leader: -1, Replicas: []int32{1}}, []int32{2})
	var out strings.Builder
	if err := reassignedResult(plan, false).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Contains(text, "copying") || !strings.Contains(text, "no leader to copy from for orders-0") {
		t.Errorf("the output is %q", text)
	}
}

func TestAMoveDoesNotRaiseTheReplicationFactor(t *testing.T) {
	t.Parallel()
	r := newReassigning(t, 1)
	addr := netip.MustParseAddrPort(r.ListenAddrs()[0])
	r.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.KeepControl()
		return &kmsg.MetadataResponse{
			Version: req.GetVersion(),
			Brokers: []kmsg.MetadataResponseBroker{{Host: addr.Addr().String(), Port: int32(addr.Port())}},
			Topics: []kmsg.MetadataResponseTopic{{
				Topic: new("orders"), Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{1, 0}, ISR: []int32{0}}},
			}},
		}, nil, true
	})
	r.ControlKey(kmsg.DescribeCluster.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.KeepControl()
		return &kmsg.DescribeClusterResponse{Version: req.GetVersion(), ClusterAuthorizedOperations: 1 << kmsg.ACLOperationDescribe}, nil, true
	})
	for line, wanted := range map[string][]string{
		"topic list":            {`"replicationFactor":1`},
		"topic describe orders": {`"replicationFactor":1`, `"replicas":[1,0]`},
	} {
		code, out, log := r.run(strings.Fields(line + " --format json")...)
		for _, want := range wanted {
			if code != command.ExitOK || !strings.Contains(strings.Join(strings.Fields(out), ""), want) {
				t.Errorf("%s: exit code %d: %s%s; want %s", line, code, out, log, want)
			}
		}
	}
}

// The reassignment from node 0 to node 1 is newer than the metadata.
func TestAPlanIncludesAMoveThatHasJustStarted(t *testing.T) {
	t.Parallel()
	code, out, log := newReassigning(t, 1).run("topic", "alter", "orders", "--replication-factor", "1", "--dry-run")
	if code != command.ExitOK || !strings.Contains(out, "nothing to change") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}
