package mirror_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func wantText(t *testing.T, got any, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(fmt.Sprint(got)) {
		t.Fatalf("got %q, want %q", fmt.Sprint(got), pattern)
	}
}

func TestCreateChecksEveryNode(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		m := &clusterv1.Mirror{Name: "other", Topics: []string{".*"}}
		write := func(node int32, address string) {
			dst.Node(node).WriteFile("/etc/chronik/mirrors/other.properties", []byte("bootstrap.servers="+address))
			time.Sleep(2 * time.Second)
		}
		write(1, src.Node(1).Addr())
		wantText(t, dst.tryCreate(m), "node 2,3 cannot read the source of mirror other: .*other.properties does not exist")
		write(2, src.Node(1).Addr())
		write(3, src.Node(1).Name+":1")
		wantText(t, dst.tryCreate(m), "node 3 cannot read .*check that the source is running")
		write(3, dst.Node(1).Addr())
		wantText(t, dst.tryCreate(m), `is cluster \S+ on node \d, but cluster \S+ on node \d`)
		if n := len(dst.describeAll()); n != 0 {
			t.Fatalf("%d mirrors exist", n)
		}

		testcluster.Must(t, dst.Node(3).Stop())
		created, err := mirrors.Create(dst.Ctx, dst.NewClient(), &adminv1.CreateMirrorRequest{Mirror: m, ProducersRestarted: true})
		testcluster.Must(t, err)
		wantText(t, created.GetUncheckedNodes(), `^\[3\]$`)
	})
}

func TestOnlyOldProducersNeedAConfirmation(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		third := newCluster(t, testcluster.Options{Prefix: "third", Beside: src.Cluster, Rand: rand.New(rand.NewPCG(3, 4))})
		third.StartAll()
		dst.setSource("again", src)
		dst.setSource("third", third)
		create := func(name string, confirmed bool) error {
			m := &clusterv1.Mirror{Name: name, Topics: []string{".*"}}
			_, err := mirrors.Create(dst.Ctx, dst.Kafka, &adminv1.CreateMirrorRequest{Mirror: m, ProducersRestarted: confirmed})
			return err
		}
		src.CreateTopic("t", 1, -1)
		testcluster.Must(t, create(mirrorName, false))
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("t")

		testcluster.Must(t, create("again", false))
		wantText(t, create("third", false), "before an import.*--producers-restarted")
		testcluster.Must(t, create("third", true))
	})
}

func TestLagAndHealthWhileTheSourceIsDown(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("orders", 1, -1)
		open := src.NewClient(kgo.TransactionalID("till"))
		testcluster.Must(t, open.BeginTransaction())
		src.ProduceWith(open, "orders", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		time.Sleep(2 * time.Second)
		src.Node(1).Kill()
		time.Sleep(70 * time.Second)

		s, err := health.CheckOver(dst.Ctx, dst.Net.Host("client"), dst.Kafka, dst.Kafka.SeedBrokers(), 2*time.Second)
		testcluster.Must(t, err)
		wantText(t, s.Problems, `1 partition of mirror dr cannot be copied .*orders-0 \(lag 0 records, 1m1\ds\)`)
		wantText(t, s.Mirrors, `lag in records: 0 at the last contact, in time: 1m1\ds`)
		if s.TolerateRemote(); !s.Healthy {
			t.Errorf("a rolling restart is blocked by %q", s.Problems)
		}
		families, err := dst.Node(1).Series().Gather()
		testcluster.Must(t, err)
		values := map[string]float64{}
		for _, f := range families {
			values[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
		}
		if lag, failing := values["chronik_mirror_lag_seconds"], values["chronik_mirror_failing_partitions"]; lag < 70 || failing != 1 {
			t.Errorf("the metrics show a lag of %v s and %v failing partitions", lag, failing)
		}

		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders")
		orders := mirrors.Of(dst.describe()).Topics[0]
		wantText(t, []any{orders.State, orders.AbortedTransactions, orders.RecordsText(), orders.TimeText()}, `^\[failed-over 1 0 1m\d+s\]$`)
	})
}

func (c *cluster) reverse(accept bool) (*adminv1.ReverseMirrorResponse, error) {
	return mirrors.Reverse(c.Ctx, c.Kafka, &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: mirrorName}, Accept: accept})
}

