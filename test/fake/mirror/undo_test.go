package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (c *cluster) undo(accept bool, topics ...string) (*adminv1.ReverseMirrorResponse, error) {
	return mirrors.Undo(c.Ctx, c.Kafka, &adminv1.UndoCutoverRequest{Mirror: mirrorName, Topics: topics, Accept: accept})
}

func (c *cluster) failOver(topics ...string) {
	c.T.Helper()
	c.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
	c.awaitWritable(topics...)
}

// losses returns a line for each partition that loses or regains records.
func (c *cluster) losses(plan *adminv1.ReverseMirrorResponse, undecided losses.Outcome) string {
	c.T.Helper()
	clusters := &losses.Clusters{
		Kafka: c.Kafka, Mirror: mirrorName, OtherID: plan.GetSourceClusterId(), Undecided: undecided, Timeout: time.Minute, Progress: func(int) {},
	}
	var lines strings.Builder
	for _, t := range append(plan.GetTopics(), plan.GetStranded()...) {
		discards, err := mirrors.Discards(c.Ctx, c.Admin, []*adminv1.ReverseMirrorResponse_Topic{t})
		c.Must(err)
		for _, d := range discards {
			var values []string
			save := func(r *kgo.Record) error {
				values = append(values, string(r.Value))
				return nil
			}
			p := clusters.Partition(t, d)
			read, err := p.Read(c.Ctx, save)
			c.Must(err)
			c.Must(p.ReadDeleted(c.Ctx, read, save))
			revived := read.Revived + d.Returning
			if d.Recopied {
				keys, err := p.ReadKeys(c.Ctx, read, save)
				c.Must(err)
				revived += keys.Revived
			}
			_, err = p.ReadRemoved(c.Ctx, read, save)
			c.Must(err)
			if len(values) > 0 || revived > 0 {
				fmt.Fprintf(&lines, "%s-%d loses %v and revives %d\n", d.Topic, d.Partition, values, revived)
			}
		}
	}
	return lines.String()
}

func TestAFailbackShowsEveryLoss(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		topics := []string{"expired", "grown", "paid", "recreated", "trimmed-here", "trimmed-there"}
		for _, topic := range topics {
			a.CreateTopic(topic, 1, -1)
			a.Produce(topic, 0, "old")
			a.Produce(topic, 0, "shared")
		}
		committed := a.beginTransaction("txn", "paid", "before")
		b.mirrorAll()
		awaitCopied(a, b, topics...)
		b.failOver(topics...)

		a.ProduceWith(committed, "paid", 0, "after")
		testcluster.Must(t, committed.EndTransaction(a.Ctx, kgo.TryCommit))
		a.expectCommitted("paid", "old", "shared", "before", "after")
		_, err := a.Admin.UpdatePartitions(a.Ctx, 2, "grown")
		testcluster.Must(t, err)
		a.ProduceWith(a.NewClient(), "grown", 1, "added")
		_, err = a.Admin.DeleteTopic(a.Ctx, "recreated")
		testcluster.Must(t, err)
		for _, topic := range []string{"recreated", "late", "twice"} {
			a.CreateTopic(topic, 1, -1)
			a.ProduceWith(a.NewClient(), topic, 0, "new")
		}
		b.CreateTopic("twice", 1, -1)
		testcluster.Must(t, a.deleteBefore("trimmed-here", 2))
		testcluster.Must(t, b.deleteBefore("trimmed-there", 1))
		b.Produce("expired", 0, "missed", "kept")
		testcluster.Must(t, b.deleteBefore("expired", 3))
		b.awaitSyncNote("LATE_WRITES paid: the source has 2 offsets that this cluster lacks", true)

		plan, err := a.reverse(false)
		testcluster.Must(t, err)
		want := "expired-0 loses [old shared] and revives 0\n" +
			"paid-0 loses [before after] and revives 0\n" +
			"trimmed-here-0 loses [] and revives 2\n" +
			"trimmed-there-0 loses [old] and revives 0\n" +
			"grown-1 loses [added] and revives 0\n" +
			"recreated-0 loses [new] and revives 0\n" +
			"twice-0 loses [new] and revives 0\n"
		if got := a.losses(plan, losses.Aborted); got != want {
			t.Errorf("the preview has\n%swant\n%s", got, want)
		}
		wantText(t, plan.GetLocalOnly(), `^\[late\]$`)
		wantText(t, plan.GetSkipped(), "twice:the other cluster has an unrelated topic")

		_, err = a.reverse(true)
		testcluster.Must(t, err)
		b.Produce("paid", 0, "later")
		awaitCopied(b, a, "expired", "paid", "trimmed-here", "trimmed-there")
		a.expectCommitted("paid", "old", "shared", "later")
		b.awaitSyncNote("LATE_WRITES paid", false)
		_, err = b.undo(true, "paid")
		wantText(t, err, "the source has become a copy of this cluster")
	})
}

