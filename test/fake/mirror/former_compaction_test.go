package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A discarded record has replaced a mirrored one, and no setting reveals that any longer.
func TestAFailbackRestoresWhatATemporaryCompactionRemoved(t *testing.T) {
	tier := func(c *cluster) {
		c.setTopic("t", "remote.storage.enable", "true")
		c.setTopic("t", "local.retention.bytes", "0")
		c.awaitEvicted("t", 3)
	}
	for name, afterCompaction := range map[string]func(*cluster){
		"same replica": func(*cluster) {},
		"new replica":  func(c *cluster) { c.moveToOtherNode("t") },
		"tiered":       tier,
		"tiered, then new replica": func(c *cluster) {
			tier(c)
			c.moveToOtherNode("t")
		},
		"new replica, restarted, then tiered": func(c *cluster) {
			c.moveToOtherNode("t")
			leader := c.Node(c.Image().TopicByName("t").Partitions[0].Leader)
			c.Must(leader.Stop())
			leader.Start()
			c.Await("the restart", leader.Ready)
			tier(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				store := storetest.NewMem()
				options := withTiering(store, 2, 0)
				options.Properties["log.cleaner.backoff.ms"] = "200"
				a, b := startPair(t, options, withTiering(store, 1, 0))
				a.CreateTopic("t", 1, 1, "segment.ms=500", "min.cleanable.dirty.ratio=0")
				a.Produce("t", 0, "first")
				a.Produce("t", 0, "replaced")
				a.Produce("t", 0, "kept")
				b.mirrorAll()
				awaitCopied(a, b, "t")
				b.failOver("t")
				b.Produce("t", 0, "new")
				a.setTopic("t", "cleanup.policy", "compact")
				a.Produce("t", 0, "replaced")
				wait.For(t, "the compaction", func() error {
					a.Produce("t", 0, "filler")
					if keys := a.committedKeys("t"); keys[1] != "kept" {
						return fmt.Errorf("the keys are %q", keys)
					}
					return nil
				})
				a.setTopic("t", "cleanup.policy", "delete")
				afterCompaction(a)

				plan, err := a.reverse(false)
				a.Must(err)
				if got := plan.GetTopics()[0].GetFormerlyCompacted(); !slices.Equal(got, []int32{0}) {
					t.Errorf("the preview empties the partitions %v, want partition 0", got)
				}
				_, err = a.reverse(true)
				a.Must(err)
				awaitSameOffsets(b, a, "t")
				a.wantCommittedKeys("t", "first", "replaced", "kept", "new")
			})
		})
	}
}

// Neither the metadata nor a gap between batches reveals the compaction.
func TestAFailbackRestoresWhatADefaultCompactionRemovedFromABatch(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 2, Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}, testcluster.Options{})
		setDefault := func(policy string) {
			results, err := a.Admin.AlterBrokerConfigs(a.Ctx, []kadm.AlterConfig{{Name: "log.cleanup.policy", Value: &policy}})
			a.Must(err)
			a.Must(results[0].Err)
		}
		a.CreateTopic("t", 1, 1, "segment.ms=500", "min.cleanable.dirty.ratio=0")
		a.ProduceWith(a.NewClient(kgo.ProducerLinger(time.Second)), "t", 0, "first", "replaced", "kept")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")
		setDefault("compact")
		a.Produce("t", 0, "replaced")
		fillers := 0
		a.Await("the compaction", func() bool {
			fillers++
			a.Produce("t", 0, fmt.Sprint(fillers))
			return a.committedKeys("t")[1] == "kept"
		})
		setDefault("delete")
		a.moveToOtherNode("t")

		_, err := a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "t")
		a.wantCommittedKeys("t", "first", "replaced", "kept")
	})
}

// moveToOtherNode moves the only replica of a topic in a cluster of two nodes.
func (c *cluster) moveToOtherNode(topic string) {
	c.T.Helper()
	to := []int32{3 - c.Image().TopicByName(topic).Partitions[0].Leader}
	moved, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: to}})
	c.Must(err)
	c.Must(moved.Error())
	c.AwaitImage("the move", func(img *metadata.Image) bool { return slices.Equal(img.TopicByName(topic).Partitions[0].Replicas, to) })
}

