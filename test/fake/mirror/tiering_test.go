package mirror_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// eagerTiering are the settings of a topic that uploads and evicts every record within seconds.
var eagerTiering = []string{"remote.storage.enable=true", "retention.ms=-1", "local.retention.bytes=0"}

// withTiering returns the options of a cluster that tiers promptly. A capacity of 0 is unlimited.
func withTiering(store objectstore.Store, nodes int, capacity uint64) testcluster.Options {
	o := withStore(store)
	o.Nodes, o.Capacity = nodes, capacity
	o.Properties["log.cleaner.backoff.ms"] = ""
	o.Properties["remote.log.manager.task.interval.ms"] = "1000"
	o.Properties["log.retention.check.interval.ms"] = "1000"
	o.Properties["remote.storage.sweep.interval.ms"] = "5000"
	return o
}

const bulkSize = 128 << 10

// produceBulk appends records of bulkSize to the first partition of a topic. Each has its offset as its key.
func (c *cluster) produceBulk(topic string, from, to int) {
	c.T.Helper()
	k := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(2*bulkSize))
	defer k.Close()
	value := make([]byte, bulkSize)
	var records []*kgo.Record
	for offset := from; offset < to; offset++ {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(offset)), Value: value})
	}
	c.Must(k.ProduceSync(c.Ctx, records...).FirstErr())
}

// offsets returns the log start and the high watermark of the first partition of a topic, or -1.
func (c *cluster) offsets(topic string) (start, end int64) {
	starts, _ := c.Admin.ListStartOffsets(c.Ctx, topic)
	ends, _ := c.Admin.ListEndOffsets(c.Ctx, topic)
	first, ok1 := starts.Lookup(topic, 0)
	last, ok2 := ends.Lookup(topic, 0)
	if !ok1 || !ok2 {
		return -1, -1
	}
	return first.Offset, last.Offset
}

// awaitSameOffsets is awaitCopied for a topic whose records are not all on disk. It does not compare them.
func awaitSameOffsets(src, dst *cluster, topic string) {
	src.T.Helper()
	dst.AwaitImage("a copy of "+topic, func(img *metadata.Image) bool { return img.TopicByName(topic) != nil })
	wait.For(src.T, "the offsets of "+topic, func() error {
		wantStart, wantEnd := src.offsets(topic)
		if start, end := dst.offsets(topic); start != wantStart || end != wantEnd || end < 0 {
			return fmt.Errorf("the copy has the offsets %d to %d, want %d to %d", start, end, wantStart, wantEnd)
		}
		return nil
	})
}

// awaitEvicted waits until the first partition of a topic has all records below an offset only in the object store.
func (c *cluster) awaitEvicted(topic string, offset int64) {
	c.T.Helper()
	c.Await(fmt.Sprintf("the eviction of %s up to offset %d", topic, offset), func() bool {
		t := c.Image().TopicByName(topic)
		return t != nil && !slices.ContainsFunc(t.Partitions[0].ISR, func(id int32) bool {
			p, err := c.Node(id).Node().Replicas().ByID(t.ID, 0)
			return err != nil || p.LocalLog() == nil || p.LocalLog().LocalStart() < offset || p.LocalLog().TieredEnd() < offset
		})
	})
}

func (c *cluster) setTopic(topic, name, value string) {
	c.T.Helper()
	altered, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	c.Must(err)
	c.Must(altered[0].Err)
}

func (c *cluster) dryRun() *adminv1.CreateMirrorResponse {
	c.T.Helper()
	resp, err := mirrors.Create(c.Ctx, c.Kafka, &adminv1.CreateMirrorRequest{Mirror: everything(), ValidateOnly: true})
	c.Must(err)
	return resp
}

// wantBulk checks that a topic has the records of produceBulk between two offsets.
func (c *cluster) wantBulk(topic string, start, end int64) {
	c.T.Helper()
	var want []string
	for offset := start; offset < end; offset++ {
		want = append(want, strconv.FormatInt(offset, 10))
	}
	c.wantCommittedKeys(topic, want...)
}

