package mirror_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/ops/mirrors"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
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
