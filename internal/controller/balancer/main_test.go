package balancer

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	topicName = "orders"
	// capacity is the size of every disk. Plans leave 100 bytes of it free.
	capacity = 1000
)

var topicID = metadata.ID{1}

// cluster has a balancer, the real controller and one topic. The test acts as the brokers and their disks.
type cluster struct {
	t        *testing.T
	balancer *Balancer
	img      *metadata.Image
	deposed  bool
	// intercept sees the balancer's commands first. Unless it returns nil, the controller does not see them.
	intercept func(*clusterv1.Command) *clusterv1.Answer

	free   map[int32]int64 // by node; the other disks are of unknown size
	size   map[int32]int64 // by partition
	copied map[int32]int64 // by partition, the size of its replicas that are not in sync
	kept   map[int32]int64 // by node, the size of the logs of its removed replicas

	departed []int32 // the last argument of RemoveDeparted
}

// onCluster runs a test on fake time, with the nodes from 1 to nodes, and a partition for each assignment.
func onCluster(t *testing.T, nodes int32, assignments [][]int32, test func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, img: metadata.Empty(), free: map[int32]int64{}, size: map[int32]int64{}, copied: map[int32]int64{}}
		c.do(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "cluster"}}})
		for id := range nodes {
			c.addNode(id + 1)
		}
		c.apply(metadata.TopicRecord(topicID, topicName))
		c.addPartitions(assignments)
		c.restartBalancer()
		time.Sleep(time.Millisecond) // so that no run ends at the time of a step
		test(t, c)
	})
}

// times returns n partitions with the same replicas.
func times(n int, replicas ...int32) [][]int32 { return slices.Repeat([][]int32{replicas}, n) }

func (c *cluster) restartBalancer() {
	c.balancer = New(Options{
		Controller: c, Nodes: c, CopyRate: func() int64 { return 0 },
		Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
}

// run runs the balancer for a while. It is idle in between, so the test needs no locks.
func (c *cluster) run(d time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	defer cancel()
	c.balancer.Run(ctx)
}

// Image implements Controller.
func (c *cluster) Image() *metadata.Image {
	if c.deposed {
		return nil
	}
	return c.img
}

// Decide implements Controller.
func (c *cluster) Decide(_ context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	if c.intercept != nil {
		if answer := c.intercept(cmd); answer != nil {
			return answer, nil
		}
	}
	return c.decide(cmd), nil
}

// DiskUsage implements Nodes.
func (c *cluster) DiskUsage(_ context.Context, node int32, req *clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error) {
	logs := &clusterv1.DiskUsageResponse_Topic{Id: topicID[:]}
	for _, p := range c.partitions() {
		named := slices.ContainsFunc(req.GetPartitions(), func(r *clusterv1.DiskUsageRequest_Partition) bool { return r.GetIndex() == p.Index })
		if !slices.Contains(p.Replicas, node) || !named && !req.GetAll() {
			continue
		}
		size := c.size[p.Index]
		if !slices.Contains(p.ISR, node) {
			size = c.copied[p.Index]
		}
		logs.Indexes, logs.Bytes = append(logs.Indexes, p.Index), append(logs.Bytes, size)
	}
	resp := &clusterv1.DiskUsageResponse{Topics: []*clusterv1.DiskUsageResponse_Topic{logs}}
	if free, known := c.free[node]; known {
		resp.Volume = &clusterv1.DiskUsageResponse_Volume{Capacity: capacity, Free: free}
	}
	if kept, known := c.kept[node]; known {
		resp.Volume = &clusterv1.DiskUsageResponse_Volume{LogBytes: kept}
	}
	return resp, nil
}

// RemoveDeparted implements Nodes.
func (c *cluster) RemoveDeparted(_ context.Context, empty []int32) error {
	c.departed = empty
	return nil
}

// PendingVoterChange implements Nodes.
func (*cluster) PendingVoterChange() string { return "" }

func (c *cluster) apply(records ...*metadata.Record) {
	c.img, _ = c.img.Apply(c.img.Index()+1, records)
}

func (c *cluster) decide(cmd *clusterv1.Command) *clusterv1.Answer {
	records, answer := controller.Decide(c.img, cmd, controller.Env{Intn: func(int) int { return 0 }})
	c.apply(records...)
	return answer
}

func (c *cluster) do(cmd *clusterv1.Command) {
	c.t.Helper()
	if err := metadata.AnswerError(c.decide(cmd)); err != nil {
		c.t.Fatal(err)
	}
}

func directory(node int32) metadata.ID { return metadata.ID{0: 1, 15: byte(node)} }

func (c *cluster) addNode(id int32) {
	c.apply(metadata.BrokerRecord(&metadata.Broker{
		ID: id, Epoch: 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{directory(id)},
		Listeners: []metadata.Listener{{Host: "broker", Port: id}},
	}))
}

func (c *cluster) addPartitions(assignments [][]int32) {
	for _, replicas := range assignments {
		c.apply(metadata.PartitionRecord(topicID, &metadata.Partition{
			Index: int32(len(c.partitions())), Leader: replicas[0], Replicas: replicas, ISR: replicas,
			Directories: make([]metadata.ID, len(replicas)),
		}))
	}
}

func (c *cluster) partitions() []*metadata.Partition { return c.img.TopicByID(topicID).Partitions }

// change edits the state of a partition, in a new partition epoch.
func (c *cluster) change(index int, edit func(*metadata.Partition)) {
	p := *c.partitions()[index]
	edit(&p)
	p.PartitionEpoch++
	c.apply(metadata.PartitionRecord(topicID, &p))
}

// belowMinISR leaves the leader alone in the ISR of a partition that needs two replicas.
func (c *cluster) belowMinISR(index int) {
	c.apply(metadata.ConfigRecord(topicName, map[string]string{"min.insync.replicas": "2"}))
	c.change(index, func(p *metadata.Partition) { p.ISR = []int32{p.Leader} })
}

func (c *cluster) stop(node int32) {
	c.t.Helper()
	c.do(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{
		FenceBroker: &clusterv1.FenceBroker{BrokerId: node, BrokerEpoch: c.img.Broker(node).Epoch},
	}})
}

func (c *cluster) start(node int32) {
	c.t.Helper()
	c.do(&clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{
		UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: node, BrokerEpoch: c.img.Broker(node).Epoch},
	}})
}

