package surface

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

//go:generate go test -count=1 -tags invariant,synctests -run TestMetricsPage . -update

var update = flag.Bool("update", false, "regenerate docs/reference/metrics.md")

const metricsIntro = `# Metrics

Every node serves these metrics on its [admin port](../operations/monitoring.md), together with the standard Go runtime
and process metrics. Some appear only once their feature is in use. Names that start with ` + "`kafka_`" + ` follow
kafka_exporter. ` + "`make generate`" + ` generates this page.

| Metric | Type | Labels | Description |
|---|---|---|---|
`

func TestMetricsPage(t *testing.T) {
	const path = "../../../docs/reference/metrics.md"
	var rows map[string]string
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1)), Properties: map[string]string{
			"listener.security.protocol.map": "RAFT:SSL", "ssl.truststore.location": "/keys/ca.pem",
			"listener.name.raft.ssl.keystore.location": "/keys/node.pem", "telemetry.otlp.url": "http://127.0.0.1:1/v1/metrics",
			"remote.storage.url": "file:///store", "registry.listeners": testcluster.RegistryListener,
		}})
		defer c.Close()
		ca := certstest.New(t, "ca")
		for _, n := range c.Nodes {
			own := ca.Node(n.ID, n.Name)
			n.WriteFile("/keys/node.pem", append(own.Key, own.Cert...))
			n.WriteFile("/keys/ca.pem", ca.PEM)
		}
		c.Start()
		if err := c.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		k := c.Client("client")
		defer k.Close()
		if _, err := kadm.NewClient(k).ApiVersions(t.Context()); err != nil { // gives the request histograms a sample
			t.Fatal(err)
		}
		rows = metricRows(t, c.Nodes[0].Series().(*prometheus.Registry))
	})
	if rows == nil {
		t.Skip("the test cluster needs the build tags of the Makefile")
	}
	declared := surface{}
	declared.addSource(t)
	for name := range declared["metrics"] {
		if rows[name] == "" {
			t.Errorf("the node has not registered %s; enable its feature in this test", name)
		}
	}
	want := metricsIntro + strings.Join(slices.Sorted(maps.Values(rows)), "")
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("docs/reference/metrics.md is out of date (%v); run make generate", err)
	}
}

var (
	// A Desc exposes its fields only through String.
	descFields = regexp.MustCompile(`^Desc\{fqName: "((?:chronik|kafka)_\w+)", help: ("(?:[^"\\]|\\.)*"),.* constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	labelName  = regexp.MustCompile(`(?:^|,)(\w+)`)
)

// metricRows returns the table row of each registered metric, including those without a sample.
func metricRows(t *testing.T, registry *prometheus.Registry) map[string]string {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]string{}
	for _, f := range families {
		types[f.GetName()] = strings.ToLower(f.GetType().String())
	}
	descs := make(chan *prometheus.Desc)
	go func() {
		defer close(descs)
		registry.Describe(descs)
	}()
	rows := map[string]string{}
	for desc := range descs {
		m := descFields.FindStringSubmatch(desc.String())
		if m == nil {
			continue
		}
		name := m[1]
		help, err := strconv.Unquote(m[2])
		if err != nil {
			t.Error(err)
		}
		var labels []string
		for _, label := range labelName.FindAllStringSubmatch(m[3]+","+m[4], -1) {
			labels = append(labels, "`"+label[1]+"`")
		}
		rows[name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, cmp.Or(types[name], typeByName(name)), strings.Join(labels, ", "), help)
	}
	return rows
}

// typeByName returns the type of a metric without a sample.
func typeByName(name string) string {
	if strings.HasSuffix(name, "_total") {
		return "counter"
	}
	return "gauge"
}
