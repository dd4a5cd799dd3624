//go:build invariant

package replication

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/internal/wire"
)

// nodeLog collects the log lines of all nodes.
type nodeLog struct {
	mu    sync.Mutex
	lines bytes.Buffer
}

func (l *nodeLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(p)
}

func (l *nodeLog) matching(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(strings.Split(l.lines.String(), "\n"), func(line string) bool { return !strings.Contains(line, text) })
}

// brokenLinks returns what a node reports to cluster status.
func (c *clientCluster) brokenLinks(n *testcluster.Node) (peers []int32) {
	c.T.Helper()
	k := c.Client("operator", kgo.SeedBrokers(n.Addr()))
	defer k.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(wire.TagBrokenLinks, []byte{})
	resp, err := req.RequestWith(c.Ctx, k.SeedBrokers()[0])
	c.Must(err)
	resp.UnknownTags.Each(func(_ uint32, ids []byte) { peers = wire.NodeIDs(ids) })
	return peers
}

func TestABrokenLinkIsNamed(t *testing.T) {
	for name, toController := range map[string]bool{"between brokers": false, "to the controller": true} {
		t.Run(name, func(t *testing.T) {
			log := new(nodeLog)
			onThreeNodes(t, testcluster.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}, func(t *testing.T, c *clientCluster) {
				id, _ := c.Nodes[0].Node().Image().Controller()
				near, far, third := c.Nodes[id%3], c.Nodes[(id+1)%3], c.Nodes[id-1]
				if toController {
					far, third = third, far
				}
				c.Net.Between(near.Name, far.Name, vnet.Cut)
				time.Sleep(10 * time.Second)
				if got := c.brokenLinks(near); !slices.Equal(got, []int32{far.ID}) {
					t.Errorf("node %d reports broken links to %v, want %d", near.ID, got, far.ID)
				}
				if got := c.brokenLinks(third); len(got) > 0 {
					t.Errorf("node %d has no broken link and reports %v", third.ID, got)
				}
				c.Heal()
				time.Sleep(10 * time.Second)
				link := fmt.Sprintf("broker=%d peer=%d", near.ID, far.ID)
				if lines := log.matching(link); len(lines) != 2 || !strings.Contains(lines[0], "is down") || !strings.Contains(lines[1], "is up again") {
					t.Errorf("log lines about the link: %q", lines)
				}
				if lines := log.matching(fmt.Sprint("peer=", third.ID, " peer_address")); len(lines) > 0 {
					t.Errorf("a healthy link is reported: %q", lines)
				}
			})
		})
	}
}

// With its defaults, franz-go stays at a follower for 30 minutes unless the response sends it elsewhere.
func TestAConsumerLeavesAFollowerThatStopsFollowing(t *testing.T) {
	for name, rule := range map[string]vfstest.Rule{
		"full disk":  {Ops: vfstest.OpWrite, Path: "t-0/*.log", Err: syscall.ENOSPC},
		"failed log": {Ops: vfstest.OpWrite | vfstest.OpCreate, Path: "t-0/*.log", Err: syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			o := testcluster.Options{
				Racks:      []string{"a", "b", "c"},
				Properties: map[string]string{"replica.selector.class": config.RackAwareSelector, "replica.lag.time.max.ms": "2000"},
			}
			onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
				c.CreateTopic("t", 1, 3)
				leader := c.partition("t").Leader
				near := leader%3 + 1
				counts := &readers{by: map[int32]int{}}
				k := c.Client("consumer", kgo.ConsumeTopics("t"), kgo.Rack(o.Racks[near-1]), kgo.WithHooks(counts))
				defer k.Close()
				readFrom := func(offset int64, node int32) {
					t.Helper()
					c.write("t", int(offset), 1)
					ctx, cancel := context.WithTimeout(c.Ctx, 2*time.Second)
					defer cancel()
					fetches := k.PollFetches(ctx)
					c.Must(fetches.Err())
					if records, by := fetches.Records(), counts.take(); len(records) != 1 || records[0].Offset != offset || by[node] != 1 {
						t.Fatalf("read %d records from the nodes %v, want offset %d from node %d", len(records), by, offset, node)
					}
				}
				time.Sleep(time.Second)
				readFrom(0, near)
				c.Nodes[near-1].Disk().Inject(rule)
				readFrom(1, leader)
			})
		})
	}
}

// A leader that has lost only its link to the controller is replaced without knowing it. Its clients must find
// the new leader, even if they know no other address.
func TestClientsLeaveALeaderThatLostTheController(t *testing.T) {
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		_, err := c.Admin.CreateTopic(c.Ctx, 3, 3, nil, "t")
		c.Must(err)
		time.Sleep(time.Second)
		image := c.Nodes[0].Node().Image()
		controller, _ := image.Controller()
		partitions := image.TopicByName("t").Partitions
		p := partitions[slices.IndexFunc(partitions, func(p *metadata.Partition) bool { return p.Leader != controller })]
		leader := c.Nodes[p.Leader-1]
		k := c.Client("client", kgo.SeedBrokers(leader.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer k.Close()
		reader := c.Client("consumer", kgo.SeedBrokers(leader.Addr()),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {p.Index: kgo.NewOffset().AtStart()}}))
		defer reader.Close()
		roundTrip := func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(c.Ctx, 3*time.Second)
			defer cancel()
			c.Must(k.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p.Index}).FirstErr())
			c.Must(reader.PollFetches(ctx).Err())
			c.Must(ctx.Err())
		}
		roundTrip()
		c.Net.Between(leader.Name, c.Nodes[controller-1].Name, vnet.Cut)
		roundTrip()

		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}}
		probe := c.Client("probe", kgo.SeedBrokers(leader.Addr()))
		defer probe.Close()
		_, err = probe.SeedBrokers()[0].Request(c.Ctx, req)
		c.Must(err)
		if _, err := probe.SeedBrokers()[0].Request(c.Ctx, req); err == nil {
			t.Error("the replaced leader keeps serving its stale metadata")
		}
		newcomer := c.Client("newcomer", kgo.SeedBrokers(leader.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer newcomer.Close()
		c.Must(newcomer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Partition: p.Index}).FirstErr())
		c.Heal()
		time.Sleep(2 * time.Second)
		_, err = k.SeedBrokers()[0].Request(c.Ctx, req)
		c.Must(err)
	})
}
