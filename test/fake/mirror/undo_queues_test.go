package mirror_test

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// startQueueDrill fails over a topic with one record, which the standby's share group "workers" has acknowledged.
func startQueueDrill(t *testing.T, verdict kgo.AckStatus) (src, dst *cluster) {
	t.Helper()
	src, dst = startPair(t, testcluster.Options{}, testcluster.Options{})
	src.CreateTopic("jobs", 1, -1)
	src.Produce("jobs", 0, "shared")
	dst.mirrorAll()
	awaitCopied(src, dst, "jobs")
	dst.setOffsetReset("workers", "earliest")
	dst.setGroupConfig("workers", config.ShareBackoff, "3600000")
	dst.receiveJob("shared", verdict)
	dst.failOver("jobs")
	return src, dst
}

// receiveJob runs a member of "workers" until it has acknowledged the first delivery of a value.
func (c *cluster) receiveJob(want string, verdict kgo.AckStatus) {
	c.T.Helper()
	worker := c.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	records := worker.PollRecords(ctx, 1).Records()
	if len(records) == 0 {
		c.T.Fatalf("%q is not delivered", want)
	}
	if r := records[0]; string(r.Value) != want || r.DeliveryCount() != 1 {
		c.T.Fatalf("got delivery %d of %q, want the first of %q", r.DeliveryCount(), r.Value, want)
	}
	records[0].Ack(verdict)
	c.Must(worker.FlushAcks(c.Ctx))
}

// expectNoJob runs a member of "workers" for a time.
func (c *cluster) expectNoJob(d time.Duration) {
	c.T.Helper()
	worker := c.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, d)
	defer cancel()
	for ctx.Err() == nil {
		if records := worker.PollFetches(ctx).Records(); len(records) > 0 {
			c.T.Fatalf("%q is delivered early", records[0].Value)
		}
	}
}

// produceFutureJob writes a record whose delay starts with its arrival.
func (c *cluster) produceFutureJob(value string) {
	c.T.Helper()
	r := &kgo.Record{Topic: "jobs", Value: []byte(value), Timestamp: time.Now().Add(30 * time.Minute)}
	c.Must(c.NewClient().ProduceSync(c.Ctx, r).FirstErr())
}

func TestTheSourcesRecordsInheritNoFailuresFromADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startQueueDrill(t, kgo.AckAccept)
		dst.ProduceWith(dst.NewClient(), "jobs", 0, "drill")
		dst.receiveJob("drill", kgo.AckRelease) // the start offset stays at the cut

		_, err := dst.undo(true)
		testcluster.Must(t, err)
		src.Produce("jobs", 0, "real")
		awaitCopied(src, dst, "jobs")
		dst.receiveJob("real", kgo.AckAccept)
	})
}

// Like a pending dead letter, a failed delivery changes neither the start offset nor the lag.
func TestAnUndoForgetsTheFailedDeliveriesOfADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.setGroupConfig("workers", config.ShareBackoff, "3600000")
		src.Produce("jobs", 0, "done")
		src.receiveJob("done", kgo.AckAccept)
		src.Produce("jobs", 0, "open")
		dst.mirrorAll()
		dst.awaitShareStart(1)
		awaitCopied(src, dst, "jobs")
		dst.failOver("jobs")
		dst.receiveJob("open", kgo.AckRelease)

		_, err := dst.undo(true)
		testcluster.Must(t, err)
		src.Produce("jobs", 0, "next")
		awaitCopied(src, dst, "jobs")
		dst.receiveJob("open", kgo.AckAccept)
	})
}

func TestTheSourcesRecordsInheritNoServedDelayFromADrill(t *testing.T) {
	const delay = 20 * time.Second
	for name, verdict := range map[string]kgo.AckStatus{
		"the idle leader has stored it":             kgo.AckAccept,
		"a backoff keeps it in the leader's memory": kgo.AckRelease,
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startQueueDrill(t, verdict)
				dst.setGroupConfig("workers", config.ShareDelay, strconv.FormatInt(delay.Milliseconds(), 10))
				dst.produceFutureJob("drill")
				dst.expectNoJob(delay / 2)
				time.Sleep(delay)

				_, err := dst.undo(true)
				testcluster.Must(t, err)
				src.produceFutureJob("real")
				awaitCopied(src, dst, "jobs")
				dst.expectNoJob(delay / 2)
				dst.receiveJob("real", kgo.AckAccept)
			})
		})
	}
}

func TestAnUndoKeepsTheStateBelowTheCut(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startQueueDrill(t, kgo.AckRelease)
		dst.ProduceWith(dst.NewClient(), "jobs", 0, "drill")
		dst.receiveJob("drill", kgo.AckAccept)

		_, err := dst.undo(true)
		testcluster.Must(t, err)
		src.Produce("jobs", 0, "real")
		awaitCopied(src, dst, "jobs")
		dst.receiveJob("real", kgo.AckAccept) // the first record is still in backoff
		dst.awaitShareStart(0)
	})
}

