package mirror_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// gauges returns the values of a metric on all running nodes.
func (c *cluster) gauges(name string) (values []float64) {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		families, err := n.Series().Gather()
		c.Must(err)
		for _, f := range families {
			if f.GetName() != name {
				continue
			}
			for _, m := range f.GetMetric() {
				values = append(values, m.GetGauge().GetValue())
			}
		}
	}
	return values
}

func (c *cluster) awaitFailingPartitions(want float64) {
	c.T.Helper()
	wait.For(c.T, "the failing partitions", func() error {
		var got float64
		for _, value := range c.gauges("chronik_mirror_failing_partitions") {
			got += value
		}
		if got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

func TestMetricsIncludePartitionsWithoutALeader(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": "1"}})
		src.CreateTopic("orders", 3, -1)
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		time.Sleep(5 * time.Second)
		dst.Node(3).Kill()
		time.Sleep(time.Minute)

		if lags := dst.gauges("chronik_mirror_lag_seconds"); len(lags) == 0 || slices.Min(lags) < 60 {
			t.Errorf("the lags are %v s, want at least 60", lags)
		}
		if lags := dst.gauges("chronik_mirror_lag_records"); len(lags) > 0 {
			t.Errorf("the lags are %v records, want unknown", lags)
		}
		dst.awaitFailingPartitions(1)
		dst.StartNodes(dst.Node(3))
		dst.awaitFailingPartitions(0)
	})
}

func TestMetricsIncludeAStalledTruncation(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		src.CreateTopic("orders", 1, 3)
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders")
		src.Must(src.Node(3).Stop())
		src.Reconnect()
		_, err := src.reverse(true)
		src.Must(err)
		time.Sleep(time.Minute)

		src.awaitFailingPartitions(1)
		src.StartNodes(src.Node(3))
		src.awaitFailingPartitions(0)
	})
}

func TestTheLagOfAGroupStartsAtTheFailoverPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startGroupDrill(t)
		dst.commitOffset("idle", "t", 9) // as if the copy had been cut or emptied since
		awaitOffsetCopy(src, dst)
		dst.failOver("t", "quiet")
		dst.Produce("t", 0, "d", "e")
		wait.For(t, "the lag of the groups idle and clock", func() error {
			got, want := slices.Sorted(slices.Values(dst.gauges("kafka_consumergroup_lag"))), []float64{2, 4}
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want %v", got, want)
			}
			return nil
		})
	})
}