func TestAFailbackShowsRecordsAboveTheHighWatermark(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, 3, "min.insync.replicas=3")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.failOver("t")
		plan, err := a.reverse(false)
		a.Must(err)

		producer := a.NewClient(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
		a.ProduceWith(producer, "t", 0, "replicated")
		wait.For(t, "the high watermark", func() error { return wantDiscard(a, plan, 2, 0) })
		a.Node(a.Image().TopicByName("t").Partitions[0].Leader%3 + 1).Kill()
		a.ProduceWith(producer, "t", 0, "acknowledged")
		wait.For(t, "the unreplicated record", func() error { return wantDiscard(a, plan, 2, 1) })
	})
}

func wantDiscard(c *cluster, plan *adminv1.ReverseMirrorResponse, end, unreplicated int64) error {
	discards, err := mirrors.Discards(c.Ctx, c.Admin, plan.GetTopics())
	if err == nil && (discards[0].End != end || discards[0].Unreplicated != unreplicated) {
		return fmt.Errorf("the preview has %+v", discards[0])
	}
	return err
}

func TestAFailbackSkipsATopicThatTheOtherClusterHasLostRecordsOf(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"default.replication.factor": "2", "min.insync.replicas": "1", "unclean.leader.election.enable": "true",
		}})
		a.CreateTopic("t", 1, -1, "cleanup.policy=compact")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		p := b.Image().TopicByName("t").Partitions[0]
		leader, stale := b.Node(p.Leader), b.Node(p.Replicas[1-slices.Index(p.Replicas, p.Leader)])
		stale.Kill()
		b.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 1 })
		a.Produce("t", 0, "lost")
		awaitCopied(a, b, "t")
		b.failOver("t")
		leader.Kill()
		stale.Start()
		b.AwaitImage("the unclean election", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Leader == stale.ID })
		b.StartAll()

		for _, log := range []string{"short", "grown back"} {
			var plan *adminv1.ReverseMirrorResponse
			wait.For(t, "the failback", func() (err error) {
				plan, err = a.reverse(true)
				return err
			})
			wantText(t, plan.GetSkipped()["t"], "has lost offsets 1 to 1 of partition 0")
			if got, want := a.losses(plan, losses.Aborted), "t-0 loses [lost] and revives 0\n"; got != want {
				t.Fatalf("with a log that is %s, the preview has %q, want %q", log, got, want)
			}
			b.ProduceWith(b.NewClient(), "t", 0, "new", "newer")
		}
		a.expectCommitted("t", "shared", "lost")

		_, err := a.Admin.UpdatePartitions(a.Ctx, 2, "t")
		a.Must(err)
		plan, err := a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSkipped()["t"], "it has 2 partitions here")
		wantText(t, plan.GetStranded()[0].GetPoints()[0].GetOffset(), "^1$")
	})
}