// The copy has no local retention, and the clusters share a bucket.
func TestAHistoryOfTenTimesTheDiskIsMirroredAndPromoted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const disk = 6 << 20
		const history = 10 * disk / bulkSize
		store := storetest.NewMem()
		src, dst := startPair(t, withTiering(store, 1, 0), withTiering(store, 1, disk))
		src.CreateTopic("history", 1, -1, "remote.storage.enable=true", "segment.bytes=1048576", fmt.Sprint("retention.bytes=", 10*disk))
		src.produceBulk("history", 0, history)
		dst.CreateTopic("own", 1, -1)
		if plan := dst.dryRun(); plan.GetSpace().GetStoreBytes() < 10*disk || plan.GetSpace().GetDiskBytes() != 0 || len(plan.GetRisks()) > 0 {
			t.Errorf("the dry run reports %v", plan)
		}

		dst.mirrorAll()
		awaitProgress := func(end int64) {
			wait.For(t, fmt.Sprint("a copy up to offset ", end), func() error {
				dst.Produce("own", 0, "accepted")
				if total, free, _ := dst.Node(1).Files().Usage("/"); free < total/20 {
					t.Fatalf("the disk is nearly full, with %d free bytes", free)
				}
				if _, copied := dst.offsets("history"); copied < end {
					time.Sleep(time.Second)
					return fmt.Errorf("the copy ends at offset %d", copied)
				}
				return nil
			})
		}
		end := history
		for step := range int64(8) {
			awaitProgress((step + 1) * history / 8)
			src.produceBulk("history", end, end+4)
			end += 4
		}
		awaitProgress(int64(end))
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitWritable("history")

		start, _ := src.offsets("history")
		if start == 0 || int64(end)-start < history {
			t.Fatalf("the source has retained the offsets %d to %d", start, end)
		}
		dst.wantBulk("history", start, int64(end))
		dst.Produce("history", 0, "after the promotion")
	})
}

func TestACopyPausesBeforeTheDiskIsFull(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const disk, count = 8 << 20, 64
		src, dst := startPair(t, testcluster.Options{}, withTiering(storetest.NewMem(), 3, disk))
		src.CreateTopic("large", 1, -1) // with one segment, which the copy must roll before it can upload anything
		src.produceBulk("large", 0, count)
		dst.CreateTopic("own", 1, -1)
		plan := dst.dryRun()
		if space := plan.GetSpace(); space.GetDiskBytes()/(3*bulkSize) != count || space.GetRoomBytes() > 3*disk*9/10 {
			t.Errorf("the dry run reports %v", space)
		}
		wantText(t, plan.GetRisks(), "the copy needs 24.* MiB of disk space")

		dst.mirrorAll()
		wait.For(t, "the pause", func() error {
			if got := fmt.Sprint(mirrors.Errors(mirrors.Of(dst.describe()).Topics)); !strings.Contains(got, "the copy is paused") {
				return fmt.Errorf("the errors are %s", got)
			}
			return nil
		})
		for range 12 { // long enough for the copy to take all that it may
			time.Sleep(time.Second)
			dst.Produce("own", 0, "accepted")
		}
		for _, b := range dst.Image().Brokers() {
			if b.Storage == clusterv1.Storage_STORAGE_LOW || b.Storage == clusterv1.Storage_STORAGE_FULL {
				t.Errorf("broker %d reports %v", b.ID, b.Storage)
			}
		}

		dst.setTopic("large", "remote.storage.enable", "true")
		awaitSameOffsets(src, dst, "large")
		for _, n := range dst.Nodes {
			n.Files().(*vfstest.Mem).SetCapacity(0, 0) // the cache of remote reads needs more than such a disk has
		}
		dst.wantBulk("large", 0, count)

		dst.setTopic("large", "local.retention.ms", "-2")
		dst.setTopic("large", "local.retention.bytes", "-2")
		dst.setTopic("large", "remote.log.copy.disable", "true")
		dst.awaitSyncNote("the copy uploads no records", true)
	})
}

func TestATieredCopyFollowsItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), withTiering(storetest.NewMem(), 1, 0))
		src.CreateTopic("t", 1, -1, append(slices.Clone(eagerTiering), "local.retention.ms=7200000")...)
		src.Produce("t", 0, "deleted", "kept")
		src.awaitEvicted("t", 2)
		wantText(t, dst.dryRun().GetRisks(), "the size omits")
		dst.mirrorAll()
		dst.awaitEvicted("t", 2)
		testcluster.Must(t, src.deleteBefore("t", 1))
		awaitSameOffsets(src, dst, "t")

		// The local retention and the copy lag must not keep the copy from following a shorter retention.
		dst.setTopic("t", "remote.copy.lag.ms", "7200000")
		src.setTopic("t", "local.retention.ms", "3600000")
		src.setTopic("t", "retention.ms", "3600000")
		dst.AwaitImage("the new retention", func(img *metadata.Image) bool { return img.TopicByName("t").Configs["retention.ms"] == "3600000" })

		// The restart compares the last batch, which is only in the store.
		testcluster.Must(t, dst.Stop())
		dst.StartAll()
		src.Produce("t", 0, "last")
		awaitSameOffsets(src, dst, "t")
		dst.wantCommittedKeys("t", "kept", "last")
	})
}

func TestRetentionOvertakesATieredFirstCopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), withTiering(storetest.NewMem(), 1, 0))
		src.CreateTopic("t", 1, -1, eagerTiering...)
		src.produceBulk("t", 0, 12)
		slow := everything()
		slow.MaxBytesPerSecond = bulkSize / 4
		testcluster.Must(t, dst.tryCreate(slow))
		dst.awaitEvicted("t", 1)
		testcluster.Must(t, src.deleteBefore("t", 11))
		awaitSameOffsets(src, dst, "t")
		dst.awaitEvicted("t", 12)
		dst.wantBulk("t", 11, 12)
	})
}

// The leader continues at the tiered end, inside a transaction whose marker it must take from the source.
const lacksUploads = "leader lacks uploaded records"

func TestACopyThatLacksUploadedRecordsContinuesAtTheTieredEnd(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withTiering(storetest.NewMem(), 1, 0))
		src.CreateTopic("t", 1, -1, "segment.bytes=1048576")
		open := src.beginTransaction("open", "t", "0")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.setTopic("t", "remote.storage.enable", "true")
		earlier := dst.Node(1).Snapshot()
		src.produceBulk("t", 1, 10)
		testcluster.Must(t, open.EndTransaction(src.Ctx, kgo.TryCommit))
		dst.AwaitImage("an upload", func(img *metadata.Image) bool { return !img.TopicByName("t").Partitions[0].Tier().Empty() })

		testcluster.Must(t, dst.Stop())
		dst.Node(1).Restore(earlier)
		dst.setSource(mirrorName, src)
		dst.StartAll()
		src.produceBulk("t", 11, 12)
		awaitSameOffsets(src, dst, "t")
		dst.wantCommittedKeys("t", strings.Fields("0 1 2 3 4 5 6 7 8 9 11")...)
		if !strings.Contains(dst.RecentLogs(), lacksUploads) {
			t.Error("the node does not warn of the records that it has lost")
		}
	})
}

func TestFailbackOfATieredTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		a, b := startPair(t, withTiering(store, 3, 0), withTiering(store, 1, 0))
		topics := []string{"intact", "diverged", "aborted"}
		for _, topic := range topics {
			a.CreateTopic(topic, 1, -1, eagerTiering...)
			a.produceBulk(topic, 0, 2)
			a.awaitEvicted(topic, 2)
		}
		open := a.beginTransaction("open", "aborted", "aborted by the failover")
		b.mirrorAll()
		for _, topic := range topics {
			awaitSameOffsets(a, b, topic)
		}
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable(topics...)
		a.Produce("diverged", 0, "discarded", "discarded")
		testcluster.Must(t, open.EndTransaction(a.Ctx, kgo.TryCommit))
		a.awaitEvicted("diverged", 4)
		a.awaitEvicted("aborted", 3)
		for _, topic := range topics {
			b.Produce(topic, 0, "new")
		}

		_, err := a.reverse(true)
		testcluster.Must(t, err)
		for _, topic := range topics {
			awaitSameOffsets(b, a, topic)
			a.wantCommittedKeys(topic, "0", "1", "new")
		}
		if strings.Contains(a.RecentLogs(), lacksUploads) {
			t.Error("the failback warns of the logs that it has emptied")
		}
		a.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		a.awaitWritable(topics...)
		for _, topic := range topics {
			a.Produce(topic, 0, "back")
			_, end := a.offsets(topic)
			a.awaitEvicted(topic, end)
			a.wantCommittedKeys(topic, "0", "1", "new", "back")
			b.wantCommittedKeys(topic, "0", "1", "new")
		}
		if copied := a.Counter("chronik_mirror_copied_bytes_total"); copied == 0 || copied > bulkSize {
			t.Errorf("the failback has copied %v bytes, although the older objects are valid", copied)
		}
	})
}

// The undo drops the object with the marker, and the failover precedes its new copy.
func TestAFailoverEndsTheTransactionsWhoseMarkersAnUndoHasDropped(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, withTiering(storetest.NewMem(), 1, 0))
		a.CreateTopic("t", 1, -1, "segment.bytes=1048576")
		b.mirrorAll()
		committed, aborted := a.beginTransaction("committed", "t", "0"), a.beginTransaction("aborted", "t", "1")
		a.produceBulk("t", 2, 11)
		a.Must(committed.EndTransaction(a.Ctx, kgo.TryCommit))
		a.Must(aborted.EndTransaction(a.Ctx, kgo.TryAbort))
		a.Await("the markers", func() bool { _, end := a.offsets("t"); return end == 13 })
		awaitCopied(a, b, "t")
		b.setTopic("t", "remote.storage.enable", "true")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.produceBulk("t", 13, 22)
		b.AwaitImage("an upload of the drill's records", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Tier().End > 13 })

		b.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		_, err := mirrors.Undo(b.Ctx, b.Kafka, &adminv1.UndoCutoverRequest{Mirror: mirrorName, Accept: true})
		b.Must(err)
		b.AwaitImage("the truncation", func(img *metadata.Image) bool {
			return img.TopicByName("t").Partitions[0].Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
		})
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.Produce("t", 0, "new")

		_, err = a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "t")
		for _, c := range []*cluster{b, a} {
			c.wantCommittedKeys("t", strings.Fields("0 2 3 4 5 6 7 8 new")...)
		}
	})
}

// The former source loses a mirrored commit marker, and uploads the transaction as aborted. The failover knows nothing of it.
func TestAFailbackDropsTheOutcomesOfAnUncleanElection(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withTiering(storetest.NewMem(), 3, 0), testcluster.Options{})
		a.CreateTopic("t", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true", "retention.ms=-1", "segment.ms=10")
		partition := func() *metadata.Partition { return a.Image().TopicByName("t").Partitions[0] }
		open := a.beginTransaction("id", "t", "committed")
		producer, epoch, err := open.ProducerID(a.Ctx)
		a.Must(err)
		b.mirrorAll()
		awaitCopied(a, b, "t")
		p := partition()
		leader, stale := a.Node(p.Leader), a.Node(p.Replicas[1-slices.Index(p.Replicas, p.Leader)])
		stale.Kill()
		a.Await("the smaller ISR", func() bool { return len(partition().ISR) == 1 })
		a.Must(open.EndTransaction(a.Ctx, kgo.TryCommit))
		b.expectCommitted("t", "committed")
		b.failOver("t")
		leader.Kill()
		stale.Start()
		a.Await("the unclean election", func() bool { return partition().Leader == stale.ID })
		a.StartAll()
		_, err = kadm.NewClient(a.NewClient()).WriteTxnMarkers(a.Ctx, kadm.TxnMarkers{
			ProducerID: producer, ProducerEpoch: epoch, Topics: kadm.TopicsSet{"t": {0: {}}},
		})
		a.Must(err)
		a.setTopic("t", "remote.storage.enable", "true")
		a.Await("the upload", func() bool { return partition().Tier().End > 0 })
		b.Produce("t", 0, "new")

		plan, err := a.reverse(false)
		a.Must(err)
		if got := plan.GetTopics()[0].GetRecopyStarts(); !slices.Equal(got, []int64{0}) {
			t.Errorf("the preview compares the records from %v on, want all", got)
		}
		_, err = a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "t")
		a.wantCommittedKeys("t", "committed", "new")
	})
}

