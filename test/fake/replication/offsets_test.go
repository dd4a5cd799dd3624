package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// offsetsCluster has a topic "t" and an offsets topic with one partition.
type offsetsCluster struct {
	*clientCluster
	topicID     [16]byte
	coordinator int32
}

func withOffsetsTopic(t *testing.T, minISR string, test func(t *testing.T, c *offsetsCluster)) {
	t.Helper()
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		configs := map[string]*string{"cleanup.policy": kmsg.StringPtr("compact"), "min.insync.replicas": &minISR}
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, configs, group.Topic)
		c.Must(err)
		time.Sleep(time.Second)
		test(t, &offsetsCluster{clientCluster: c, topicID: c.id("t"), coordinator: c.partition(group.Topic).Leader})
	})
}

func (c *offsetsCluster) commit(id string, offset int64) error {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = id
	req.Topics = []kmsg.OffsetCommitRequestTopic{{TopicID: c.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return kerr.ErrorForCode(ask[*kmsg.OffsetCommitResponse](c.clientCluster, c.coordinator, req).Topics[0].Partitions[0].ErrorCode)
}

func (c *offsetsCluster) fetch(id string) (int64, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = id, []kmsg.OffsetFetchRequestGroupTopic{{TopicID: c.topicID, Partitions: []int32{0}}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, g)
	resp := ask[*kmsg.OffsetFetchResponse](c.clientCluster, c.coordinator, req).Groups[0]
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].Offset, nil
}

func (c *offsetsCluster) want(id string, offset int64) {
	c.T.Helper()
	if got, err := c.fetch(id); got != offset || err != nil {
		c.T.Errorf("group %s is at %d, want %d; error: %v", id, got, offset, err)
	}
}

// exported returns the coordinator's samples of kafka_consumergroup_current_offset.
func (c *offsetsCluster) exported() (offsets []float64) {
	families, err := c.Nodes[c.coordinator-1].Series().Gather()
	c.Must(err)
	for _, f := range families {
		if f.GetName() == "kafka_consumergroup_current_offset" {
			for _, m := range f.GetMetric() {
				offsets = append(offsets, m.GetGauge().GetValue())
			}
		}
	}
	return offsets
}

// A coordinator that reaches the quorum still responds below the min ISR.
func TestUncommittedOffsetsAreNotReturned(t *testing.T) {
	withOffsetsTopic(t, "3", func(t *testing.T, c *offsetsCluster) {
		c.Must(c.commit("g", 10))
		c.cutFromPeers(c.coordinator%3 + 1)
		if err := c.commit("g", 20); err == nil {
			t.Fatal("a commit succeeded below the min ISR")
		}
		c.want("g", 10)
		if got := c.exported(); len(got) != 1 || got[0] != 10 {
			t.Errorf("the metrics have the offsets %v, want 10", got)
		}
	})
}

// A coordinator that takes over below the min ISR cannot tell whether the end of its log was acknowledged.
func TestInheritedOffsetsAreNotReturned(t *testing.T) {
	withOffsetsTopic(t, "3", func(t *testing.T, c *offsetsCluster) {
		c.Must(c.commit("idle", 5))
		c.Must(c.commit("busy", 10))
		time.Sleep(time.Second)
		dead := c.Nodes[c.coordinator%3]
		c.Net.Isolate(dead.Name)
		if err := c.commit("busy", 20); err == nil {
			t.Fatal("a commit succeeded below the min ISR")
		}
		dead.Kill()
		c.Heal()
		c.Must(c.Nodes[c.coordinator-1].Stop())
		c.Nodes[c.coordinator-1].Start()
		time.Sleep(10 * time.Second)
		c.coordinator = c.leaderOtherThan(dead.ID, group.Topic)

		c.want("idle", 5)
		var rejection *kerr.Error
		if got, err := c.fetch("busy"); !errors.As(err, &rejection) || !rejection.Retriable {
			t.Errorf("the group with an undecided commit is at %d, error %v; want a retriable error", got, err)
		}
		dead.Start()
		c.Must(c.AwaitReady(c.Ctx))
		time.Sleep(10 * time.Second)
		c.coordinator = c.partition(group.Topic).Leader
		c.want("busy", 20)
	})
}
