package replication

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// offsetsReplicas returns how many replicas in sync the partitions of __consumer_offsets have at least; 0 without the topic.
func (c *clientCluster) offsetsReplicas() int {
	c.T.Helper()
	topics, err := c.Admin.ListTopics(c.Ctx, group.Topic)
	c.Must(err)
	least := 0
	for i, p := range topics[group.Topic].Partitions.Sorted() {
		if n := min(len(p.Replicas), len(p.ISR)); i == 0 || n < least {
			least = n
		}
	}
	return least
}

// The offsets of groups in a cluster that was upgraded are on one node each. They get copies while the groups go on.
func TestOffsetsOfGroupsGetCopies(t *testing.T) {
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		compact := "compact"
		_, err := c.Admin.CreateTopic(c.Ctx, 12, 1, map[string]*string{"cleanup.policy": &compact}, group.Topic)
		c.Must(err)
		groups := []string{"a", "b", "c", "d", "e"}
		commit := func(at int64) {
			t.Helper()
			for _, g := range groups {
				offsets := kadm.Offsets{}
				offsets.AddOffset("t", 0, at, -1)
				answers, err := c.Admin.CommitOffsets(c.Ctx, g, offsets)
				if err == nil {
					err = answers.Error()
				}
				if err != nil {
					t.Fatalf("group %s, offset %d: %v", g, at, err)
				}
			}
		}
		at, began := int64(0), time.Now()
		for ; c.offsetsReplicas() < 3; at++ {
			commit(at)
			if time.Since(began) > time.Minute {
				t.Fatal("no three replicas within a minute")
			}
			time.Sleep(10 * time.Millisecond)
		}
		t.Logf("%d commits of each group in %v", at, time.Since(began))
		c.Nodes[0].Kill()
		time.Sleep(time.Second)
		k := c.Client("another") // one that does not remember a coordinator on that node
		defer k.Close()
		c.Admin = kadm.NewClient(k)
		for _, g := range groups {
			offsets, err := c.Admin.FetchOffsets(c.Ctx, g)
			for began := time.Now(); err != nil && time.Since(began) < 10*time.Second; { // the client may ask the dead node first
				time.Sleep(100 * time.Millisecond)
				offsets, err = c.Admin.FetchOffsets(c.Ctx, g)
			}
			c.Must(err)
			if o, _ := offsets.Lookup("t", 0); o.At != at-1 {
				t.Errorf("group %s is at %d after the loss of a node, and %d was committed", g, o.At, at-1)
			}
		}
		commit(at)
	})
}

// A group comes to a new cluster before all of its nodes do.
func TestOffsetsTopicOfANewCluster(t *testing.T) {
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		c.Nodes[1].Kill()
		c.Nodes[2].Kill()
		c.Nodes[2].Start()
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, 1, -1)
		c.CreateTopic("t", 1, 3)
		_, err := c.Admin.CommitOffsets(c.Ctx, "g", offsets)
		c.Must(err)
		c.Nodes[1].Start()
		c.Must(c.AwaitReady(c.Ctx))
		for began := time.Now(); c.offsetsReplicas() < 3; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("no three replicas within a minute")
			}
		}
		topics, err := c.Admin.ListTopics(c.Ctx, group.Topic)
		c.Must(err)
		for _, p := range topics[group.Topic].Partitions {
			if slices.Sort(p.Replicas); !slices.Equal(p.Replicas, []int32{1, 2, 3}) {
				t.Errorf("partition %d has the replicas %v", p.Partition, p.Replicas)
			}
		}
	})
}

// Who takes replicas of the offsets off a node, to stop it for good, does not find them there again.
func TestOffsetsOfGroupsLeaveANode(t *testing.T) {
	testcluster.SkipShort(t)
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, 1, -1)
		c.CreateTopic("t", 1, 3)
		_, err := c.Admin.CommitOffsets(c.Ctx, "g", offsets)
		c.Must(err)
		for began := time.Now(); c.offsetsReplicas() < 3; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("no three replicas within a minute")
			}
		}
		time.Sleep(5 * time.Second)
		topics, err := c.Admin.ListTopics(c.Ctx, group.Topic)
		c.Must(err)
		var req kadm.AlterPartitionAssignmentsReq
		for _, p := range topics[group.Topic].Partitions {
			req.Assign(group.Topic, p.Partition, []int32{1, 2})
		}
		answers, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
		c.Must(err)
		c.Must(answers.Error())
		for _, when := range []string{"they left a node", "another node was restarted"} {
			time.Sleep(30 * time.Second)
			if n := c.offsetsReplicas(); n != 2 {
				t.Errorf("half a minute after %s there are %d replicas", when, n)
			}
			c.Nodes[0].Kill()
			time.Sleep(3 * time.Second)
			c.Nodes[0].Start()
			c.Must(c.AwaitReady(c.Ctx))
		}
	})
}

// The node that is to coordinate a group has a damaged log of it. It repairs the log from another node, and the group is served.
func TestDamagedOffsetsOfGroups(t *testing.T) {
	testcluster.SkipShort(t)
	onThreeNodes(t, testcluster.Options{Properties: map[string]string{
		"offsets.topic.num.partitions": "1", "offsets.topic.segment.bytes": "1048576",
	}}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		const last = 300
		for at := range int64(last + 1) {
			offsets := kadm.Offsets{}
			offsets.Add(kadm.Offset{Topic: "t", At: at, LeaderEpoch: -1, Metadata: strings.Repeat("m", 4000)})
			answers, err := c.Admin.CommitOffsets(c.Ctx, "g", offsets)
			c.Must(err)
			c.Must(answers.Error())
		}
		for c.offsetsReplicas() < 3 {
			time.Sleep(10 * time.Millisecond)
		}
		n := c.Nodes[c.partition(group.Topic).Leader-1]
		files, err := n.Disk().ReadDir("/data/" + group.Topic + "-0")
		c.Must(err)
		var segments []string
		for _, f := range files {
			if strings.HasSuffix(f.Name, ".log") {
				segments = append(segments, f.Name)
			}
		}
		slices.Sort(segments)
		f, err := n.Disk().OpenReadWrite("/data/" + group.Topic + "-0/" + segments[1])
		c.Must(err)
		_, err = f.WriteAt([]byte{'n'}, 200)
		c.Must(errors.Join(err, f.Close()))
		c.Must(n.Stop())
		n.Start()
		c.Must(c.AwaitReady(c.Ctx))
		wait.For(t, "the repair", func() error {
			if c.Counter("chronik_log_repaired_ranges_total") == 0 || c.offsetsReplicas() < 3 {
				return errors.New("the log is still corrupt")
			}
			return nil
		})
		offsets, err := c.Admin.FetchOffsets(c.Ctx, "g")
		c.Must(err)
		if o, _ := offsets.Lookup("t", 0); o.At != last {
			t.Errorf("the group is at %d, and %d was committed", o.At, last)
		}
	})
}
