package mirror_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// These tests cover changes of a source's topic that conflict with the state of its copy.

func (c *cluster) awaitTopicConfig(topic, name, want string) {
	c.T.Helper()
	c.AwaitImage(name+"="+want, func(img *metadata.Image) bool { return img.TopicByName(topic).Configs[name] == want })
}

func TestAFailoverKnowsOfRejectedPartitions(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		cordon := func(dirs string) {
			altered, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &dirs}}, 1)
			dst.Must(err)
			dst.Must(altered[0].Err)
		}
		cordon("*")
		dst.AwaitImage("the cordon", func(img *metadata.Image) bool { return img.NodeState(1) == metadata.NodeCordoned })
		_, err := src.Admin.UpdatePartitions(src.Ctx, 2, "t")
		src.Must(err)
		src.setTopic("t", "retention.ms", "-1")
		dst.awaitTopicConfig("t", "retention.ms", "-1")

		const missing = "only 1 of the source's 2 partitions"
		dst.awaitSyncNote(missing, true)
		src.Must(src.Stop())
		dst.awaitSyncNote("cordoned", false)
		wantText(t, mirrors.Of(dst.describe()).Omissions(), missing)

		cordon("")
		src.StartAll()
		dst.awaitSyncNote(missing, false)
	})
}

func TestTheSourceCompactsATopicWhoseCopyIsTiered(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withTiering(storetest.NewMem(), 1, 0))
		dst.mirrorAll()
		for _, topic := range []string{"t", "recreated"} {
			src.CreateTopic(topic, 1, -1)
			awaitCopied(src, dst, topic)
			dst.setTopic(topic, "remote.storage.enable", "true")
		}
		_, err := src.Admin.DeleteTopic(src.Ctx, "recreated")
		src.Must(err)
		src.CreateTopic("recreated", 1, -1, "cleanup.policy=compact")
		dst.awaitState("recreated", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "recreated", true))

		src.setTopic("t", "cleanup.policy", "compact")
		dst.awaitTopicConfig("t", "retention.ms", "-1")
		dst.awaitSyncNote("delete the topic here", true)
		wantText(t, mirrors.Of(dst.describe()).Omissions(), "lacks the source's cleanup.policy")

		dst.failOver("t")
		plan, err := dst.undo(false)
		dst.Must(err)
		wantText(t, plan.GetSkipped()["t"], "tiered here")
	})
}

func TestReverseSkipsATieredTopicThatTheOtherClusterCompacts(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, withTiering(storetest.NewMem(), 1, 0), testcluster.Options{})
		from.CreateTopic("t", 1, -1, eagerTiering...)
		to.mirrorAll()
		awaitCopied(from, to, "t")
		to.failOver("t")
		to.setTopic("t", "cleanup.policy", "compact")
		plan, err := from.reverse(false)
		from.Must(err)
		wantText(t, plan.GetSkipped()["t"], "tiered here")
		if len(plan.GetStranded()) != 1 {
			t.Errorf("the records of the topic cannot be saved: %v", plan)
		}
	})
}
