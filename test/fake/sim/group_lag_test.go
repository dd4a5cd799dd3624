package sim

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// lagging is a cluster of three nodes. Each node leads one partition of orders and one of clicks. Every partition has
// 10 records in a batch each; record i is 100-10*i minutes old.
type lagging struct{ *testcluster.Fixture }

func withLag(t *testing.T, maxSeries string, test func(c *lagging)) {
	testcluster.Run(t, func(t *testing.T) {
		c := &lagging{testcluster.StartFixture(t, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"metrics.kafka.series.max": maxSeries, "offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0",
		}})}
		for _, topic := range []string{"orders", "clicks"} {
			c.CreateTopic(topic, 3, 1)
			for i := range 30 {
				age := time.Duration(100-10*(i/3)) * time.Minute
				c.Must(c.Kafka.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: int32(i % 3), Timestamp: time.Now().Add(-age)}).FirstErr())
			}
		}
		test(c)
	})
}

// commit commits offsets for the first partitions of orders.
func (c *lagging) commit(offsets ...int64) {
	c.T.Helper()
	var all kadm.Offsets
	for p, offset := range offsets {
		all.AddOffset("orders", int32(p), offset, -1)
	}
	c.Must(c.Admin.CommitAllOffsets(c.T.Context(), "g", all))
}

// subscribe makes the client the only member of the group.
func (c *lagging) subscribe(topics ...string) {
	c.T.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = "g", kmsg.StringPtr("static"), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 60_000, 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)}}
	joined, err := join.RequestWith(c.T.Context(), c.Kafka)
	c.Must(err)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.InstanceID, sync.MemberID, sync.Generation = "g", join.InstanceID, joined.MemberID, joined.Generation
	sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: new(kmsg.ConsumerMemberAssignment).AppendTo(nil)}}
	synced, err := sync.RequestWith(c.T.Context(), c.Kafka)
	if err != nil || synced.ErrorCode != 0 {
		c.T.Fatalf("SyncGroup: %+v, %v", synced, err)
	}
}

// want compares the sums over all nodes of the metrics with the given prefix. Seconds are rounded to minutes.
func (c *lagging) want(prefix string, want map[string]int) {
	c.T.Helper()
	got := map[string]int{}
	for _, n := range c.Nodes {
		families, err := n.Series().Gather()
		c.Must(err)
		for _, f := range families {
			suffix, ok := strings.CutPrefix(f.GetName(), prefix)
			if !ok {
				continue
			}
			for _, m := range f.GetMetric() {
				key, value := suffix, m.GetGauge().GetValue()
				if suffix == "seconds" {
					key, value = "minutes", math.Round(value/60)
				}
				for _, l := range m.GetLabel() {
					key += " " + l.GetValue()
				}
				got[strings.TrimSpace(key)] += int(value)
			}
		}
	}
	delete(got, "topics") // how many are left out depends on the placement
	if !maps.Equal(got, want) {
		c.T.Errorf("%s*: got %v, want %v", prefix, got, want)
	}
}

const lagPrefix = "chronik_consumergroup_lag_"

func TestLagCoversPartitionsWithoutACommit(t *testing.T) {
	withLag(t, "1000", func(c *lagging) {
		var trim kadm.Offsets
		trim.AddOffset("orders", 2, 4, -1)
		_, err := c.Admin.DeleteRecords(c.T.Context(), trim)
		c.Must(err)
		c.commit(7, 10)
		c.subscribe("orders", "clicks", "missing")
		c.want("kafka_consumergroup_lag_", map[string]int{"sum g orders": 3})
		c.want(lagPrefix, map[string]int{
			"records g orders": 3 + 0 + 6, "minutes g orders": 60, "records g clicks": 30, "minutes g clicks": 100, "unknown": 0,
		})

		described, err := c.Admin.Lag(c.T.Context(), "g") // the source of "group describe"
		c.Must(err)
		byTopic := described["g"].Lag.TotalByTopic()
		if got := fmt.Sprint(byTopic["orders"].Lag, byTopic["clicks"].Lag); got != "9 30" {
			c.T.Errorf("a client computes the lags %s", got)
		}
	})
}

