package mirror_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// awaitLog waits until every replica of a topic's first partition has committed exactly these batches.
func (c *cluster) awaitLog(topic string, start int64, batches ...record.Batch) {
	c.T.Helper()
	want := replicaLog{start: start, highWatermark: start, batches: batches}
	if len(batches) > 0 {
		want.highWatermark = batches[len(batches)-1].LastOffset() + 1
	}
	for _, n := range c.Nodes {
		wait.For(c.T, "the log of "+topic+" on "+n.Name, func() error {
			got, err := readLog(n, topic, 0)
			if err != nil {
				return err
			}
			return got.differs(want)
		})
	}
}

func TestALossAtTheSourceStopsTheTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 12)
		copied := []record.Batch{batch(0, 5, "a"), batch(1, 5, "b", "c")}
		regrow := func(l *scriptedLog, epoch int32, batches ...record.Batch) {
			l.epoch, l.batches = epoch, append([]record.Batch{copied[0]}, batches...)
		}
		// Kafka returns nothing of a batch that exceeds the limit, except in the first partition.
		restoreLarger := func(l *scriptedLog) { regrow(l, 5, batch(1, 5, "longer", "values"), batch(3, 5, "z")) }
		losses := map[string]struct {
			reason    string
			reconnect bool
			lose      func(*scriptedLog)
		}{
			"truncated":  {reason: "truncated", lose: func(l *scriptedLog) { regrow(l, 6) }},
			"grown-back": {reason: "truncated", lose: func(l *scriptedLog) { regrow(l, 6, batch(3, 6, "x")); l.batches[0] = batch(0, 4, "a") }},
			"replaced":   {reason: "truncated", lose: func(l *scriptedLog) { regrow(l, 6, batch(1, 6, "b", "c"), batch(3, 6, "x")) }},
			"restored": {reason: "truncated", reconnect: true, lose: func(l *scriptedLog) {
				regrow(l, 5, batch(1, 5, "x", "y"), batch(3, 5, "z"))
			}},
			"larger-1":  {reason: "truncated", reconnect: true, lose: restoreLarger},
			"larger-2":  {reason: "truncated", reconnect: true, lose: restoreLarger},
			"deleted":   {reason: "has deleted the topic", lose: func(*scriptedLog) { delete(src.topics, "deleted") }},
			"recreated": {reason: "recreated", lose: func(l *scriptedLog) { l.id[15]++; l.batches = append(l.batches, batch(3, 5, "x")) }},
			"expired":   {reason: "expired offsets 3 to 4", lose: func(l *scriptedLog) { l.start, l.batches = 5, []record.Batch{batch(5, 5, "x")} }},
			"old-format": {reason: "format 1", lose: func(l *scriptedLog) {
				old := batch(3, 5, "x")
				old[record.SizePrefix-1] = 1
				l.batches = append(l.batches, old)
			}},
		}
		logs := map[string]*scriptedLog{}
		for topic := range losses {
			logs[topic] = src.create(topic, slices.Clone(copied)...)
		}
		healthy := src.create("healthy", slices.Clone(copied)...)
		dst.mirrorAll()
		for topic := range losses {
			dst.awaitLog(topic, 0, copied...)
		}

		for _, reconnect := range []bool{false, true} {
			change := map[bool]func(func()){false: src.edit, true: src.restart}[reconnect]
			change(func() {
				for topic, loss := range losses {
					if loss.reconnect == reconnect {
						loss.lose(logs[topic])
					}
				}
				healthy.batches = append(healthy.batches, batch(healthy.end(), 5, "more"))
			})
			dst.awaitLog("healthy", 0, healthy.batches...)
			for topic, loss := range losses {
				if loss.reconnect != reconnect {
					continue
				}
				if reason := dst.awaitState(topic, clusterv1.MirrorState_MIRROR_STATE_STOPPED); !strings.Contains(reason, loss.reason) {
					t.Errorf("%s stopped with %q, want %q", topic, reason, loss.reason)
				}
				dst.awaitLog(topic, 0, copied...)
			}
		}
		if ends, err := dst.Admin.ListEndOffsets(dst.Ctx, "deleted"); err != nil || ends["deleted"][0].Offset != 3 {
			t.Errorf("a stopped topic is not readable: %v, %v", ends, err)
		}

		src.restart(func() {
			src.cluster, healthy.batches = "other", append(healthy.batches, batch(healthy.end(), 5, "foreign"))
		})
		if reason := dst.awaitState("healthy", clusterv1.MirrorState_MIRROR_STATE_STOPPED); !strings.Contains(reason, `cluster ID "other"`) {
			t.Errorf("the topic stopped with %q", reason)
		}
		dst.awaitLog("healthy", 0, healthy.batches[:4]...)
		src.restart(func() { src.cluster = "scripted" })
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME, "healthy")
		dst.awaitLog("healthy", 0, healthy.batches...)
	})
}

