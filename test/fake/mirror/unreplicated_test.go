package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestRecordsAboveTheSourcesHighWatermarkAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_PAUSE) // the verification must not depend on the mirror's notes
		a.CreateTopic("uncopied", 1, 3, "min.insync.replicas=3")
		a.stopFollowerOf("t")
		for _, topic := range []string{"t", "uncopied"} {
			a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName(topic).Partitions[0].ISR) == 2 })
			a.ProduceWith(a.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), topic, 0, "late", "writes")
		}
		expectDifference := func(when string) {
			if got := fmt.Sprint(b.verify().Differences); !strings.Contains(got, "t-0: the source has 2 offsets above its high watermark") {
				t.Errorf("differences %s the failover: %s", when, got)
			}
		}
		expectDifference("before")

		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		expectDifference("after")
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
		b.awaitSyncNote("LATE_WRITES uncopied: the source has 2 offsets", true)
	})
}

func (c *cluster) stopFollowerOf(topic string) {
	leader := c.Image().TopicByName(topic).Partitions[0].Leader
	c.Must(c.Node(leader%int32(len(c.Nodes)) + 1).Stop())
}

// A source that returns with too few replicas has new leaders, which withhold their high watermarks.
func TestRecordsAboveAWithheldHighWatermarkAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		a.stopFollowerOf("t")
		a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 2 })
		a.ProduceWith(a.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "t", 0, "late", "writes")
		time.Sleep(time.Second) // fake time, in which the remaining follower fetches them
		leader := a.Node(a.Image().TopicByName("t").Partitions[0].Leader)
		a.Must(leader.Stop())
		leader.Start()
		a.Await("the restart", leader.Ready)

		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		b.awaitSyncNote("NOT_COPIED t: the source has records that too few", true)
		o := verify.Options{AllTopics: true, Timeout: 10 * time.Second, Progress: func(*verify.Report) {}}
		_, err := verify.Run(b.Ctx, b.Kafka, mirrors.Of(b.describe()), o)
		if err == nil || !strings.Contains(err.Error(), "start the source's replicas") {
			t.Errorf("the verification returned %v, want an error with the remedy", err)
		}
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
	})
}

func TestLateWritesAreFoundBesideAnOfflinePartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		src.CreateTopic("copied", 3, 1)
		dst.mirrorAll()
		awaitCopied(src, dst, "copied")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("copied")
		src.CreateTopic("uncopied", 3, 1)
		src.Must(src.Node(3).Stop())
		for _, topic := range []string{"copied", "uncopied"} {
			ledBy := func(node int32) int {
				return slices.IndexFunc(src.Image().TopicByName(topic).Partitions, func(p *metadata.Partition) bool { return p.Leader == node })
			}
			src.Await("an offline partition", func() bool { return ledBy(metadata.NoLeader) >= 0 })
			src.Produce(topic, int32(ledBy(1)), "late")
			dst.awaitSyncNote("LATE_WRITES "+topic+": the source has 1 offset", true)
		}
	})
}

func TestUnreplicatedRecordsAreFoundBesideAnOfflinePartition(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		src.CreateTopic("t", 2, 1, "min.insync.replicas=2")
		lost := src.Image().TopicByName("t").Partitions[1].Leader
		src.assign("t", src.Image().TopicByName("t").Partitions[0].Leader, lost)
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		src.Must(src.Node(lost).Stop())
		src.AwaitImage("an offline partition and a smaller ISR", func(img *metadata.Image) bool {
			partitions := img.TopicByName("t").Partitions
			return len(partitions[0].ISR) == 1 && partitions[1].Leader == metadata.NoLeader
		})
		src.ProduceWith(src.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "t", 0, "late", "writes")
		dst.awaitSyncNote("NOT_COPIED t: the source has records that too few", true)
		dst.failOver("t")
		dst.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
		dst.awaitSyncNote("mirror reverse --save", true)
	})
}

func TestASourceThatIsAnOutdatedCopyIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")

		b.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		a.Produce("t", 0, "late")
		c.awaitSyncNote("NOT_COPIED t: the source's topic is itself a copy", true)
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		c.awaitSyncNote("BLOCKED t: the source's topic is itself a copy", true)
		b.change(clusterv1.ChangeMirror_ACTION_RESUME)
		c.awaitWritable("t")
		awaitCopied(a, c, "t")
	})
}

func TestASourceThatLacksTheSchemasOfItsCopiesIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withRegistry(), withRegistry())
		o := withRegistry()
		o.Prefix, o.Beside = "third", a.Cluster
		c := newCluster(t, o)
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		wantText(t, a.registerSchema("t-value", "payer"), `"id":1,`)
		wantText(t, b.registerSchema("local", "payee"), `"id":1,`)
		b.mirrorAll()
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")

		const problem = "t: the source's topic is itself a copy whose schemas"
		c.awaitSyncNote("NOT_COPIED "+problem, true)
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		c.awaitSyncNote("BLOCKED "+problem, true)

		m := everything()
		m.ExcludeTopics = []string{metadata.SchemaRegistryTopic}
		_, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_AlterMirror{
			AlterMirror: &adminv1.AlterMirrorRequest{Mirror: m},
		}})
		testcluster.Must(t, err)
		c.awaitWritable("t")
	})
}

func TestASourceThatHoldsBackTheOffsetsOfItsCopiesIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("jobs", 1, -1)
		a.CreateTopic("results", 1, -1)
		a.Produce("jobs", 0, "first")
		a.Produce("results", 0, "earlier")
		b.mirrorAll()
		awaitCopied(a, b, "jobs")
		awaitCopied(a, b, "results")
		c.mirrorAll()
		awaitCopied(a, c, "jobs")
		b.change(clusterv1.ChangeMirror_ACTION_PAUSE, "results")
		time.Sleep(time.Minute) // for a fetch in flight, on the fake clock
		a.Produce("results", 0, "done")
		a.setOffsetReset("workers", "earliest")
		a.receiveJob("first", kgo.AckAccept)

		b.awaitSyncNote("OFFSETS_HELD results", true)
		const problem = "jobs: the source's topic is itself a copy whose group offsets"
		c.awaitSyncNote("NOT_COPIED "+problem, true)
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "jobs")
		c.awaitSyncNote("BLOCKED "+problem, true)
		b.change(clusterv1.ChangeMirror_ACTION_RESUME, "results")
		c.awaitWritable("jobs")
		c.awaitShareStart(1)
	})
}

func TestRecordsAboveTheFirstClustersHighWatermarkAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")
		a.stopFollowerOf("t")
		a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 2 })
		a.ProduceWith(a.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "t", 0, "late")
		b.awaitSyncNote("NOT_COPIED t: the source has records that too few", true)
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		c.awaitSyncNote("BLOCKED t: the source's topic is itself a copy", true)
	})
}

func TestASourceThatCannotCreateAPartitionOfItsCopyIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "3"}})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")
		_, err := b.Admin.AlterBrokerConfigs(b.Ctx, []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: new("*")}}, 3)
		testcluster.Must(t, err)
		_, err = a.Admin.UpdatePartitions(a.Ctx, 2, "t")
		testcluster.Must(t, err)
		b.awaitSyncNote("ERROR t: ", true)
		c.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		c.awaitSyncNote("BLOCKED t: the source's topic is itself a copy whose group offsets, partitions", true)
	})
}

func TestLateWritesDuringADrillInTheSourceAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")
		b.failOver("t")
		a.Produce("t", 0, "late")
		c.awaitSyncNote("NOT_COPIED t: the source has cut this topic over", true)
	})
}

func TestAFailbackDoesNotReportItsOwnLateWritesAsTheSources(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")
		a.Produce("t", 0, "late")
		b.awaitSyncNote("LATE_WRITES t", true)
		b.change(clusterv1.ChangeMirror_ACTION_PAUSE) // it keeps the note
		_, err := a.reverse(true)
		testcluster.Must(t, err)
		time.Sleep(time.Minute) // for several passes, on the fake clock
		a.awaitSyncNote("the source has cut this topic over", false)
	})
}