func TestAFailbackShowsTheRecordsOfDroppedObjectsThatTheOtherClusterLacks(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, withTiering(storetest.NewMem(), 1, 0), testcluster.Options{})
		a.CreateTopic("t", 1, -1, eagerTiering...)
		a.Produce("t", 0, "kept")
		a.awaitEvicted("t", 1)
		a.setTopic("t", "local.retention.bytes", "-2") // the active segment is no longer rolled
		a.Produce("t", 0, "dropped")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitSameOffsets(a, b, "t")
		b.failOver("t")

		// Compaction leaves the same gaps as 'repair-log'. A failback would skip a topic whose own policy has changed.
		setDefault := func(policy string) {
			_, err := b.Admin.AlterBrokerConfigs(b.Ctx, []kadm.AlterConfig{{Name: "log.cleanup.policy", Value: &policy}})
			b.Must(err)
		}
		_, err := b.Admin.AlterTopicConfigs(b.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "cleanup.policy"}}, "t")
		b.Must(err)
		setDefault("compact")
		b.setTopic("t", "min.cleanable.dirty.ratio", "0")
		b.setTopic("t", "max.compaction.lag.ms", "1")
		b.Produce("t", 0, "kept", "dropped")
		b.Await("the compaction", func() bool {
			l, err := readLog(b.Node(1), "t", 0)
			return err == nil && !slices.ContainsFunc(l.batches, func(b record.Batch) bool { return b.BaseOffset() < 2 && b.Count() > 0 })
		})
		setDefault("delete")

		want := func(lost string) {
			t.Helper()
			plan, err := a.reverse(false)
			a.Must(err)
			if got := a.losses(plan, losses.Aborted); got != "t-0 loses "+lost+" and revives 0\n" {
				t.Fatalf("the preview has %q, want the loss of %s", got, lost)
			}
		}
		a.Produce("t", 0, "late")
		want("[late]")
		a.setTopic("t", "local.retention.bytes", "0")
		a.awaitEvicted("t", 4)
		want("[late dropped]")

		_, err = a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "t")
		a.wantCommittedKeys("t", "kept", "shared", "kept", "dropped")
	})
}

func TestAFailbackUploadsLostRecordsBeforeItEmptiesALog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		primary := withTiering(store, 1, 0)
		primary.Properties["remote.storage.sweep.interval.ms"] = "3600000" // no audit finds the loss
		a, b := startPair(t, primary, withTiering(storetest.NewMem(), 1, 0))
		a.CreateTopic("orders", 1, -1, "remote.storage.enable=true", "retention.ms=-1", "segment.ms=10")
		upload := func(key string, end int64) {
			a.Produce("orders", 0, key)
			a.Await("the upload", func() bool { return a.Image().TopicByName("orders").Partitions[0].Tier().End == end })
		}
		upload("common", 1)
		var lost string
		for info, err := range store.List(a.Ctx, "") {
			a.Must(err)
			if strings.HasSuffix(info.Key, ".data") {
				lost = info.Key
			}
		}
		b.mirrorAll()
		awaitSameOffsets(a, b, "orders")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("orders")
		upload("discarded", 2)
		b.Produce("orders", 0, "new", "newer")
		a.Must(store.Delete(a.Ctx, lost))

		_, err := a.reverse(true)
		a.Must(err)
		awaitSameOffsets(b, a, "orders")
		a.wantCommittedKeys("orders", "common", "new", "newer")
	})
}