func TestACompactedTopicStopsIfItMayLackATombstone(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		logs := map[string]*scriptedLog{}
		for topic, retention := range map[string]time.Duration{"short": time.Minute, "gapless": time.Minute, "long": time.Hour} {
			logs[topic] = src.create(topic, batch(4, 5, "a"))
			logs[topic].configs = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": fmt.Sprint(retention.Milliseconds())}
		}
		dst.mirrorAll()
		time.Sleep(90 * time.Second) // the age of a copy that keeps up does not count
		src.edit(func() { logs["short"].batches = append(logs["short"].batches, batch(6, 5, "b")) })
		copied := slices.Clone(logs["short"].batches)
		dst.awaitLog("short", 0, copied...)

		testcluster.Must(t, dst.Stop())
		time.Sleep(2 * time.Minute)
		src.edit(func() {
			for topic, offset := range map[string]int64{"short": 9, "gapless": 5, "long": 9} {
				logs[topic].batches = append(logs[topic].batches, batch(offset, 5, "c"))
			}
		})
		dst.StartAll()
		dst.awaitLog("gapless", 0, logs["gapless"].batches...)
		dst.awaitLog("long", 0, logs["long"].batches...)
		if reason := dst.awaitState("short", clusterv1.MirrorState_MIRROR_STATE_STOPPED); !strings.Contains(reason, "delete.retention.ms") {
			t.Errorf("the topic stopped with %q", reason)
		}
		dst.awaitLog("short", 0, copied...)
	})
}

func TestCorruptResponsesAreReportedAndRepeated(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 1, 13)
		log := src.create("t", batch(0, 5, "a"))
		dst.mirrorAll()
		const logStart = -1 // a field of the response
		for _, at := range []int{3 /* offset */, 9 /* length */, 13 /* epoch */, 16 /* format */, record.HeaderSize + 3, logStart} {
			dst.awaitLog("t", 0, log.batches...)
			copied, next := slices.Clone(log.batches), batch(log.end(), 5, "next")
			src.edit(func() {
				log.batches = append(log.batches, next)
				log.garble = func(r *kmsg.FetchResponseTopicPartition) {
					switch {
					case !bytes.HasSuffix(r.RecordBatches, next):
					case at == logStart:
						r.LogStartOffset |= 1 << 20
					default:
						r.RecordBatches[len(r.RecordBatches)-len(next)+at] ^= 0x10
					}
				}
			})
			wait.For(t, fmt.Sprint("an error for a flip in byte ", at), func() error {
				if got := dst.describe().GetTopics()[0].GetPartitions()[0].GetStatus().GetError(); !strings.Contains(got, "corrupt records") {
					return fmt.Errorf("the error is %q", got)
				}
				return nil
			})
			dst.awaitLog("t", 0, copied...)
			src.edit(func() { log.garble = nil })
		}
		dst.awaitLog("t", 0, log.batches...)
	})
}

func TestUnusualLogsAreMirrored(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startScripted(t, 3, 13)
		const far = 1 << 40
		inside := src.create("inside", batch(far, 5, "a", "b", "c"), batch(far+3, 5, "d"))
		inside.start = far + 1
		src.create("empty").start = 70
		oversized := src.create("oversized", batch(0, 5, strings.Repeat("x", 3<<20)), record.Empty(1, 4, 5), batch(9, 5, "y"))
		oversized.configs["max.message.bytes"], oversized.configs["segment.bytes"] = "1000", "1048576"
		gap := src.create("gap", batch(0, 5, "a"), batch(1<<31+5, 5, "b"))
		epochs := src.create("epochs", batch(0, -1, "a"), batch(1, 4, "b"), batch(2, -1, "c"), batch(3, 2, "d"))
		dst.mirrorAll()

		dst.awaitLog("inside", far+1, inside.batches...)
		dst.awaitLog("empty", 70)
		dst.awaitLog("oversized", 0, oversized.batches...)
		bridge := record.NewEmpty(1 << 31)
		bridge.SetLeaderEpoch(5)
		dst.awaitLog("gap", 0, gap.batches[0], bridge, gap.batches[1])

		var want []record.Batch
		for i, epoch := range []int32{0, 4, 4, 4} {
			want = append(want, slices.Clone(epochs.batches[i]))
			want[i].SetLeaderEpoch(epoch)
		}
		dst.awaitLog("epochs", 0, want...)
		want = append(want, batch(4, 7000, "e"))
		src.restart(func() { epochs.epoch, epochs.batches = 7000, append(epochs.batches, want[4]) })
		dst.awaitLog("epochs", 0, want...)
		if epoch := dst.Image().TopicByName("epochs").Partitions[0].LeaderEpoch; epoch <= 7000 {
			t.Errorf("the partition has leader epoch %d, and a batch of epoch 7000", epoch)
		}

		src.edit(func() { inside.start = far + 4 })
		dst.awaitLog("inside", far+4)
	})
}

