// Package logdirs tests nodes with several data directories, on fake time.
package logdirs

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestMain(m *testing.M) { testcluster.Main(m) }

const orders = "orders"

// The data directories of each node.
var disk0, disk1, disk2, disk3 = testcluster.DrivePath(0), testcluster.DrivePath(1), testcluster.DrivePath(2), testcluster.DrivePath(3)

// cluster has the topic orders, with a replica of each partition on every node.
type cluster struct {
	*testcluster.Fixture
	written []int // the number of acknowledged records of each partition
}

func start(t *testing.T, o testcluster.Options, partitions int32, settings ...string) *cluster {
	if o.Drives == 0 {
		o.Drives = 2
	}
	o.Flush, o.RaftWrite = time.Millisecond, time.Millisecond
	c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, partitions)}
	c.CreateTopic(orders, partitions, int16(len(c.Nodes)), settings...)
	c.awaitHealthy()
	return c
}

func (c *cluster) partitions() []*metadata.Partition { return c.Image().TopicByName(orders).Partitions }

// awaitHealthy waits until every replica is in sync and in an online directory.
func (c *cluster) awaitHealthy() {
	c.T.Helper()
	c.AwaitImage("all replicas are in sync", func(img *metadata.Image) bool {
		t := img.TopicByName(orders)
		return t != nil && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
			return p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas) || slices.ContainsFunc(p.Directories, metadata.ReservedID)
		})
	})
}

// write appends the next number to each partition, n times. Each value is padded to a size.
func (c *cluster) write(n, size int) {
	c.T.Helper()
	for range n {
		for p := range c.written {
			c.Must(c.writeNext(c.Kafka, p, size))
		}
	}
}

func (c *cluster) writeNext(k *kgo.Client, partition, size int) error {
	number := strconv.Itoa(c.written[partition])
	value := bytes.Repeat([]byte(" "), max(size, len(number))) // fmt's padding is slow under the race detector
	copy(value, number)
	err := k.ProduceSync(c.Ctx, &kgo.Record{Topic: orders, Partition: int32(partition), Value: value}).FirstErr()
	if err == nil {
		c.written[partition]++
	}
	return err
}

// load writes to every partition with its own client, until stop is called.
func (c *cluster) load() (stop func()) {
	ended := make(chan struct{})
	var writers sync.WaitGroup
	for p := range c.written {
		k := c.NewClient(kgo.UnknownTopicRetries(-1), kgo.ProduceRequestTimeout(2*time.Second))
		writers.Go(func() {
			for {
				select {
				case <-ended:
					return
				case <-time.After(200 * time.Millisecond):
				}
				if err := c.writeNext(k, p, 1); err != nil {
					c.T.Errorf("partition %d: %v", p, err)
					return
				}
			}
		})
	}
	stop = sync.OnceFunc(func() { close(ended); writers.Wait() })
	c.T.Cleanup(stop)
	return stop
}

// verify demands that each partition has its records once and in order, and that all replicas end there.
func (c *cluster) verify() {
	c.T.Helper()
	reader := c.NewClient(kgo.ConsumeTopics(orders), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer reader.Close()
	read := make([]int, len(c.written))
	for !slices.Equal(read, c.written) {
		fetches := reader.PollFetches(c.Ctx)
		if err := fetches.Err(); err != nil {
			c.T.Fatalf("read %v of %v records: %v", read, c.written, err)
		}
		for _, r := range fetches.Records() {
			if got := strings.TrimSpace(string(r.Value)); got != strconv.Itoa(read[r.Partition]) {
				c.T.Fatalf("record %d of partition %d is %s", read[r.Partition], r.Partition, got)
			}
			read[r.Partition]++
		}
	}
	for _, n := range c.Nodes {
		c.Await("each partition has one complete log on "+n.Name, func() bool {
			ends := make([][]int, len(c.written))
			for _, l := range n.Node().Replicas().Directories().Logs() {
				if id := l.ID(); id.Topic == orders && l.Err() == nil {
					ends[id.Partition] = append(ends[id.Partition], int(l.End()))
				}
			}
			return slices.EqualFunc(ends, c.written, func(got []int, want int) bool { return slices.Equal(got, []int{want}) })
		})
	}
}

func (c *cluster) describe(n *testcluster.Node) kadm.DescribedLogDirs {
	c.T.Helper()
	dirs, err := c.Admin.DescribeBrokerLogDirs(c.Ctx, n.ID, nil)
	c.Must(err)
	return dirs
}

// in returns the partitions of orders that a node lists in a directory, as current or as future replicas.
func (c *cluster) in(n *testcluster.Node, path string, future bool) []int32 {
	c.T.Helper()
	listed := c.describe(n)[path].Topics[orders]
	return slices.DeleteFunc(slices.Sorted(maps.Keys(listed)), func(p int32) bool { return listed[p].IsFuture != future })
}

func (c *cluster) awaitOffline(n *testcluster.Node, path string, offline bool) {
	c.T.Helper()
	c.Await(fmt.Sprintf("%s is offline: %t", path, offline), func() bool { return (c.describe(n)[path].Err != nil) == offline })
}

// move requests a move, and returns the error of the first partition.
func (c *cluster) move(n *testcluster.Node, path string, partitions ...int32) error {
	c.T.Helper()
	var set kadm.TopicsSet
	set.Add(orders, partitions...)
	results, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, n.ID, kadm.AlterReplicaLogDirsReq{path: set})
	c.Must(err)
	return results[orders][partitions[0]].Err
}

func (c *cluster) setConfig(n *testcluster.Node, name, value string) {
	c.T.Helper()
	results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, n.ID)
	c.Must(err)
	c.Must(results[0].Err)
}

func (c *cluster) call(n *testcluster.Node, req *adminv1.Request) (*adminv1.Response, error) {
	return client.Call(c.Ctx, c.Kafka.Broker(int(n.ID)), req)
}

func (c *cluster) replaceDisk(n *testcluster.Node, path string) (*adminv1.ReplaceDiskResponse, error) {
	resp, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: path}}})
	return resp.GetReplaceDisk(), err
}

// problems returns the messages of a node's problems of one kind.
func (c *cluster) problems(n *testcluster.Node, kind problem.Kind) (text string) {
	c.T.Helper()
	resp, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{NodeId: &n.ID}}})
	c.Must(err)
	for _, p := range resp.GetListProblems().GetProblems() {
		if p.GetKind() == string(kind) {
			text += string(p.GetMessage()) + "\n"
		}
	}
	return text
}

// awaitExit waits until a node has exited by itself, and demands a part of its error.
func (c *cluster) awaitExit(n *testcluster.Node, want string) {
	c.T.Helper()
	select {
	case <-n.Ended():
	case <-c.Ctx.Done():
		c.T.Fatalf("%s did not exit", n.Name)
	}
	if err := n.Err(); err == nil || !strings.Contains(err.Error(), want) {
		c.T.Errorf("%s exited with %v, want %q", n.Name, err, want)
	}
	n.Kill()
}