func TestAReadOfLostObjectsReportsTheCauseInsteadOfATimeout(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		a, _ := startPair(t, withTiering(store, 1, 0), testcluster.Options{})
		a.CreateTopic("t", 1, -1, eagerTiering...)
		a.Produce("t", 0, "lost")
		a.awaitEvicted("t", 1)
		for info, err := range store.List(a.Ctx, "") {
			a.Must(err)
			if strings.HasSuffix(info.Key, ".data") {
				a.Must(store.Delete(a.Ctx, info.Key))
			}
		}
		ctx, cancel := context.WithTimeout(a.Ctx, 10*time.Second)
		defer cancel()
		_, err := new(mirrors.Fetcher).Fetch(ctx, a.Kafka, mirrors.Log{Topic: "t"}, 0, false)
		wantText(t, err, "KAFKA_STORAGE_ERROR")
	})
}

func TestAPromotionWaitsForLostTieredRecords(t *testing.T) {
	for _, remedy := range []string{"restore the object", "copy again"} {
		t.Run(remedy, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				store := storetest.NewMem()
				standby := withTiering(store, 1, 0)
				standby.Properties["remote.storage.sweep.interval.ms"] = "3600000" // no periodic audit finds the loss
				src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), standby)
				src.CreateTopic("t", 1, -1, eagerTiering...)
				src.Produce("t", 0, "a", "b")
				dst.mirrorAll()
				dst.awaitEvicted("t", 2)
				var lost string
				for info, err := range store.List(dst.Ctx, "") {
					dst.Must(err)
					if strings.HasSuffix(info.Key, ".data") {
						lost = info.Key
					}
				}
				content, err := objectstore.ReadAll(dst.Ctx, store, lost, 1<<20)
				dst.Must(err)
				dst.Must(store.Delete(dst.Ctx, lost))

				dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
				dst.awaitSyncNote("PROMOTION_BLOCKED t: partition 0 may be incomplete in this cluster: the object store has lost", true)
				time.Sleep(10 * time.Second)
				dst.awaitSyncNote("delete the topic here", true)
				wantText(t, dst.unreadable(), "the object store has lost")
				if remedy == "restore the object" {
					dst.Must(objectstore.PutBytes(dst.Ctx, store, lost, content))
				} else {
					dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
					_, err := dst.Admin.DeleteTopic(dst.Ctx, "t")
					dst.Must(err)
					dst.awaitEvicted("t", 2)
					dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
				}
				dst.awaitWritable("t")
				dst.wantCommittedKeys("t", "a", "b")
			})
		})
	}
}

func TestACopyReportsAnUnreadableLastBatch(t *testing.T) {
	for i, name := range []string{"source", "standby"} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				stores := []objectstore.Store{storetest.NewMem(), storetest.NewMem()}
				src, dst := startPair(t, withTiering(stores[0], 1, 0), withTiering(stores[1], 1, 0))
				src.CreateTopic("t", 1, -1, eagerTiering...)
				src.Produce("t", 0, "a", "b")
				dst.mirrorAll()
				src.awaitEvicted("t", 2)
				dst.awaitEvicted("t", 2)
				dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
				c := []*cluster{src, dst}[i]
				c.Must(c.Node(1).Stop())
				for info, err := range stores[i].List(c.Ctx, "") {
					c.Must(err)
					if strings.HasSuffix(info.Key, ".data") {
						c.Must(stores[i].Delete(c.Ctx, info.Key))
					}
				}
				c.StartAll()
				src.ProduceWith(src.NewClient(), "t", 0, "c")
				dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
				time.Sleep(20 * time.Second)
				if described := dst.describe().String(); !strings.Contains(described, "cannot read the last copied batch") {
					t.Fatalf("the description lacks the cause: %s", described)
				}
				if c == src {
					src.Reconnect()
					src.Must(src.deleteBefore("t", 2))
				} else {
					_, err := dst.Admin.DeleteTopic(dst.Ctx, "t")
					dst.Must(err)
					dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
				}
				awaitSameOffsets(src, dst, "t")
			})
		})
	}
}