func TestLateWritesIncludeNewTopicsAndPartitions(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("grown", 1, -1)
		b.mirrorAll()
		awaitCopied(a, b, "grown")
		b.failOver("grown")
		for _, c := range []*cluster{b, a} {
			_, err := c.Admin.UpdatePartitions(c.Ctx, 2, "grown")
			testcluster.Must(t, err)
			c.ProduceWith(c.NewClient(), "grown", 1, "separate")
			c.CreateTopic("twice", 1, -1)
			c.Produce("twice", 0, "separate")
		}
		a.CreateTopic("late", 1, -1)
		a.Produce("late", 0, "a", "b")
		b.CreateTopic("new", 1, -1)
		b.Produce("new", 0, "a")
		b.awaitSyncNote("LATE_WRITES grown: the source has 1 offset", true)
		b.awaitSyncNote("LATE_WRITES twice: the source has 1 offset", true)
		b.awaitSyncNote("LATE_WRITES late: the source has 2 offsets", true)
		a.Must(a.deleteBefore("late", 1))
		b.awaitSyncNote("LATE_WRITES late: the source has 1 offset", true)

		b.Produce("grown", 0, "new")
		_, err := a.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(b, a, "grown", "new")
		b.awaitSyncNote("LATE_WRITES grown", false)

		// The failback has left these topics as they were.
		a.CreateTopic("after", 1, -1)
		a.Produce("after", 0, "a")
		a.Produce("late", 0, "c", "d")
		b.awaitSyncNote("LATE_WRITES late: the source has 3 offsets", true)
		a.Must(a.deleteBefore("late", 4))
		_, err = a.Admin.DeleteTopic(a.Ctx, "twice")
		a.Must(err)
		b.awaitSyncNote("LATE_WRITES", false)
	})
}

func TestTheLastStepOfAFailbackNamesTheUnprotectedTopics(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		topics := []string{"intact", "recreated", "skipped"}
		for _, topic := range topics {
			a.CreateTopic(topic, 1, -1)
		}
		b.mirrorAll()
		awaitCopied(a, b, topics...)
		b.failOver(topics...)
		_, err := a.Admin.UpdatePartitions(a.Ctx, 2, "skipped")
		a.Must(err)
		_, err = a.reverse(true)
		a.Must(err)
		awaitCopied(b, a, "intact", "recreated")
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitWritable("intact", "recreated")
		_, err = a.Admin.DeleteTopic(a.Ctx, "recreated")
		a.Must(err)
		a.CreateTopic("recreated", 1, -1)
		a.ProduceWith(a.NewClient(), "recreated", 0, "live")

		plan, err := b.reverse(true)
		b.Must(err)
		wantText(t, plan.GetSkipped(), "recreated:the other cluster has recreated it.* skipped:its latest cutover was to this cluster")
		wantText(t, plan.GetCutOver(), `^\[skipped\]$`)
		b.awaitSyncNote("CONFLICT recreated", true)
		plan, err = a.reverse(false)
		a.Must(err)
		wantText(t, plan.GetSkipped(), "recreated:the other cluster has an unrelated topic of this name; if the applications use that one")
	})
}

