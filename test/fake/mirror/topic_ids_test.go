package mirror_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func wantSameID(src, dst *cluster, topic string) {
	src.T.Helper()
	if got, want := dst.Image().TopicByName(topic).ID, src.Image().TopicByName(topic).ID; got != want {
		src.T.Errorf("the copy of %s has the ID %s, want %s", topic, metadata.FormatID(got), metadata.FormatID(want))
	}
}

// objectsOf returns the keys that a cluster has for the first partition of a topic.
func (c *cluster) objectsOf(store objectstore.Store, topic string) (keys []string) {
	c.T.Helper()
	img := c.Image()
	for info, err := range store.List(c.Ctx, manifest.Partition{Topic: img.TopicByName(topic).ID}.Prefix(img.ClusterID())) {
		c.Must(err)
		keys = append(keys, info.Key)
	}
	return keys
}

// The source returns to an earlier state, and then has other records at the same offsets and leader epochs.
func TestResyncKeepsTheIDAndNothingElse(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		src, dst := startPair(t, testcluster.Options{}, withTiering(store, 1, 0))
		topics := []string{"plain", "tiered"}
		for _, topic := range topics {
			src.CreateTopic(topic, 1, -1)
		}
		testcluster.Must(t, src.Stop())
		revert := src.Node(1).Backup()
		src.StartAll()
		for _, topic := range topics {
			src.Produce(topic, 0, "old", "old")
		}
		dst.mirrorAll()
		awaitCopied(src, dst, topics...)
		dst.setTopic("tiered", "local.retention.bytes", "0")
		dst.setTopic("tiered", "remote.storage.enable", "true")
		dst.setTopic("tiered", "backup.exclude", "true") // a restore point would keep the objects
		dst.awaitEvicted("tiered", 2)
		oldObjects := dst.objectsOf(store, "tiered")
		offsets := kadm.Offsets{}
		offsets.Add(kadm.Offset{Topic: "plain", At: 2, LeaderEpoch: -1})
		testcluster.Must(t, dst.Admin.CommitAllOffsets(dst.Ctx, "local", offsets))
		dst.backUp()

		testcluster.Must(t, src.Stop())
		revert()
		src.StartAll()
		for _, topic := range topics {
			src.Produce(topic, 0, "new")
			src.Produce(topic, 0, "newer", "newest")
		}
		for _, topic := range topics {
			dst.awaitState(topic, clusterv1.MirrorState_MIRROR_STATE_STOPPED)
			testcluster.Must(t, mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, topic, true))
			awaitSameOffsets(src, dst, topic)
			wantSameID(src, dst, topic)
		}
		dst.awaitEvicted("tiered", 3)
		dst.backUp()
		dst.restoreTopic("plain", "restored")
		for _, topic := range append(topics, "restored") {
			dst.wantCommittedKeys(topic, "new", "newer", "newest")
		}
		fetched, err := dst.Admin.FetchOffsets(dst.Ctx, "local")
		testcluster.Must(t, err)
		if o := fetched["plain"][0]; o.At > 0 {
			t.Errorf("a group skips the new records below offset %d", o.At)
		}
		dst.Await("the deletion of the old objects", func() bool {
			return !slices.ContainsFunc(dst.objectsOf(store, "tiered"), func(key string) bool { return slices.Contains(oldObjects, key) })
		})
	})
}

// Broker 3 is down while its topic is deleted and returns, and is then assigned a replica of the new topic. Its old log
// ends at an offset and a leader epoch that the new log has too.
func TestABrokerThatMissedTheReturnOfAnIDDiscardsItsLog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		o := testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "2"}}
		src, dst := startPair(t, testcluster.Options{}, o)
		src.CreateTopic("t", 1, -1)
		testcluster.Must(t, src.Stop())
		revert := src.Node(1).Backup()
		src.StartAll()
		src.Produce("t", 0, "old")
		dst.mirrorAll()
		dst.AwaitImage("the copy", func(img *metadata.Image) bool { return img.TopicByName("t") != nil })
		dst.assign("t", 1, 2, 3)
		awaitCopied(src, dst, "t")
		testcluster.Must(t, dst.Node(3).Stop())

		testcluster.Must(t, src.Stop())
		revert()
		src.StartAll()
		src.Produce("t", 0, "new")
		deleted, err := dst.Admin.DeleteTopic(dst.Ctx, "t")
		testcluster.Must(t, err)
		dst.AwaitImage("the return of the ID", func(img *metadata.Image) bool {
			return img.Retired(metadata.ID(deleted.ID)) != nil && img.TopicByName("t") != nil
		})
		wantSameID(src, dst, "t")
		awaitCopied(src, dst, "t")
		dst.assign("t", 1, 2, 3)
		dst.StartNodes(dst.Node(3))
		dst.AwaitImage("the full ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 3 })
		testcluster.Must(t, differences(src, dst, "t"))
	})
}

// assign starts to move the first partition of a topic.
func (c *cluster) assign(topic string, brokers ...int32) {
	c.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, brokers)
	resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	c.Must(err)
	c.Must(resp.Error())
	c.AwaitImage("the new replicas", func(img *metadata.Image) bool {
		return len(img.TopicByName(topic).Partitions[0].Replicas) == len(brokers)
	})
}

func TestANewTopicIDIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("kept", 1, -1)
		src.CreateTopic("grown", 1, -1)
		dst.mirrorAll()
		awaitCopied(src, dst, "kept", "grown")
		wantSameID(src, dst, "kept")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("kept", "grown")
		_, err := dst.Admin.CreatePartitions(dst.Ctx, 1, "grown")
		testcluster.Must(t, err)
		_, err = dst.Admin.DeleteTopics(dst.Ctx, "kept", "grown")
		testcluster.Must(t, err)
		testcluster.Must(t, mirrors.Delete(dst.Ctx, dst.Kafka, mirrorName))

		if risks := dst.dryRun().GetRisks(); len(risks) != 1 || !slices.Equal(risks[0].GetTopics(), []string{"grown"}) {
			t.Errorf("the risks are %v", risks)
		}
		dst.mirrorAll()
		awaitCopied(src, dst, "kept", "grown")
		for _, topic := range mirrors.Of(dst.describe()).Topics {
			if topic.NewTopicID != (topic.Name == "grown") {
				t.Errorf("topic %s has a new ID: %t", topic.Name, topic.NewTopicID)
			}
		}
	})
}