func TestAShareGroupReceivesTheRecordsOfAResync(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		testcluster.Must(t, src.Stop())
		revert := src.Node(1).Backup()
		src.StartAll()
		src.Produce("jobs", 0, "old")
		dst.mirrorAll()
		awaitCopied(src, dst, "jobs")
		dst.setOffsetReset("workers", "earliest")
		dst.receiveJob("old", kgo.AckAccept)
		dst.setOffsetReset("workers", "latest") // the group must keep a position instead of starting again

		testcluster.Must(t, src.Stop())
		revert()
		src.StartAll()
		src.Produce("jobs", 0, "new", "newer")
		dst.awaitState("jobs", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		testcluster.Must(t, mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "jobs", true))
		awaitSameOffsets(src, dst, "jobs")
		dst.receiveJob("new", kgo.AckAccept)
	})
}

func TestASecondUndoKeepsTheProgressOfTheStandbysShareGroup(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startQueueDrill(t, kgo.AckAccept)
		for _, value := range []string{"between the drills", "after them"} {
			_, err := dst.undo(true)
			testcluster.Must(t, err)
			src.Produce("jobs", 0, value)
			awaitCopied(src, dst, "jobs")
			dst.receiveJob(value, kgo.AckAccept)
			dst.failOver("jobs")
		}
	})
}

func TestAQueueReadsAnAddedPartitionFromItsStartAfterADrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 1, -1)
		src.setOffsetReset("workers", "earliest")
		src.Produce("jobs", 0, "done")
		src.receiveJob("done", kgo.AckAccept)
		src.setOffsetReset("workers", "latest")
		_, err := src.Admin.UpdatePartitions(src.Ctx, 2, "jobs") // the idle group gets no start offset in it
		src.Must(err)
		src.ProduceWith(src.NewClient(), "jobs", 1, "open")
		dst.mirrorAll()
		dst.awaitShareStart(1)
		for range 3 {
			awaitCopied(src, dst, "jobs")
			dst.failOver("jobs")
			dst.receiveJob("open", kgo.AckAccept)
			_, err = dst.undo(true)
			dst.Must(err)
			dst.AwaitImage("the truncation", func(img *metadata.Image) bool {
				return !slices.ContainsFunc(img.TopicByName("jobs").Partitions, (*metadata.Partition).Truncating)
			})
		}
	})
}

// startMovedQueue returns clusters whose share group "workers" has acknowledged two records in the standby, and then one in the source.
func startMovedQueue(t *testing.T) (src, dst *cluster) {
	t.Helper()
	src, dst = startPair(t, testcluster.Options{}, testcluster.Options{})
	src.CreateTopic("jobs", 1, -1)
	src.CreateTopic("t", 1, -1)
	src.Produce("t", 0, "tick")
	src.setOffsetReset("workers", "earliest")
	dst.setOffsetReset("workers", "earliest")
	dst.mirrorAll()
	for _, value := range []string{"first", "second"} {
		src.Produce("jobs", 0, value)
		awaitCopied(src, dst, "jobs")
		dst.receiveJob(value, kgo.AckAccept)
		if value == "first" {
			src.receiveJob(value, kgo.AckAccept)
		}
	}
	awaitOffsetCopy(src, dst)
	return src, dst
}

func TestTheMirrorLeavesTheProgressThatAnUndoHasKept(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startMovedQueue(t)
		for range 2 { // the group is idle between the drills
			dst.failOver("jobs", "t")
			plan, err := dst.undo(true)
			dst.Must(err)
			if got := string(bytes.Join(plan.GetKeptGroups(), nil)); got != "workers" {
				t.Fatalf("the undo keeps the groups %q, want workers", got)
			}
			awaitOffsetCopy(src, dst)
		}
		src.Produce("jobs", 0, "third")
		awaitCopied(src, dst, "jobs")
		dst.receiveJob("third", kgo.AckAccept)
	})
}

func TestAFailbackReplacesTheProgressThatAnUndoWouldKeep(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startMovedQueue(t)
		dst.failOver("jobs", "t")
		_, err := src.reverse(true)
		src.Must(err)
		src.awaitShareStart(2)
		src.Await("the copies", func() bool { return differences(dst, src, "t") == nil })
		src.failOver("jobs", "t")
		src.Produce("jobs", 0, "third")
		src.receiveJob("third", kgo.AckAccept)

		_, err = dst.reverse(true)
		dst.Must(err)
		dst.awaitShareStart(3)
	})
}