func TestReverseOnlyFromTheLatestCutover(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, testcluster.Options{}, testcluster.Options{})
		from.CreateTopic("orders", 1, -1)
		from.Produce("orders", 0, "first")
		to.mirrorAll()
		_, err := to.reverse(true)
		wantText(t, err, "no topic that was mirrored from this cluster")
		for round := range int64(3) {
			awaitCopied(from, to, "orders")
			plan, err := from.reverse(true)
			testcluster.Must(t, err)
			wantText(t, plan.GetSkipped(), "orders:the other cluster has not cut it over")

			to.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
			to.awaitWritable("orders")
			to.Produce("orders", 0, "kept")
			from.Produce("orders", 0, "lost", "gone")
			if round > 0 {
				plan, err = to.reverse(true)
				testcluster.Must(t, err)
				wantText(t, plan.GetSkipped(), "orders:its latest cutover was to this cluster")
			}

			plan, err = from.reverse(false)
			testcluster.Must(t, err)
			discards, err := mirrors.Discards(from.Ctx, from.Admin, plan.GetTopics())
			testcluster.Must(t, err)
			want := []mirrors.Discard{{Topic: "orders", Cut: round + 1, End: round + 3, Offsets: 2}}
			if !slices.Equal(discards, want) || from.Image().TopicByName("orders").ReadOnly() {
				t.Fatalf("round %d: the preview has %+v, want %+v and no change", round, discards, want)
			}
			_, err = from.reverse(true)
			testcluster.Must(t, err)
			from, to = to, from
		}
		awaitCopied(from, to, "orders")

		to.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		to.awaitWritable("orders")
		_, err = from.Admin.DeleteTopic(from.Ctx, "orders")
		testcluster.Must(t, err)
		from.CreateTopic("orders", 1, -1)
		plan, err := from.reverse(true)
		testcluster.Must(t, err)
		wantText(t, plan.GetSkipped(), "orders:it was recreated here")
	})
}

func (c *cluster) verify() *verify.Report {
	c.T.Helper()
	o := verify.Options{AllTopics: true, Timeout: 10 * time.Second, Progress: func(*verify.Report) {}}
	r, err := verify.Run(c.Ctx, c.Kafka, mirrors.Of(c.describe()), o)
	c.Must(err)
	return r
}

func TestVerifyAcceptsCompactionOnOneSide(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("state", 1, -1, "cleanup.policy=compact", "min.compaction.lag.ms=86400000")
		aborted := src.NewClient(kgo.TransactionalID("till"))
		src.Produce("state", 0, "a", "b", "a", "c")
		testcluster.Must(t, aborted.BeginTransaction())
		src.ProduceWith(aborted, "state", 0, "b")
		testcluster.Must(t, aborted.EndTransaction(src.Ctx, kgo.TryAbort))
		src.Produce("state", 0, "d")
		dst.mirrorAll()
		awaitCopied(src, dst, "state")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("state")

		eager := []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("0")}, {Name: "max.compaction.lag.ms", Value: new("1000")}}
		_, err := dst.Admin.AlterTopicConfigs(dst.Ctx, eager, "state")
		testcluster.Must(t, err)
		dst.Produce("state", 0, "c")
		wait.For(t, "the compaction of the copy", func() error {
			time.Sleep(5 * time.Second)
			l, err := readLog(dst.Node(1), "state", 0)
			if err == nil && slices.ContainsFunc(l.batches, func(b record.Batch) bool { return b.BaseOffset() == 3 && b.Count() > 0 }) {
				return errors.New("it has the replaced record")
			}
			return err
		})
		if r := dst.verify(); len(r.Differences) > 0 || r.Partitions != 1 {
			t.Errorf("%+v", r)
		}
	})
}

func TestVerifyFindsDifferences(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		commit := func(offset int64) {
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, offset, -1)
			testcluster.Must(t, src.Admin.CommitAllOffsets(src.Ctx, "billing", offsets))
		}
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a", "b", "c")
		commit(2)
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		wait.For(t, "no differences", func() error {
			if r := dst.verify(); len(r.Differences) > 0 || r.Groups != 1 || r.Bytes == 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})

		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(time.Second)
		src.Produce("orders", 0, "d")
		commit(1)
		_, err := src.Admin.AlterTopicConfigs(src.Ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, "orders")
		testcluster.Must(t, err)
		_, err = src.Admin.UpdatePartitions(src.Ctx, 2, "orders")
		testcluster.Must(t, err)
		src.CreateTopic("later", 1, -1)
		r := dst.verify()
		wantText(t, r.Notes, `^\[orders-0: the copy is 1 offset behind\]$`)
		wantText(t, r.Differences, strings.Join([]string{
			`^\[topic later: selected at the source, but not mirrored`,
			"topic orders: 2 partitions at the source, but 1 here",
			`topic orders: retention.ms is "86400000" at the source, but "604800000" here`,
			`group billing, orders-0: offset 1 at the source, but 2 here\]$`,
		}, " "))
	})
}