func TestOnlyALastingDownloadOfTheLastBatchIsAnError(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewFaults(storetest.NewMem())
		src, dst := startPair(t, withTiering(storetest.NewMem(), 1, 0), withTiering(store, 1, 0))
		src.CreateTopic("t", 1, -1, eagerTiering...)
		src.Produce("t", 0, "a", "b")
		dst.mirrorAll()
		dst.awaitEvicted("t", 2)
		dst.Must(dst.Node(1).Stop()) // empties the cache
		heal := store.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Delay: time.Minute})
		defer heal()
		dst.StartAll()
		dst.Reconnect()
		const cause = "cannot read the last copied batch"
		time.Sleep(5 * time.Second)
		if described := dst.describe().String(); strings.Contains(described, cause) {
			t.Errorf("the description reports a download that has just started: %s", described)
		}
		time.Sleep(15 * time.Second)
		if described := dst.describe().String(); !strings.Contains(described, cause) {
			t.Errorf("the description lacks the cause: %s", described)
		}
	})
}

func TestSlowDownloadsOfLastBatchesDoNotStallOtherTopics(t *testing.T) {
	const partitions = 40
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewFaults(storetest.NewMem())
		src, dst := startPair(t, withTiering(store, 1, 0), testcluster.Options{})
		src.CreateTopic("history", partitions, -1, eagerTiering...)
		src.CreateTopic("orders", 1, -1)
		for i := range int32(partitions) {
			src.Produce("history", partitions-1-i, "old")
		}
		dst.mirrorAll()
		src.awaitEvicted("history", 1)
		awaitSameOffsets(src, dst, "history")
		src.Must(src.Node(1).Stop()) // empties the cache
		heal := store.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Delay: time.Minute})
		src.StartAll()
		src.Reconnect()

		began := time.Now()
		for range 2 {
			src.Produce("orders", 0, "new")
			awaitCopied(src, dst, "orders")
		}
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("the copy of a local topic took %v", took)
		}
		heal()
		src.Produce("history", 0, "new")
		awaitSameOffsets(src, dst, "history")
	})
}

func TestAPreviewDownloadsPartitionsConcurrently(t *testing.T) {
	const partitions, delay = 8, 400 * time.Millisecond
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewFaults(storetest.NewMem())
		src, dst := startPair(t, withTiering(store, 1, 0), testcluster.Options{})
		src.CreateTopic("history", partitions, -1, eagerTiering...)
		for i := range int32(partitions) {
			src.Produce("history", partitions-1-i, "old")
		}
		dst.mirrorAll()
		src.awaitEvicted("history", 1)
		awaitSameOffsets(src, dst, "history")
		dst.failOver("history")
		plan, err := dst.undo(false)
		dst.Must(err)
		discards, err := mirrors.Discards(dst.Ctx, dst.Admin, plan.GetTopics())
		dst.Must(err)
		store.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Delay: delay})

		clusters := &losses.Clusters{Kafka: dst.Kafka, Mirror: mirrorName, Timeout: time.Minute, Progress: func(int) {}}
		began, compared := time.Now(), make([]bool, partitions)
		clusters.TryEach(partitions, func(c *losses.Clusters, i int) error {
			_, there, err := c.Partition(plan.GetTopics()[0], discards[i]).LastShared(dst.Ctx)
			compared[i] = there != nil
			return err
		})
		if took := time.Since(began); took < delay || took >= partitions*delay || slices.Contains(compared, false) {
			t.Errorf("the comparisons took %v, with the results %v", took, compared)
		}
	})
}