func TestAFailbackRestoresWhatAnAbortedTransactionReplacedInATieredLog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		options := withTiering(store, 1, 0)
		options.Properties["log.cleaner.backoff.ms"] = "200"
		a, b := startPair(t, options, withTiering(store, 1, 0))
		a.CreateTopic("t", 1, 1, "segment.ms=500", "min.cleanable.dirty.ratio=0")
		a.Produce("t", 0, "first", "replaced")
		open := a.beginTransaction("open", "t", "replaced")
		b.mirrorAll()
		awaitSameOffsets(a, b, "t")
		b.failOver("t")
		time.Sleep(time.Second) // the marker starts a segment, so compaction ends at the point
		a.Must(open.EndTransaction(a.Ctx, kgo.TryCommit))
		a.setTopic("t", "segment.ms", "600000000")
		a.setTopic("t", "cleanup.policy", "compact")
		a.Await("the compaction", func() bool { return a.Node(1).Node().Replicas().Directories().Log("t", 0).CleanPoint() == 3 })
		a.setTopic("t", "cleanup.policy", "delete")
		a.setTopic("t", "remote.storage.enable", "true")
		a.setTopic("t", "local.retention.bytes", "0")
		a.awaitEvicted("t", 3)

		plan, err := a.reverse(false)
		a.Must(err)
		if got := plan.GetTopics()[0].GetFormerlyCompacted(); !slices.Equal(got, []int32{0}) {
			t.Errorf("the preview empties the partitions %v, want partition 0", got)
		}
		_, err = a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "t")
		a.wantCommittedKeys("t", "first", "replaced")
	})
}

func TestAnUndoKeepsACopyWithTheGapsOfItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}, testcluster.Options{})
		a.CreateTopic("t", 1, 1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0")
		a.Produce("t", 0, "first")
		a.Await("a gap", func() bool {
			a.Produce("t", 0, "replaced")
			return a.Node(1).Node().Replicas().Directories().Log("t", 0).CleanPoint() > 4
		})
		a.setTopic("t", "segment.ms", "600000000")
		b.mirrorAll()
		awaitSameOffsets(a, b, "t")
		a.setTopic("t", "cleanup.policy", "delete")
		b.AwaitImage("the new policy", func(img *metadata.Image) bool { return img.TopicByName("t").Configs["cleanup.policy"] == "delete" })
		b.failOver("t")
		plan, err := b.undo(false)
		b.Must(err)
		if got := plan.GetTopics()[0].GetFormerlyCompacted(); len(got) > 0 {
			t.Errorf("the preview empties the partitions %v, want none", got)
		}
	})
}

func TestAFailbackKeepsALogThatStartsInsideABatch(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 2}, testcluster.Options{})
		a.CreateTopic("t", 1, 1)
		a.ProduceWith(a.NewClient(kgo.ProducerLinger(time.Second)), "t", 0, "deleted", "kept")
		a.Must(a.deleteBefore("t", 1))
		a.moveToOtherNode("t")
		b.mirrorAll()
		awaitSameOffsets(a, b, "t")
		b.failOver("t")
		plan, err := a.reverse(false)
		a.Must(err)
		if got := plan.GetTopics()[0].GetFormerlyCompacted(); len(got) > 0 {
			t.Errorf("the preview empties the partitions %v, want none", got)
		}
	})
}

func TestAnUndoStopsATopicWhoseSourceHasPurgedATombstoneDuringTheDrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}, testcluster.Options{})
		a.CreateTopic("t", 1, 1, "segment.ms=500", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1000")
		a.Produce("t", 0, "erased", "kept")
		b.mirrorAll()
		b.AwaitImage("a stored lag", func(img *metadata.Image) bool {
			topic := img.TopicByName("t")
			return topic != nil && topic.Partitions[0].Mirror().GetProgress().GetSyncedMs() > 0
		})
		b.failOver("t")
		a.setTopic("t", "cleanup.policy", "compact")
		a.Must(a.NewClient().ProduceSync(a.Ctx, &kgo.Record{Topic: "t", Key: []byte("erased")}).FirstErr())
		a.Await("the purge", func() bool {
			a.Produce("t", 0, "filler")
			return !slices.Contains(a.committedKeys("t"), "erased")
		})
		a.setTopic("t", "cleanup.policy", "delete")

		for range 2 { // another drill does not hide the gap
			_, err := b.undo(true)
			b.Must(err)
			b.AwaitImage("the stop", func(img *metadata.Image) bool {
				origin := img.TopicByName("t").Mirror
				return origin.GetState() == clusterv1.MirrorState_MIRROR_STATE_STOPPED && strings.Contains(origin.GetReason(), "a tombstone")
			})
			b.failOver("t")
		}
	})
}
