package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The other cluster does not know these groups, so the mirror never overwrites their offsets.
func TestFailbackRewindsGroupsBeyondTheCut(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared", "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		a.Produce("t", 0, "discarded", "discarded")
		b.Produce("t", 0, "new", "newer", "newest")
		a.CreateTopic("local", 1, -1)
		groups := []struct {
			id, topic     string
			before, after int64
		}{{"ahead", "t", 4, 2}, {"just-ahead", "t", 3, 2}, {"behind", "t", 1, 1}, {"ahead", "local", 4, 4}}
		for _, g := range groups {
			offsets := kadm.Offsets{}
			offsets.Add(kadm.Offset{Topic: g.topic, At: g.before, LeaderEpoch: -1, Metadata: "kept"})
			testcluster.Must(t, a.Admin.CommitAllOffsets(a.Ctx, g.id, offsets))
		}

		_, err := a.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(b, a, "t")
		for _, g := range groups {
			offsets, err := a.Admin.FetchOffsets(a.Ctx, g.id)
			testcluster.Must(t, err)
			if o := offsets[g.topic][0]; o.At != g.after || o.Metadata != "kept" {
				t.Errorf("group %s is at %+v, want offset %d", g.id, o.Offset, g.after)
			}
		}
	})
}

func TestExpiredRecordsCountAsLag(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "copied")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Second)
		src.Produce("t", 0, strings.Fields("a b c")...)
		testcluster.Must(t, src.deleteBefore("t", 4))
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("t")
		wantText(t, mirrors.Of(dst.describe()).Topics[0].RecordsText(), "^3$")
	})
}

func TestDeletingRecordsAtTheSourceFreesAFullDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := newPair(t, testcluster.Options{}, testcluster.Options{})
		dst.Node(1).Files().(*vfstest.Mem).SetCapacity(8<<20, 0)
		src.StartAll()
		dst.StartAll()
		src.CreateTopic("t", 1, -1, "segment.bytes=1048576")
		plain := src.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		write := func(n int) {
			src.ProduceWith(plain, "t", 0, slices.Repeat([]string{strings.Repeat("x", 300<<10)}, n)...)
		}
		write(9)
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		write(5)
		wait.For(t, "the remedy", func() error {
			if got := fmt.Sprint(mirrors.Errors(mirrors.Of(dst.describe()).Topics)); !strings.Contains(got, "lower the retention at the source") {
				return fmt.Errorf("the errors are %s", got)
			}
			return nil
		})

		testcluster.Must(t, src.deleteBefore("t", 9))
		awaitCopied(src, dst, "t")
	})
}

func TestACheckReadsTheCurrentFile(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		_, err := mirrors.Create(dst.Ctx, dst.Kafka, &adminv1.CreateMirrorRequest{Mirror: everything(), ValidateOnly: true})
		testcluster.Must(t, err)
		dst.setSource(mirrorName, src, "security.protocol=TLS1")
		time.Sleep(2 * time.Second)
		wantText(t, dst.tryCreate(everything()), "unknown protocol")
	})
}

type metadataCounter struct{ atomic.Int32 }

func (c *metadataCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Metadata {
		c.Add(1)
	}
}

// Each response lists all partitions, so a request for each would make a verification quadratic.
func TestReadsOfATopicShareItsMetadata(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := newCluster(t, testcluster.Options{})
		c.StartAll()
		const partitions = 10
		c.CreateTopic("t", partitions, -1)
		var requests metadataCounter
		var fetcher mirrors.Fetcher
		client := c.NewClient(kgo.WithHooks(&requests))
		for p := range int32(partitions) {
			c.Produce("t", p, "x")
			_, err := fetcher.Fetch(c.Ctx, client, mirrors.Log{ClusterID: c.Image().ClusterID(), Topic: "t", Partition: p}, 0, false)
			testcluster.Must(t, err)
		}
		if n := requests.Load(); n >= partitions {
			t.Errorf("%d Metadata requests for %d partitions", n, partitions)
		}
	})
}

func TestAPromotionNamesTheTopicsThatItOmits(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.CreateTopic("conflict", 1, -1)
		dst.CreateTopic("conflict", 1, -1)
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.CreateTopic("new", 1, -1)
		wait.For(t, "both notes", func() error {
			if len(mirrors.Of(dst.describe()).Unmirrored()) != 2 {
				return errors.New("a note is missing")
			}
			return nil
		})

		// The remedy that "mirror promote" prints.
		dst.awaitWritable("t")
		testcluster.Must(t, mirrors.Delete(dst.Ctx, dst.Kafka, mirrorName))
		dst.mirrorAll()
		awaitCopied(src, dst, "new")
		if dst.Image().TopicByName("t").ReadOnly() {
			t.Error("the promoted topic is read-only again")
		}
	})
}

