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

	"github.com/chronik-stream/chronik/internal/ops/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The other cluster does not know these groups, so the mirror never overwrites their offsets.
func TestFailbackRewindsGroupsBeyondTheCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.createTopic("t", 1)
		a.produce("t", 0, "shared", "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		a.produce("t", 0, "discarded", "discarded")
		b.produce("t", 0, "new", "newer", "newest")
		a.createTopic("local", 1)
		groups := []struct {
			id, topic     string
			before, after int64
		}{{"ahead", "t", 4, 2}, {"just-ahead", "t", 3, 2}, {"behind", "t", 1, 1}, {"ahead", "local", 4, 4}}
		for _, g := range groups {
			offsets := kadm.Offsets{}
			offsets.Add(kadm.Offset{Topic: g.topic, At: g.before, LeaderEpoch: -1, Metadata: "kept"})
			must(t, a.admin.CommitAllOffsets(a.ctx, g.id, offsets))
		}

		_, err := a.reverse(true)
		must(t, err)
		awaitCopied(b, a, "t")
		for _, g := range groups {
			offsets, err := a.admin.FetchOffsets(a.ctx, g.id)
			must(t, err)
			if o := offsets[g.topic][0]; o.At != g.after || o.Metadata != "kept" {
				t.Errorf("group %s is at %+v, want offset %d", g.id, o.Offset, g.after)
			}
		}
	})
}

func TestExpiredRecordsCountAsLag(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.createTopic("t", 1)
		src.produce("t", 0, "copied")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Second)
		src.produce("t", 0, strings.Fields("a b c")...)
		must(t, src.deleteBefore("t", 4))
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		dst.awaitState("t", clusterv1.MirrorState_MIRROR_STATE_STOPPED)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("t")
		wantText(t, mirrors.Of(dst.describe()).Topics[0].RecordsText(), "^3$")
	})
}

func TestDeletingRecordsAtTheSourceFreesAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := newPair(t, testcluster.Options{}, testcluster.Options{})
		dst.Node(1).Files().(*vfs.Mem).SetCapacity(8<<20, 0)
		src.startAll()
		dst.startAll()
		src.createTopic("t", 1, "segment.bytes=1048576")
		plain := src.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		write := func(n int) {
			src.produceWith(plain, "t", 0, slices.Repeat([]string{strings.Repeat("x", 300<<10)}, n)...)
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

		must(t, src.deleteBefore("t", 9))
		awaitCopied(src, dst, "t")
	})
}

func TestACheckReadsTheCurrentFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		_, err := mirrors.Create(dst.ctx, dst.kafka, &adminv1.CreateMirrorRequest{Mirror: everything(), ValidateOnly: true})
		must(t, err)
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
	bubble(t, func(t *testing.T) {
		c := newCluster(t, testcluster.Options{})
		c.startAll()
		const partitions = 10
		c.createTopic("t", partitions)
		var requests metadataCounter
		var fetcher mirrors.Fetcher
		client := c.newClient(kgo.WithHooks(&requests))
		for p := range int32(partitions) {
			c.produce("t", p, "x")
			_, err := fetcher.Fetch(c.ctx, client, mirrors.Log{ClusterID: c.image().ClusterID(), Topic: "t", Partition: p}, 0, false)
			must(t, err)
		}
		if n := requests.Load(); n >= partitions {
			t.Errorf("%d Metadata requests for %d partitions", n, partitions)
		}
	})
}

func TestAPromotionNamesTheTopicsThatItOmits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.createTopic("t", 1)
		src.createTopic("conflict", 1)
		dst.createTopic("conflict", 1)
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.createTopic("new", 1)
		wait.For(t, "both notes", func() error {
			if len(mirrors.Of(dst.describe()).Unmirrored()) != 2 {
				return errors.New("a note is missing")
			}
			return nil
		})

		// The remedy that "mirror promote" prints.
		dst.awaitWritable("t")
		must(t, mirrors.Delete(dst.ctx, dst.kafka, mirrorName))
		dst.mirrorAll()
		awaitCopied(src, dst, "new")
		if dst.image().TopicByName("t").ReadOnly() {
			t.Error("the promoted topic is read-only again")
		}
	})
}
