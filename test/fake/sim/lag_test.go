package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// lags gathers a group's lag on a topic, by partition, from all nodes that run.
func lags(t *testing.T, c *testcluster.Cluster, group string) map[string]float64 {
	t.Helper()
	all := map[string]float64{}
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		families, err := n.Series().Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			if f.GetName() != "kafka_consumergroup_lag" && f.GetName() != "kafka_consumergroup_lag_sum" {
				continue
			}
			for _, m := range f.GetMetric() {
				partition, ours := "sum", false
				for _, l := range m.GetLabel() {
					ours = ours || l.GetName() == "consumergroup" && l.GetValue() == group
					if l.GetName() == "partition" {
						partition = l.GetValue()
					}
				}
				if ours {
					all[partition] += m.GetGauge().GetValue() // of one broker only
				}
			}
		}
	}
	return all
}

// The coordinator of a group exports the lag also for partitions that other brokers lead, and no other broker does. While one
// of these brokers is down, the lag on the others is exported without delay.
func TestLagOnPartitionsOfOthers(t *testing.T) {
	scenario(t, 3, func(t *testing.T, c *testcluster.Cluster) {
		k := clientWithoutRetries(c)
		defer k.Close()
		ctx, cancel := withTimeout(60 * time.Second)
		defer cancel()
		admin := kadm.NewClient(k)
		if _, err := admin.CreateTopic(ctx, 3, 1, nil, "spread"); err != nil {
			t.Fatal(err)
		}
		newInvariants(c).settled(t)
		commits := kadm.Offsets{}
		for p := range int32(3) {
			for i := range 5 {
				if err := produce(k, "spread", p, fmt.Sprint(i)); err != nil {
					t.Fatal(err)
				}
			}
			commits.AddOffset("spread", p, int64(p), -1)
		}
		if err := admin.CommitAllOffsets(ctx, "g", commits); err != nil {
			t.Fatal(err)
		}
		want := map[string]float64{"0": 5, "1": 4, "2": 3, "sum": 12}
		if got := lags(t, c, "g"); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("the lag is %v, and should be %v", got, want)
		}

		coordinator := admin.FindGroupCoordinators(ctx, "g")["g"].NodeID
		dead := c.Nodes[coordinator%3] // ids begin at 1: the next one
		var gone string
		for _, p := range c.Nodes[coordinator-1].Node().Image().TopicByName("spread").Partitions {
			if p.Replicas[0] == dead.ID {
				gone = fmt.Sprint(p.Index)
			}
		}
		c.Net.Between(dead.Name, c.Nodes[coordinator-1].Name, vnet.Cut)
		delete(want, gone)
		delete(want, "sum")
		began := time.Now()
		if got := lags(t, c, "g"); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("with %s cut off the lag is %v, and should be %v", dead.Name, got, want)
		}
		if d := time.Since(began); d > time.Second {
			t.Errorf("it took %v to find out", d)
		}
	})
}

// Brokers tell each other the ends of their partitions also where every client has to log in.
func TestLagWhereClientsLogIn(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{Nodes: 3, Properties: map[string]string{
			"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms": "PLAIN",
			"plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_ada="secret";`,
		}})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "the start")
		ctx, cancel := withTimeout(time.Minute)
		defer cancel()
		k := c.Client(clientHost, kgo.SASL(plain.Auth{User: "ada", Pass: "secret"}.AsMechanism()))
		defer k.Close()
		admin := kadm.NewClient(k)
		if _, err := admin.CreateTopic(ctx, 3, 1, nil, "spread"); err != nil {
			t.Fatal(err)
		}
		commits := kadm.Offsets{}
		for p := range int32(3) {
			commits.AddOffset("spread", p, 0, -1)
		}
		for range 30 {
			if err := k.ProduceSync(ctx, &kgo.Record{Topic: "spread", Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := admin.CommitAllOffsets(ctx, "g", commits); err != nil {
			t.Fatal(err)
		}
		if got := lags(t, c, "g")["sum"]; got != 30 {
			t.Errorf("the lag is %v, and should be 30", got)
		}
	})
}
