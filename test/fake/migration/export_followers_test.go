package migration

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// stopNode returns a node's files for use outside the cluster's bubble, in t.
func stopNode(t *testing.T, c *testcluster.Fixture, n *testcluster.Node) stopped {
	c.Must(n.Stop())
	m, err := n.ReadMetadata()
	c.Must(err)
	return stopped{T: t, disk: n.Snapshot(), dirs: kafkadata.Dirs{Data: "/data"}, metadata: m}
}

func (s stopped) mustOpen() *export.Node {
	n, err := export.Open(s.disk, s.dirs, func() (*export.Metadata, error) { return s.metadata, nil })
	testcluster.Must(s.T, err)
	return n
}

// stopWithStaleFollower returns three nodes. The first has missed a compaction of the topic "prices", but nothing of "idle".
func stopWithStaleFollower(t *testing.T) (nodes []stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3, Properties: map[string]string{"log.cleaner.backoff.ms": "100"}})
		stop := func(n *testcluster.Node) { nodes = append(nodes, stopNode(t, c, n)) }
		produce := func(topic string, value []byte) {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Key: []byte("tea"), Value: value}).FirstErr())
		}
		for _, topic := range []string{"idle", "prices"} {
			c.CreateTopic(topic, 1, 3, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
			produce(topic, []byte("3"))
		}
		time.Sleep(10 * time.Second) // the followers learn the high watermarks with a later fetch
		stop(c.Nodes[0])
		for range 3 {
			time.Sleep(time.Second) // each record starts a segment
			produce("prices", nil)
		}
		wait.For(inner, "the compaction", func() error {
			points, _ := vfs.ReadFile(c.Nodes[2].Snapshot(), "/data/cleaner-offset-checkpoint")
			if !strings.Contains(string(points), "prices 0 3") {
				return fmt.Errorf("the clean points are %q", points)
			}
			return nil
		})
		c.Kafka.Close()
		stop(c.Nodes[1])
		stop(c.Nodes[2])
	})
	return nodes
}

func TestAFollowerThatMissedACompactionIsSetAside(t *testing.T) {
	t.Parallel()
	nodes := stopWithStaleFollower(t)
	cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_NODE_ID=1"}})
	testcluster.Must(t, err)
	snapshot, err := export.Translate(nodes[2].metadata, "")
	testcluster.Must(t, err)
	snapshot.Purges = nodes[2].mustOpen().Purges(snapshot.Image)
	for i, s := range nodes {
		for range 2 { // the repetition reads the manifest
			n := s.mustOpen()
			findings := n.PlanFollowers(snapshot, cfg)
			testcluster.Must(t, n.Convert(t.Context(), snapshot))
			files := s.files("/data")
			names := fmt.Sprint(slices.Sorted(maps.Keys(files)))
			got := []bool{
				len(findings) > 0, strings.Contains(names, "-stray/files/0"),
				!strings.Contains(names, "/prices-0/"),
				!strings.Contains(files["/data/recovery-point-offset-checkpoint"], "prices"),
			}
			if stale := i == 0; slices.Contains(got, !stale) || !strings.Contains(names, "/idle-0/") {
				t.Errorf("node %d: reported, set aside, removed and unlisted are %v; the files are %s", n.ID, got, names)
			}
		}
	}
}

func TestAFollowerThatMissedATemporarySettingIsSetAside(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ retentions, stale []string }{{nil, nil}, {[]string{"1", "86400000"}, []string{"prices-0"}}} {
		follower, bystander := stopAroundRetentions(t, c.retentions)
		got := staleLogs(t, follower, bystander)
		if !slices.Equal(got, c.stale) {
			t.Errorf("after the retentions %v, the stale logs are %v, want %v", c.retentions, got, c.stale)
		}
	}
}