// Otherwise the topic would discard its records, and then stop because the source lacks a partition.
func TestReverseNeedsEveryPartitionOnTheOtherCluster(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, testcluster.Options{}, testcluster.Options{})
		from.CreateTopic("orders", 1, -1)
		to.mirrorAll()
		awaitCopied(from, to, "orders")
		to.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		to.awaitWritable("orders")
		_, err := from.Admin.UpdatePartitions(from.Ctx, 2, "orders")
		testcluster.Must(t, err)
		plan, err := from.reverse(true)
		testcluster.Must(t, err)
		wantText(t, plan.GetSkipped(), "orders:it has 2 partitions here, but 1 on the other cluster")

		_, err = to.Admin.UpdatePartitions(to.Ctx, 2, "orders")
		testcluster.Must(t, err)
		to.ProduceWith(to.NewClient(), "orders", 1, "new")
		_, err = from.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(to, from, "orders")
	})
}

// Otherwise the local log would keep values whose tombstones the other cluster has purged.
func TestReverseOfATopicThatIsCompactedSinceTheCutover(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, testcluster.Options{}, testcluster.Options{})
		from.CreateTopic("orders", 1, -1)
		to.mirrorAll()
		awaitCopied(from, to, "orders")
		to.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		to.awaitWritable("orders")
		compactAndReverse := func(c *cluster) *adminv1.ReverseMirrorResponse {
			_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "orders")
			c.Must(err)
			plan, err := from.reverse(true)
			c.Must(err)
			return plan
		}
		plan := compactAndReverse(to)
		wantText(t, plan.GetSkipped(), "orders:only the other cluster compacts it")
		wantText(t, plan.GetStranded(), "orders") // its records can be saved before compaction removes them
		wantText(t, compactAndReverse(from).GetTopics(), "orders")
	})
}

func TestReverseSkipsATopicWhoseCompactionWasDisabled(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, testcluster.Options{}, testcluster.Options{})
		from.CreateTopic("orders", 1, -1, "cleanup.policy=compact")
		to.mirrorAll()
		awaitCopied(from, to, "orders")
		to.failOver("orders")
		disableAndPlan := func(c *cluster) *adminv1.ReverseMirrorResponse {
			_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("delete")}}, "orders")
			c.Must(err)
			plan, err := from.reverse(false)
			c.Must(err)
			return plan
		}
		wantText(t, disableAndPlan(to).GetTopics(), "orders") // the local log is copied from the start
		plan := disableAndPlan(from)
		wantText(t, plan.GetSkipped(), "orders:its compaction was disabled")
		wantText(t, plan.GetStranded(), "orders")
	})
}

func TestReverseKeepsTheTopicsThatItsPatternsOmit(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		from, to := startPair(t, testcluster.Options{}, testcluster.Options{})
		from.CreateTopic("orders", 1, -1)
		from.CreateTopic("kept", 1, -1)
		to.mirrorAll()
		awaitCopied(from, to, "orders", "kept")
		to.failOver("orders", "kept")
		from.Produce("kept", 0, "late")
		req := &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: mirrorName, ExcludeTopics: []string{"kept"}}, Accept: true}
		plan, err := mirrors.Reverse(from.Ctx, from.Kafka, req)
		from.Must(err)
		wantText(t, plan.GetSkipped(), `^map\[kept:the patterns do not select it`)
		from.expectCommitted("kept", "late")

		plan, err = from.reverse(true) // the mirror has kept the exclusion
		from.Must(err)
		wantText(t, plan.GetSkipped(), `^map\[kept:the patterns do not select it`)

		req.Topics = []string{"kept"}
		_, err = mirrors.Reverse(from.Ctx, from.Kafka, req)
		from.Must(err)
		awaitCopied(to, from, "orders", "kept")
	})
}