func TestADrillIsUndone(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		topics := []string{"compacted", "idle", "t"}
		src.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		src.CreateTopic("idle", 1, -1)
		src.CreateTopic("t", 1, -1)
		src.Produce("compacted", 0, "shared")
		src.Produce("t", 0, "shared")
		src.commitOffset("group", "t", 0)
		dst.mirrorAll()
		dst.awaitOffset("group", "t", 0)
		open := src.beginTransaction("txn", "t", "revived")
		awaitCopied(src, dst, topics...)
		dst.failOver(topics...)

		testcluster.Must(t, open.EndTransaction(src.Ctx, kgo.TryCommit))
		src.Produce("t", 0, "real")
		src.commitOffset("group", "t", 1)
		dst.ProduceWith(dst.NewClient(), "compacted", 0, "drill")
		dst.ProduceWith(dst.NewClient(), "t", 0, "drill")
		dst.commitOffset("group", "t", 4)
		src.CreateTopic("new", 1, -1)
		dst.awaitSyncNote("LATE_WRITES t", true)

		plan, err := dst.undo(false)
		testcluster.Must(t, err)
		want := "compacted-0 loses [drill] and revives 0\nt-0 loses [drill] and revives 1\n"
		if got := dst.losses(plan, losses.Open); got != want || dst.Image().TopicByName("t").ReadOnly() {
			t.Fatalf("the preview has\n%swant no change and\n%s", got, want)
		}
		_, err = dst.undo(true)
		testcluster.Must(t, err)
		awaitCopied(src, dst, append(topics, "new")...)
		dst.expectCommitted("t", "shared", "revived", "real")
		dst.awaitOffset("group", "t", 1)
		dst.awaitSyncNote("LATE_WRITES", false)

		// The real failover and its failback follow.
		dst.failOver(topics...)
		src.Produce("t", 0, "lost")
		dst.ProduceWith(dst.NewClient(), "t", 0, "kept")
		_, err = src.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(dst, src, topics...)
		src.expectCommitted("t", "shared", "revived", "real", "kept")
	})
}

func TestAShareGroupOfTheStandbyReceivesTheRecordsThatReplaceADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "jobs")
		dst.setOffsetReset("workers", "earliest")
		dst.work(0)
		dst.failOver("jobs")
		dst.ProduceWith(dst.NewClient(), "jobs", 0, "drill")
		dst.work(1)

		_, err := dst.undo(true)
		testcluster.Must(t, err)
		src.Produce("jobs", 0, "real", "later")
		awaitCopied(src, dst, "jobs")
		dst.setOffsetReset("workers", "latest") // the group must keep its position instead of starting again
		dst.work(1)
	})
}

func TestAnUndoCopiesATopicAgainThatTheDrillHasCompacted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		setPolicy := func(policy string) {
			results, err := dst.Admin.AlterTopicConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, "t")
			testcluster.Must(t, err)
			testcluster.Must(t, results[0].Err)
		}
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		setPolicy("compact")
		setPolicy("delete")
		_, err := dst.undo(true, "t")
		wantText(t, err, "compaction may have removed records")

		setPolicy("compact")
		_, err = dst.undo(true, "t")
		testcluster.Must(t, err)
		dst.AwaitImage("the source's policy", func(img *metadata.Image) bool { return img.TopicByName("t").Configs["cleanup.policy"] == "delete" })
		awaitCopied(src, dst, "t")
	})
}