// stopAroundRetentions stops a follower of "prices", sets delete.retention.ms to each value, and stops a node without a replica.
func stopAroundRetentions(t *testing.T, retentions []string) (follower, bystander stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3})
		createPrices(c)
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "prices", Key: []byte("tea")}).FirstErr())
		follower = stopNode(t, c, c.Nodes[0])
		for _, value := range retentions {
			_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "delete.retention.ms", Value: &value}}, "prices")
			c.Must(err)
		}
		c.Kafka.Close()
		bystander = stopNode(t, c, c.Nodes[2])
	})
	return follower, bystander
}

func TestAFollowerThatRestartedWithoutItsLeaderIsSetAside(t *testing.T) {
	t.Parallel()
	for rejoins, want := range map[bool][]string{false: {"prices-0"}, true: nil} {
		follower, bystander := stopAfterFollowerRestart(t, rejoins)
		if got := staleLogs(t, follower, bystander); !slices.Equal(got, want) {
			t.Errorf("rejoins is %v: the stale logs are %v, want %v", rejoins, got, want)
		}
	}
}

// stopAfterFollowerRestart restarts a follower of "prices", so that its metadata is current. Unless it rejoins, its leader is down.
func stopAfterFollowerRestart(t *testing.T, rejoins bool) (follower, bystander stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3})
		createPrices(c)
		produce := func() {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "prices", Key: []byte("tea")}).FirstErr())
		}
		produce()
		c.Must(c.Nodes[0].Stop())
		produce()
		c.Kafka.Close()
		time.Sleep(time.Second)
		if !rejoins {
			c.Must(c.Nodes[1].Stop())
		}
		c.StartNodes(c.Nodes[0])
		time.Sleep(10 * time.Second) // with a leader, the follower joins the ISR
		follower = stopNode(t, c, c.Nodes[0])
		bystander = stopNode(t, c, c.Nodes[2])
	})
	return follower, bystander
}

// createPrices creates a compacted topic that node 2 leads and node 1 follows.
func createPrices(c *testcluster.Fixture) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "prices", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 1}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
	}}
	_, err := create.RequestWith(c.Ctx, c.Kafka)
	c.Must(err)
}

// staleLogs returns the logs that a follower sets aside with the snapshot of another node.
func staleLogs(t *testing.T, follower, source stopped) []string {
	n := follower.mustOpen()
	cfg, err := config.Load(config.Sources{Environ: []string{fmt.Sprint("CHRONIK_NODE_ID=", n.ID)}})
	testcluster.Must(t, err)
	snapshot, err := export.Translate(source.metadata, "")
	testcluster.Must(t, err)
	snapshot.Purges = source.mustOpen().Purges(snapshot.Image)
	n.PlanFollowers(snapshot, cfg)
	return n.Stale
}

func TestAFollowerThatMissedAnUncleanElectionIsSetAside(t *testing.T) {
	t.Parallel()
	for rejoins, want := range map[bool][]string{false: {"prices-0"}, true: nil} {
		follower, leader := stopAfterUncleanElection(t, rejoins)
		if got := staleLogs(t, follower, leader); !slices.Equal(got, want) {
			t.Errorf("rejoins is %v: the stale logs are %v, want %v", rejoins, got, want)
		}
	}
}

// stopAfterUncleanElection lets node 2 compact a record in favor of later ones, which node 1 lacks when it is elected.
func stopAfterUncleanElection(t *testing.T, rejoins bool) (follower, leader stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"log.cleaner.backoff.ms": "100", "log.roll.ms": "100", "log.cleaner.min.cleanable.ratio": "0.01",
			"unclean.leader.election.enable": "true",
		}})
		produce := func() {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "prices", Key: []byte("tea"), Value: []byte("3")}).FirstErr())
		}
		compact := func() {
			for range 2 {
				time.Sleep(time.Second) // each record starts a segment
				produce()
			}
			c.Await("the compaction", func() bool {
				points, _ := vfs.ReadFile(c.Nodes[1].Snapshot(), "/data/cleaner-offset-checkpoint")
				return strings.Contains(string(points), "prices 0 3")
			})
		}
		awaitISR := func(want ...int32) {
			c.AwaitImage("the ISR", func(image *metadata.Image) bool {
				p := image.TopicByName("prices").Partitions[0]
				return slices.Equal(p.ISR, want) && !p.Recovering
			})
		}
		createPrices(c)
		produce()
		c.Must(c.Nodes[0].Stop())
		compact()
		follower = stopNode(t, c, c.Nodes[1])
		c.StartNodes(c.Nodes[0])
		awaitISR(1)
		if rejoins {
			c.StartNodes(c.Nodes[1])
			awaitISR(2, 1)
			c.Reconnect()
			compact()
			follower = stopNode(t, c, c.Nodes[1])
			awaitISR(1)
		}
		c.Kafka.Close()
		leader = stopNode(t, c, c.Nodes[0])
	})
	return follower, leader
}

