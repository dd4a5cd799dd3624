package clients

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var clientMetricsSession = []typed{
	{
		line: "kafka-client-metrics --bootstrap-server {b} --alter --name producers --metrics org.apache.kafka.producer. --interval 200 --match client_id=perf-.*",
		want: []string{`^Altered client metrics config for producers`},
	},
	{line: "kafka-client-metrics --bootstrap-server {b} --list", want: []string{`^producers$`}},
	{line: "kafka-client-metrics --bootstrap-server {b} --describe --name producers", want: []string{
		`interval\.ms=200`, `match=client_id=perf-`, `metrics=org\.apache\.kafka\.producer\.`,
	}},
	{line: "kafka-producer-perf-test --bootstrap-server {b} --topic events --num-records 100 --record-size 10 --throughput 20"},
	{line: "kafka-client-metrics --bootstrap-server {b} --delete --name producers", want: []string{`^Deleted client metrics config for producers`}},
	{line: "kafka-client-metrics --bootstrap-server {b} --list", want: []string{`\A\s*\z`}},
}

// TestKafkaToolsOnClientMetrics manages a subscription with Kafka's tool, and checks that it took effect.
func TestKafkaToolsOnClientMetrics(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	for _, s := range clientMetricsSession {
		runTyped(t, []*proctest.Node{c.node}, strings.NewReplacer("{b}", c.node.Addr()), s)
	}
	c.awaitMetricsOf("apache-kafka-java")
}