func TestAnUndoRevertsTheOffsetsOfTheDrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		for _, topic := range []string{"copied", "drilled"} {
			src.CreateTopic(topic, 1, -1)
			src.Produce(topic, 0, "a", "b", "c")
		}
		src.commitOffset("app", "drilled", 1)
		src.commitOffset("feeder", "copied", 1)
		src.commitOffset("moved", "copied", 1)
		dst.mirrorAll()
		dst.awaitOffset("app", "drilled", 1)
		dst.awaitOffset("feeder", "copied", 1)
		dst.awaitOffset("moved", "copied", 1)
		dst.commitOffset("moved", "copied", 2)
		dst.commitOffset("native", "drilled", 2)
		time.Sleep(time.Second)

		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "drilled")
		dst.awaitWritable("drilled")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the mirror replaces no offset
		for offset := int64(2); offset <= 3; offset++ {
			dst.commitOffset("app", "drilled", offset)
			dst.commitOffset("new", "drilled", offset)
			dst.commitOffset("feeder", "copied", offset)
			dst.commitOffset("moved", "copied", offset)
		}
		dst.Produce("drilled", 0, "drill")
		member := dst.joinGroup("app", "drilled")
		_, err := dst.undoWith(decisions{keep: "moved native"})
		wantText(t, err, `group "app" still consumes`)
		dst.awaitOffset("app", "drilled", 3)
		member.Close()

		plan, err := dst.undoWith(decisions{keep: "moved native"})
		testcluster.Must(t, err)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[app feeder new\]$`)
		dst.awaitOffset("app", "drilled", 1)
		dst.awaitOffset("new", "drilled", -1)
		dst.awaitOffset("native", "drilled", 2)
		dst.awaitOffset("feeder", "copied", 1)
		dst.awaitOffset("moved", "copied", 3)
		dst.awaitSyncNote("GROUP_SKIPPED moved", true)
	})
}

func TestGroupsOfTheStandbyReceiveTheTransactionsThatAnUndoRevives(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "shared")
		open := src.beginTransaction("txn", "jobs", "revived")
		dst.mirrorAll()
		awaitCopied(src, dst, "jobs")
		dst.commitOffset("native", "jobs", 1)
		dst.setOffsetReset("workers", "earliest")
		dst.setGroupConfig("workers", "share.isolation.level", "read_committed")
		dst.work(0)
		dst.failOver("jobs")
		dst.ProduceWith(dst.NewClient(), "jobs", 0, "drill")
		dst.work(3)
		dst.commitOffset("native", "jobs", 4)
		src.Must(open.EndTransaction(src.Ctx, kgo.TryCommit))

		_, err := dst.undoWith(decisions{keep: "native"})
		dst.Must(err)
		awaitCopied(src, dst, "jobs")
		dst.awaitOffset("native", "jobs", 1)
		dst.awaitShareStart(1)
	})
}

func TestAnUndoWaitsForAGroupOfTheStandby(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.commitOffset("native", "t", 0)
		member := dst.joinGroup("native", "t")
		defer member.Close()
		dst.failOver("t")
		_, err := dst.undoWith(decisions{keep: "native"})
		wantText(t, err, `group "native" still consumes`)
	})
}

func TestASecondDrillRevertsOnlyCopiedOffsets(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a", "b", "c")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.commitOffset("native", "t", 1)
		dst.commitOffset("copied", "t", 1)
		src.commitOffset("clock", "t", 0)
		dst.awaitOffset("clock", "t", 0) // the drill starts in a later millisecond than those commits
		dst.failOver("t")
		src.commitOffset("copied", "t", 1)
		_, err := dst.undoWith(decisions{keep: "native", revert: "copied"})
		dst.Must(err)
		for offset := int64(1); offset <= 2; offset++ { // a complete copy of the offsets
			src.commitOffset("clock", "t", offset)
			dst.awaitOffset("clock", "t", offset)
		}

		dst.failOver("t")
		dst.commitOffset("native", "t", 3)
		dst.commitOffset("copied", "t", 3)
		plan, err := dst.undoWith(decisions{keep: "native"})
		dst.Must(err)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[copied\]$`)
		dst.awaitOffset("native", "t", 3)
	})
}

func TestAnUndoRevertsAShareGroup(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "a")
		src.work(0)
		src.Produce("jobs", 0, "b")
		dst.mirrorAll()
		dst.awaitShareStart(1)
		awaitCopied(src, dst, "jobs")
		dst.failOver("jobs")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // so that the mirror replaces no offset
		dst.work(1)

		_, err := dst.undoWith(decisions{keep: "workers"})
		wantText(t, err, "is a share group")
		plan, err := dst.undo(true)
		testcluster.Must(t, err)
		wantText(t, mirrors.Texts(plan.GetRevertedGroups()), `^\[workers\]$`)
		dst.awaitShareStart(1)
		dst.awaitSyncNote("GROUP_SKIPPED workers", false)

		// Progress in a copy is reported, although the paused mirror does not read the source.
		dst.work(1)
		dst.awaitSyncNote("GROUP_SKIPPED workers", true)
	})
}

func TestUndoNeedsAnIntactSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		topics := []string{"deleted", "grown", "intact", "recreated", "replaced", "truncated"}
		logs := map[string]*scriptedLog{}
		for _, topic := range topics {
			logs[topic] = src.create(topic, batch(0, 5, "a"), batch(1, 5, "b"))
		}
		dst.mirrorAll()
		for _, topic := range topics {
			dst.awaitLog(topic, 0, logs[topic].batches...)
		}
		dst.failOver(topics...)
		_, err := dst.Admin.UpdatePartitions(dst.Ctx, 2, "grown")
		testcluster.Must(t, err)
		src.edit(func() {
			delete(src.topics, "deleted")
			logs["recreated"].id[15]++
			logs["replaced"].epoch, logs["replaced"].batches[1] = 6, batch(1, 6, "x")
			logs["truncated"].batches = logs["truncated"].batches[:1]
		})

		plan, err := dst.undo(true)
		testcluster.Must(t, err)
		for topic, reason := range map[string]string{
			"deleted": "has deleted it, or", "recreated": "created it again; .* delete this one",
			"grown":    "2 partitions here, but 1 .* delete the topic here",
			"replaced": "lost records of partition 0 below offset 2", "truncated": "below offset 2, which only this cluster has; to copy the topic again",
		} {
			wantText(t, plan.GetSkipped()[topic], reason)
			if dst.Image().TopicByName(topic).ReadOnly() {
				t.Errorf("topic %s is read-only", topic)
			}
		}
		dst.awaitState("intact", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
	})
}

func TestThePreviewReadsOnlyConfiguredSources(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		req := &adminv1.ReadSourceRequest{Mirror: mirrorName, Topic: "t", SourceClusterId: src.Image().ClusterID()}
		_, err := mirrors.Read(dst.Ctx, dst.Kafka, req)
		testcluster.Must(t, err)
		req.Mirror = "../mirrors/" + mirrorName
		_, err = mirrors.Read(dst.Ctx, dst.Kafka, req)
		wantText(t, err, "is invalid")
	})
}

// A mirror of this cluster audits its compacted copies after such a leap.
func TestAnUndoRaisesTheLeaderEpochByTheHeadroom(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		var before int32
		dst.AwaitImage("the leader epoch", func(img *metadata.Image) bool {
			before = img.TopicByName("t").Partitions[0].LeaderEpoch
			return true
		})
		_, err := dst.undo(true)
		dst.Must(err)
		dst.AwaitImage("the leap", func(img *metadata.Image) bool {
			return img.TopicByName("t").Partitions[0].LeaderEpoch >= before+metadata.MirrorHeadroom
		})
	})
}

func TestAMirrorWaitsForASourceThatIsCopiedAgain(t *testing.T) {
	t.Run("beyond the copy", func(t *testing.T) { testRefill(t, false) })
	t.Run("below the copy", func(t *testing.T) { testRefill(t, true) })
}

func testRefill(t *testing.T, bulkIsCopied bool) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}, testcluster.Options{})
		c := newCluster(t, testcluster.Options{Prefix: "third", Beside: a.Cluster})
		c.setSource(mirrorName, b)
		c.StartAll()
		a.CreateTopic("t", 1, -1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0")
		a.Produce("t", 0, "first", "updated", "last")
		slow := everything()
		slow.MaxBytesPerSecond = 100 << 10
		b.Must(b.tryCreate(slow))
		awaitCopied(a, b, "t")
		c.mirrorAll()
		awaitCopied(a, c, "t")

		if !bulkIsCopied {
			b.failOver("t")
		}
		uncompressed := a.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range 20 {
			a.ProduceWith(uncompressed, "t", 0, fmt.Sprint(i, strings.Repeat("x", 50<<10)))
		}
		if bulkIsCopied {
			awaitCopied(a, c, "t")
			b.failOver("t")
		}
		a.Produce("t", 0, "updated")
		wait.For(t, "the compaction", func() error {
			time.Sleep(time.Second)
			a.Produce("t", 0, "filler")
			if key := a.committedKeys("t")[1]; key != "last" {
				return fmt.Errorf("the second key is %q", key)
			}
			return nil
		})
		_, err := b.undo(true)
		b.Must(err)
		awaitCopied(a, b, "t")
		awaitCopied(a, c, "t")
	})
}