func TestLateWritesIncludeOffsetsThatTheSourceUsesAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"default.replication.factor": "2", "min.insync.replicas": "1", "unclean.leader.election.enable": "true",
		}}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		p := a.Image().TopicByName("t").Partitions[0]
		leader, stale := a.Node(p.Leader), a.Node(p.Replicas[1-slices.Index(p.Replicas, p.Leader)])
		b.mirrorAll()
		awaitCopied(a, b, "t")
		stale.Kill()
		a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 1 })
		a.Produce("t", 0, "only", "copied", "records")
		awaitCopied(a, b, "t")
		leader.Kill()
		b.failOver("t")
		stale.Start()
		a.AwaitImage("the unclean election", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Leader == stale.ID })
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "late", "writes")
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
	})
}

func TestLateWritesOfASourceThatReturnsFromASnapshot(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		n := a.Nodes[0]
		a.Must(n.Stop())
		revert := n.Backup()
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "only", "copied", "records")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		a.Must(n.Stop())
		b.failOver("t")
		revert()
		time.Sleep(time.Second) // the new records need later timestamps
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "late", "writes")
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
		a.ProduceWith(a.NewClient(), "t", 0, "past", "the", "point")
		b.awaitSyncNote("LATE_WRITES t: the source has 5 offsets", true)
	})
}

func TestLateWritesWithEarlierTimestampsAfterASnapshot(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		eventTime, n := time.Now(), a.Nodes[0]
		a.Must(n.Stop())
		revert := n.Backup()
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "only", "copied", "records")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		a.Must(n.Stop())
		b.failOver("t")
		revert()
		a.StartAll()
		b.AwaitImage("the shorter log", func(img *metadata.Image) bool { return len(img.MirrorFindings(mirrorName).GetLateWrites()) > 0 })
		a.Must(a.NewClient().ProduceSync(a.Ctx, &kgo.Record{Topic: "t", Timestamp: eventTime}).FirstErr())
		b.awaitSyncNote("LATE_WRITES t: the source has 1 offset", true)

		b.Must(b.Nodes[0].Stop())
		b.StartAll()
		a.Must(a.NewClient().ProduceSync(a.Ctx, &kgo.Record{Topic: "t", Timestamp: eventTime}).FirstErr())
		b.awaitSyncNote("LATE_WRITES t: the source has 2 offsets", true)
	})
}

func TestASourceThatStartsFromTheWrongDiskOnceHasNoLateWrites(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		n := a.Nodes[0]
		a.Must(n.Stop())
		useOldDisk := n.Backup()
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "copied")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		a.Must(n.Stop())
		useRightDisk := n.Backup()
		b.failOver("t")
		useOldDisk()
		a.StartAll()
		b.AwaitImage("the shorter log", func(img *metadata.Image) bool { return len(img.MirrorFindings(mirrorName).GetLateWrites()) > 0 })
		a.Must(n.Stop())
		useRightDisk()
		a.StartAll()
		time.Sleep(time.Minute) // no note may follow
		if notes := b.syncNotes(); strings.Contains(notes, "LATE_WRITES") {
			t.Errorf("the mirror notes:\n%s", notes)
		}
	})
}

// An unclean election leaves such offsets, and the mirror then copies their records again.
func TestAnOffsetPastALaggingCopyNeedsNoReset(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		_, dst := startGroupDrill(t)
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, 5, 0)
		wait.For(t, "the commit", func() error { return dst.Admin.CommitAllOffsets(dst.Ctx, "g", offsets) })
		awaitDiverged := func(want ...string) {
			wait.For(t, "the diverged groups", func() error {
				got, err := groups.Client{Kafka: dst.Kafka, Admin: dst.Admin}.ListDiverged(dst.Ctx)
				if err == nil && !slices.Equal(got, want) {
					return fmt.Errorf("got %q, want %q", got, want)
				}
				return err
			})
		}
		awaitDiverged("g")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		awaitDiverged()
	})
}
