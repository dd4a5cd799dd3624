package clients

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	otlp "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// collector is an OTLP/HTTP collector with a node that exports to it.
type collector struct {
	t    *testing.T
	node *proctest.Node

	hangs  atomic.Bool
	held   atomic.Int64 // requests that it is not responding to
	labels sync.Map     // the resource attributes of producer metrics
}

func newCollector(t *testing.T) *collector {
	c := &collector{t: t}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.node = proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"-o", "telemetry.otlp.url=" + server.URL}}).Nodes[0]
	return c
}

func (c *collector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the node is stopping
	}
	if c.hangs.Load() {
		c.held.Add(1)
		defer c.held.Add(-1)
		<-r.Context().Done()
		return
	}
	var data otlp.MetricsData // has the wire format of an export request
	if err := proto.Unmarshal(body, &data); err != nil {
		c.t.Errorf("invalid OTLP: %v", err)
	}
	for _, resource := range data.ResourceMetrics {
		for _, scope := range resource.ScopeMetrics {
			if len(scope.Metrics) > 0 && strings.HasPrefix(scope.Metrics[0].Name, "org.apache.kafka.producer.") {
				for _, a := range resource.Resource.Attributes {
					c.labels.Store(a.Key+"="+a.Value.GetStringValue(), true)
				}
			}
		}
	}
}

func (c *collector) await(what string, ok func() bool) {
	c.t.Helper()
	for ctx := patient(c.t); !ok(); time.Sleep(20 * time.Millisecond) {
		if ctx.Err() != nil {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (c *collector) awaitMetricsOf(software string) {
	c.t.Helper()
	for _, label := range []string{"client_software_name=" + software, "principal=User:ANONYMOUS", "client_source_address=127.0.0.1"} {
		c.await(label, func() bool { _, ok := c.labels.Load(label); return ok })
	}
}

// subscribe requests all metrics from all clients.
func (c *collector) subscribe() {
	bin, _ := proctest.Binary() // already built for the node
	cmd := exec.CommandContext(patient(c.t), bin, "config", "set", "--client-metrics", "all", "metrics=*", "interval.ms=100", "-b", c.node.Addr())
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("cannot create the subscription: %v\n%s", err, out)
	}
}

// TestTelemetry checks that a producer's metrics reach the collector, and that the producer continues while the
// collector hangs.
func TestTelemetry(t *testing.T) {
	t.Parallel()
	for software, newClient := range map[string]func(*testing.T, []string) testClient{"apache-kafka-java": newJava(kafka.Server), "confluent-kafka-go": newRdkafka} {
		t.Run(software, func(t *testing.T) {
			c := newCollector(t)
			c.subscribe()
			var acked atomic.Int64
			stop, err := newClient(t, []string{c.node.Addr()}).(streamer).stream(patient(t), "events", steady, &acked)
			if err != nil {
				t.Fatal(err)
			}
			c.awaitMetricsOf(software)

			// A client pushes again only after a response, so the broker has responded to pushes that still hang.
			c.hangs.Store(true)
			c.await("all senders to hang", func() bool { return c.held.Load() >= 8 })
			before := acked.Load()
			c.await("more acknowledged records", func() bool { return acked.Load() > before+50 })
			if err := stop(); err != nil {
				t.Errorf("producer: %v", err)
			}
			if err := c.node.Stop(); err != nil {
				t.Errorf("shutdown: %v", err)
			}
		})
	}
}

func TestTelemetryOfFranz(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	c.subscribe()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.node.Addr()), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(patient(t), &kgo.Record{Topic: "events"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.awaitMetricsOf("kgo")
	c.await("the node's own metrics", func() bool {
		served, _ := c.node.Metrics(t.Context())
		return matchesAll(served, []string{
			`^chronik_telemetry_pushes_total\{result="accepted"\} [1-9]`, `^chronik_telemetry_exports_total\{result="sent"\} [1-9]`, `^chronik_telemetry_instances [1-9]`,
		})
	})
}