func (c *cluster) setStorage(node int32, storage clusterv1.Storage) {
	b := *c.img.Broker(node)
	b.Storage = storage
	c.apply(metadata.BrokerRecord(&b))
}

func nodeChange(node int32, state metadata.NodeState) *clusterv1.BalanceChange {
	return &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Nodes{
		Nodes: &clusterv1.SetNodeStates{NodeIds: []int32{node}, State: clusterv1.AdminState(state)},
	}}
}

func rebalanceChange() *clusterv1.BalanceChange {
	return &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Rebalancing{
		Rebalancing: &clusterv1.SetRebalancing{Action: clusterv1.SetRebalancing_ACTION_START},
	}}
}

func (c *cluster) drain(node int32) {
	c.t.Helper()
	c.do(metadata.BalanceCommand(nodeChange(node, metadata.NodeDraining)))
}

func (c *cluster) cordon(node int32) {
	c.t.Helper()
	c.do(metadata.BalanceCommand(nodeChange(node, metadata.NodeCordoned)))
}

func (c *cluster) rebalance() {
	c.t.Helper()
	c.do(metadata.BalanceCommand(rebalanceChange()))
}

func (c *cluster) reassign(by clusterv1.AlterPartitionReassignments_Origin, index int32, replicas ...int32) {
	c.t.Helper()
	c.do(&clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{
		AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{Origin: by, Topics: []*clusterv1.AlterPartitionReassignments_Topic{{
			Name: topicName, Partitions: []*clusterv1.AlterPartitionReassignments_Partition{{Index: index, Replicas: replicas}},
		}}},
	}})
}

const (
	byOperator = clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR
	byBalancer = clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER
)

// finishCopies has the leaders add the new replicas to the ISR, which completes the reassignments.
func (c *cluster) finishCopies() {
	c.t.Helper()
	for _, p := range c.partitions() {
		if len(p.Adding) == 0 {
			continue
		}
		c.change(int(p.Index), func(p *metadata.Partition) {
			p.Directories = nil
			for _, node := range p.Replicas {
				p.Directories = append(p.Directories, directory(node))
			}
		})
		change := &clusterv1.AlterPartition_Partition{
			TopicId: topicID[:], Index: p.Index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch + 1,
		}
		for _, node := range slices.Concat(p.ISR, p.Adding) {
			change.Isr = append(change.Isr, &clusterv1.AlterPartition_Member{BrokerId: node, BrokerEpoch: c.img.Broker(node).Epoch})
		}
		c.do(&clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: &clusterv1.AlterPartition{
			BrokerId: p.Leader, BrokerEpoch: c.img.Broker(p.Leader).Epoch, Partitions: []*clusterv1.AlterPartition_Partition{change},
		}}})
	}
}

// converge runs the balancer for ten seconds, in which each copy takes a second.
func (c *cluster) converge() {
	c.t.Helper()
	for range 10 {
		c.run(time.Second)
		c.finishCopies()
	}
}

// wantCopies checks how many replicas each node is copying, from node 1 on.
func (c *cluster) wantCopies(when string, want ...int) {
	c.t.Helper()
	got := make([]int, len(c.img.Brokers()))
	for _, p := range c.partitions() {
		for _, node := range p.Adding {
			got[node-1]++
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s, the nodes copy %v replicas, want %v", when, got, want)
	}
}

// wantCounts checks in how many partitions each node has a role, from node 1 on.
func (c *cluster) wantCounts(role metadata.Role, want ...int) {
	c.t.Helper()
	var got []int
	for _, b := range c.img.Brokers() {
		got = append(got, c.img.BrokerPartitionCount(b.ID, role))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the nodes have %v partitions, want %v", got, want)
	}
}

func (c *cluster) wantRebalancing(when string, want bool) {
	c.t.Helper()
	if got := c.img.Balancer().Rebalancing; got != want {
		c.t.Fatalf("%s, rebalancing is %t, want %t", when, got, want)
	}
}

func (c *cluster) status() *clusterv1.BalanceStatus {
	c.t.Helper()
	status, err := c.balancer.Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return status
}

// wantLines checks that there is one line for each part, which contains it.
func wantLines(t *testing.T, lines []string, parts ...string) {
	t.Helper()
	if !slices.EqualFunc(lines, parts, strings.Contains) {
		t.Errorf("got %q, want lines with %q", lines, parts)
	}
}