func TestLagOmitsChangelogsWithoutACommit(t *testing.T) {
	withLag(t, "1000", func(c *lagging) {
		topics := []string{"changelog__g--orders--default", "g-totals-changelog", "g-input-changelog"}
		for _, topic := range topics {
			c.CreateTopic(topic, 1, 1)
			c.Must(c.Kafka.ProduceSync(c.T.Context(), &kgo.Record{Topic: topic}).FirstErr())
		}
		var input kadm.Offsets
		input.AddOffset("g-input-changelog", 0, 0, -1)
		c.Must(c.Admin.CommitAllOffsets(c.T.Context(), "g", input))
		c.subscribe(topics...)
		c.want(lagPrefix, map[string]int{"records g g-input-changelog": 1, "minutes g g-input-changelog": 0, "unknown": 0})
	})
}

func TestLagFollowsTheCommittedOffsets(t *testing.T) {
	testcluster.SkipShort(t)
	withLag(t, "1000", func(c *lagging) {
		c.commit(7, 9, 8)
		c.want(lagPrefix, map[string]int{"records g orders": 6, "minutes g orders": 30, "unknown": 0})
		time.Sleep(time.Minute)
		c.want(lagPrefix, map[string]int{"records g orders": 6, "minutes g orders": 31, "unknown": 0})
		c.commit(10, 10, 99)
		c.want(lagPrefix, map[string]int{"unknown": 1})
		c.commit(10, 10, 10)
		c.want(lagPrefix, map[string]int{"records g orders": 0, "minutes g orders": 0, "unknown": 0})
	})
}

func TestLagInTimeIgnoresMarkersAndAbortedRecords(t *testing.T) {
	testcluster.SkipShort(t)
	withLag(t, "1000", func(c *lagging) {
		writer := c.Client("writer", kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer writer.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
			c.Must(writer.BeginTransaction())
			c.Must(writer.ProduceSync(c.T.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			c.Must(writer.EndTransaction(c.T.Context(), end))
			time.Sleep(time.Minute)
		}
		c.commit(10, 10, 10)
		c.want(lagPrefix, map[string]int{"records g orders": 6, "minutes g orders": 2, "unknown": 0})
		c.commit(13)
		c.want(lagPrefix, map[string]int{"records g orders": 3, "minutes g orders": 0, "unknown": 0})
	})
}

func TestLagWithAnUnreachableLeader(t *testing.T) {
	withLag(t, "1000", func(c *lagging) {
		c.commit(0)
		coordinator := c.Nodes[c.Admin.FindGroupCoordinators(c.T.Context(), "g")["g"].NodeID-1]
		c.Net.Between(coordinator.Name, c.Nodes[coordinator.ID%3].Name, vnet.Cut)
		c.want(lagPrefix, map[string]int{"records g orders": 20, "minutes g orders": 100, "unknown": 1})
	})
}

// The limit of positions is separate, so that a group keeps the series of kafka_exporter.
func TestLagBeyondTheLimit(t *testing.T) {
	withLag(t, "5", func(c *lagging) {
		c.commit(7)
		c.subscribe("orders", "clicks")
		c.want("kafka_consumergroup_lag_", map[string]int{"sum g orders": 3})
		c.want(lagPrefix, map[string]int{"unknown": 0})
		c.want("chronik_kafka_exporter_left_out", map[string]int{"lags": 1, "groups": 0})
	})
}

func TestExporterCanBeDisabled(t *testing.T) {
	withLag(t, "0", func(c *lagging) {
		c.commit(7)
		c.want("kafka_", nil)
		c.want(lagPrefix, nil)
	})
}