// The former source has replaced mirrored records, so its log is cut below the other cluster's point.
func TestFailbackRewindsGroupsToTheCutOfAnUncleanElection(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		p := a.Image().TopicByName("t").Partitions[0]
		leader, stale := a.Node(p.Leader), a.Node(p.Replicas[1-slices.Index(p.Replicas, p.Leader)])
		awaitCopied(a, b, "t")
		stale.Kill()
		a.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 1 })
		a.Produce("t", 0, "revived", "revived")
		awaitCopied(a, b, "t")
		b.failOver("t")
		leader.Kill()
		stale.Start()
		a.AwaitImage("the unclean election", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Leader == stale.ID })
		a.StartAll()
		a.ProduceWith(a.NewClient(), "t", 0, "discarded")
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, 2, -1)
		wait.For(t, "the commit", func() error { return a.Admin.CommitAllOffsets(a.Ctx, "g", offsets) })

		wait.For(t, "the failback", func() error {
			_, err := a.reverse(true)
			return err
		})
		awaitCopied(b, a, "t")
		rewound, err := a.Admin.FetchOffsets(a.Ctx, "g")
		a.Must(err)
		wantText(t, rewound["t"][0].At, "^1$")
	})
}

func TestRecordsThatTheStandbyLosesAfterAFailoverAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"default.replication.factor": "2", "min.insync.replicas": "1", "unclean.leader.election.enable": "true",
		}})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		p := b.Image().TopicByName("t").Partitions[0]
		leader, stale := b.Node(p.Leader), b.Node(p.Replicas[1-slices.Index(p.Replicas, p.Leader)])
		stale.Kill()
		b.AwaitImage("the smaller ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 1 })
		a.Produce("t", 0, "lost", "lost")
		awaitSameOffsets(a, b, "t")
		b.failOver("t")
		a.Node(1).Kill()
		leader.Kill()
		stale.Start()
		b.AwaitImage("the unclean election", func(img *metadata.Image) bool { return img.TopicByName("t").Partitions[0].Leader == stale.ID })
		b.StartAll()
		const noted = "LATE_WRITES t: this cluster has lost copied records since the cutover, as in an unclean election, and lacks "
		b.awaitSyncNote(noted+"2 offsets", true)

		b.ProduceWith(b.NewClient(), "t", 0, "new", "new", "new")
		_, err := b.Admin.DeleteRecords(b.Ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 4}}})
		b.Must(err)
		a.StartAll()
		a.Produce("t", 0, "late", "late", "late")
		b.awaitSyncNote(noted+"5 offsets", true)

		_, err = a.Admin.DeleteTopic(a.Ctx, "t")
		a.Must(err)
		b.awaitSyncNote(noted, false)
		a.Node(1).Kill()
		time.Sleep(10 * time.Second)
		b.awaitSyncNote(noted, false)
	})
}

func TestAnUndoContinuesWhenAFullDiskHasSpaceAgain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		src.Produce("t", 0, "shared")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.failOver("t")
		dst.Produce("t", 0, "drill")
		src.Produce("t", 0, "real")

		disk := dst.Node(1).Files().(*vfstest.Mem)
		disk.SetCapacity(0, 1)
		_, err := dst.undo(true)
		dst.Must(err)
		time.Sleep(5 * time.Second)
		wantText(t, fmt.Sprint(mirrors.Errors(mirrors.Of(dst.describe()).Topics)), "has not confirmed the truncation")

		disk.SetCapacity(0, 0)
		awaitCopied(src, dst, "t")
		dst.expectCommitted("t", "shared", "real")
	})
}

func TestAFailoverNamesANewCopyWithoutALog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		disk := dst.Node(1).Files().(*vfstest.Mem)
		disk.SetCapacity(0, 1)
		dst.mirrorAll()
		dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		wantText(t, fmt.Sprint(mirrors.Errors(mirrors.Of(dst.describe()).Topics)), "t-0: .*cannot use its log")

		disk.SetCapacity(0, 0)
		dst.awaitWritable("t")
	})
}
