package mirror_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const storeURL = "file:///backups"

func withStore(store objectstore.Store) testcluster.Options {
	return testcluster.Options{Store: store, Properties: map[string]string{"remote.storage.url": storeURL, "log.cleaner.backoff.ms": "200"}}
}

func TestCopiesOfAMirroringCluster(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		src, dst := startPair(t, testcluster.Options{}, withStore(store))
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "first")
		open := src.NewClient(kgo.TransactionalID("open"), kgo.TransactionTimeout(15*time.Minute))
		testcluster.Must(t, open.BeginTransaction())
		src.ProduceWith(open, "orders", 0, "open")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		dst.backUp()

		dst.restoreTopic("orders", "ordinary")
		dst.Produce("ordinary", 0, "own")
		dst.wantCommittedKeys("ordinary", "first", "own")

		testcluster.Must(t, dst.Stop())
		dst.Nodes[0].Fork(metadata.FormatID(metadata.ID{1, 2, 3}))
		dst.StartAll()
		if m := dst.Image().Mirror(mirrorName); !m.GetPaused() {
			t.Errorf("the fork has the mirror %v", m)
		}
		dst.Kill()

		restored := restoreCluster(src, store)
		testcluster.Must(t, open.EndTransaction(src.Ctx, kgo.TryCommit))
		src.Produce("orders", 0, "last")
		awaitCopied(src, restored, "orders")
		restored.wantCommittedKeys("orders", "first", "open", "last")
	})
}

// The former source has the records that it had backed up, at the same offsets and epochs, but not the tombstone that
// has deleted one of them since.
func TestBackupsAfterAFailback(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withStore(storetest.NewMem()), testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}})
		src.CreateTopic("orders", 1, -1)
		src.CreateTopic("prices", 1, -1, "cleanup.policy=compact", "segment.ms=500", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0")
		src.Produce("orders", 0, "first")
		src.Produce("prices", 0, "kept", "deleted", "last")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders", "prices")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders", "prices")
		src.Produce("orders", 0, "discarded")
		src.backUp()

		dst.Produce("orders", 0, "second", "third")
		testcluster.Must(t, dst.Kafka.ProduceSync(dst.Ctx, &kgo.Record{Topic: "prices", Key: []byte("deleted")}).FirstErr())
		wait.For(t, "the purge of the tombstone", func() error {
			time.Sleep(time.Second)
			dst.Produce("prices", 0, "filler")
			if keys := dst.committedKeys("prices"); slices.Contains(keys, "deleted") {
				return fmt.Errorf("the keys are %q", keys)
			}
			return nil
		})
		_, err := client.Call(src.Ctx, src.Kafka, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{
			ReverseMirror: &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: mirrorName}, Accept: true},
		}})
		testcluster.Must(t, err)
		awaitCopied(dst, src, "orders")
		src.AwaitImage("the truncation", func(img *metadata.Image) bool {
			return img.TopicByName("prices").Partitions[0].Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
		})
		wait.For(t, "the copy of the compacted topic", func() error {
			if keys := src.committedKeys("prices"); !slices.Contains(keys, "filler") {
				return fmt.Errorf("the keys are %q", keys)
			}
			return nil
		})
		src.backUp()

		src.restoreTopic("orders", "restored-orders")
		src.wantCommittedKeys("restored-orders", "first", "second", "third")
		src.restoreTopic("prices", "restored-prices")
		if keys := slices.Compact(src.committedKeys("restored-prices")); !slices.Equal(keys, []string{"kept", "last", "filler"}) {
			t.Errorf("the restored topic has the keys %q", keys)
		}
	})
}

func TestARestoredTopicHasNoOffsetBeyondTheCopiedRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withStore(storetest.NewMem()))
		wantRestored := func(as string, want ...string) {
			t.Helper()
			dst.backUp()
			resp, err := client.Call(dst.Ctx, dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_RestoreTopic{
				RestoreTopic: &adminv1.RestoreTopicRequest{Topic: "t", NewName: as, Offsets: true},
			}})
			dst.Must(err)
			var got []string
			for _, o := range resp.GetRestoreTopic().GetOffsets() {
				got = append(got, fmt.Sprintf("%s=%d", o.GetGroup(), o.GetOffset()))
			}
			if !slices.Equal(got, want) {
				t.Errorf("topic %s has the offsets %q, want %q", as, got, want)
			}
		}
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "a", "b", "c")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.commitOffset("idle", "t", 5) // as if the copy had been cut or emptied since
		awaitOffsetCopy(src, dst)
		wantRestored("before", "clock=1", "idle=3")

		dst.failOver("t")
		dst.Produce("t", 0, "d", "e", "f")
		dst.commitOffset("busy", "t", 5)
		wantRestored("after", "busy=5", "clock=1", "idle=3")
	})
}