func TestAnUncleanElectionBlocksOnlyWithAnOpenTransaction(t *testing.T) {
	t.Parallel()
	for _, open := range []bool{false, true} {
		leader := stopWhileRecovering(t, open)
		leader.metadata.Image.TopicByName("prices").Partitions[0].Recovering = true // as if the shutdown had preceded the leader's report
		snapshot, err := export.Translate(leader.metadata, "")
		testcluster.Must(t, err)
		if open {
			leader.wantRejected(snapshot, "find-hanging")
		} else {
			testcluster.Must(t, leader.export(leader.disk, snapshot))
		}
	}
}

// stopWhileRecovering stops node 1 right after its unclean election. Its log has one transaction.
func stopWhileRecovering(t *testing.T, open bool) (leader stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"unclean.leader.election.enable": "true", "transaction.state.log.num.partitions": "1",
		}})
		createPrices(c)
		producer := c.NewClient(kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
		c.Must(producer.BeginTransaction())
		c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "prices", Key: []byte("tea")}).FirstErr())
		if !open {
			c.Must(producer.EndTransaction(c.Ctx, kgo.TryCommit))
			c.Await("the marker", func() bool {
				offsets, _ := c.Admin.ListCommittedOffsets(c.Ctx, "prices")
				return offsets["prices"][0].Offset == 2
			})
		}
		producer.Close()
		c.Kafka.Close()
		c.Must(c.Nodes[0].Stop())
		c.Must(c.Nodes[1].Stop())
		c.StartNodes(c.Nodes[0])
		c.AwaitImage("the election", func(image *metadata.Image) bool { return image.TopicByName("prices").Partitions[0].Recovering })
		leader = stopNode(t, c, c.Nodes[0])
	})
	return leader
}

func TestALogOfAnEarlierAssignmentIsSetAside(t *testing.T) {
	t.Parallel()
	for returns, want := range map[bool][]string{false: {"prices-0"}, true: nil} {
		follower, leader := stopAfterMovingAwayAndBack(t, returns)
		if got := staleLogs(t, follower, leader); !slices.Equal(got, want) {
			t.Errorf("returns is %v: the stale logs are %v, want %v", returns, got, want)
		}
	}
}

// stopAfterMovingAwayAndBack removes the replica of node 1 while that node is down, and assigns it again.
func stopAfterMovingAwayAndBack(t *testing.T, returns bool) (follower, leader stopped) {
	testcluster.Bubble(t, func(inner *testing.T) {
		c := testcluster.StartFixture(inner, testcluster.Options{Nodes: 3})
		createPrices(c)
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "prices", Key: []byte("tea")}).FirstErr())
		follower = stopNode(t, c, c.Nodes[0])
		for _, replicas := range [][]int32{{2}, {2, 1}} {
			_, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"prices": {0: replicas}})
			c.Must(err)
			c.AwaitImage("the assignment", func(image *metadata.Image) bool {
				return slices.Equal(image.TopicByName("prices").Partitions[0].Replicas, replicas)
			})
		}
		if returns {
			c.StartNodes(c.Nodes[0])
			c.AwaitImage("the replica's directory", func(image *metadata.Image) bool {
				return image.TopicByName("prices").Partitions[0].Directories[1] != metadata.ID{}
			})
			follower = stopNode(t, c, c.Nodes[0])
		}
		c.Kafka.Close()
		leader = stopNode(t, c, c.Nodes[1])
	})
	return follower, leader
}