func (c *cluster) backUp() {
	c.T.Helper()
	wait.For(c.T, "a restore point", func() error {
		_, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{
			CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 1500},
		}})
		return err
	})
}

func (c *cluster) restoreTopic(topic, as string) {
	c.T.Helper()
	_, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_RestoreTopic{
		RestoreTopic: &adminv1.RestoreTopicRequest{Topic: topic, NewName: as},
	}})
	c.Must(err)
	c.AwaitImage("the restore of "+topic, func(img *metadata.Image) bool {
		t := img.TopicByName(as)
		return t != nil && !t.Restore.Active()
	})
}

// restoreCluster starts a cluster from the latest point in a store. Its source is src.
func restoreCluster(src *cluster, store objectstore.Store) *cluster {
	c := newCluster(src.T, testcluster.Options{
		Prefix: "restored", Beside: src.Cluster, Source: store, Properties: map[string]string{"restore.from": storeURL},
	})
	c.setSource(mirrorName, src)
	c.StartAll()
	return c
}

// committedKeys reads the first partition of a topic, once it has no open transaction.
func (c *cluster) committedKeys(topic string) (keys []string) {
	c.T.Helper()
	var end int64
	wait.For(c.T, "the end of the transactions in "+topic, func() error {
		ends, endErr := c.Admin.ListEndOffsets(c.Ctx, topic)
		stable, err := c.Admin.ListCommittedOffsets(c.Ctx, topic)
		if end = ends[topic][0].Offset; stable[topic][0].Offset != end {
			return fmt.Errorf("it is stable up to offset %d of %d", stable[topic][0].Offset, end)
		}
		return cmp.Or(endErr, err, ends.Error(), stable.Error())
	})
	k := c.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer k.Close()
	for next := int64(0); next < end; {
		fetches := k.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		for r := range fetches.RecordsAll() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				keys = append(keys, string(r.Key))
			}
		}
	}
	return keys
}

func (c *cluster) wantCommittedKeys(topic string, want ...string) {
	c.T.Helper()
	if got := c.committedKeys(topic); !slices.Equal(got, want) {
		c.T.Errorf("%s has the keys %q, want %q", topic, got, want)
	}
}

func TestACutoverKeepsThePauseOfRetentionInARestoredTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withStore(storetest.NewMem()), testcluster.Options{Properties: map[string]string{
			"log.retention.check.interval.ms": "1000", "restore.retention.pause.ms": "120000",
		}})
		src.CreateTopic("orders", 1, -1, "retention.ms=10000")
		src.Produce("orders", 0, "first")
		src.backUp()
		src.restoreTopic("orders", "restored")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders", "restored")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("orders", "restored")
		_, err := src.reverse(true)
		src.Must(err)
		src.AwaitImage("the pause in the copy of the copy", func(img *metadata.Image) bool {
			return img.TopicByName("restored").Mirror.GetRetainUntilMs() > 0
		})
		expired := func(topic string) bool {
			start, end := dst.offsets(topic)
			return start == end
		}
		dst.Await("retention in the ordinary topic", func() bool { return expired("orders") })
		time.Sleep(time.Minute)
		if expired("restored") {
			t.Error("retention has deleted the restored record")
		}
		dst.Await("the end of the local pause", func() bool { return expired("restored") })
	})
}

func TestACopyOfARestoredTopicForgetsTheSequencesOfTheRestoredBatches(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withStore(storetest.NewMem()), testcluster.Options{})
		const producer = 7
		write := func(c *cluster, topic string, sequence int32, want int64) {
			t.Helper()
			if offset, err := c.produceSequence(topic, producer, sequence, "value"); err != nil || offset != want {
				t.Fatalf("sequence %d gets offset %d, want %d: %v", sequence, offset, want, err)
			}
		}
		src.CreateTopic("orders", 1, -1)
		for sequence := range int32(3) {
			write(src, "orders", sequence, int64(sequence))
		}
		src.backUp()
		src.restoreTopic("orders", "restored")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders", "restored")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("orders", "restored")
		write(dst, "restored", 0, 3)
		write(dst, "orders", 0, 0)

		_, err := src.reverse(true)
		src.Must(err)
		awaitCopied(dst, src, "restored")
		src.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.awaitWritable("restored")
		write(src, "restored", 1, 4)
	})
}
