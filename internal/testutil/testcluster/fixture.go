package testcluster

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// Fixture is a cluster with clients. Both are closed when the test ends, and the methods fail the test on an error.
type Fixture struct {
	*Cluster
	T   *testing.T
	Ctx context.Context // expires after Options.Timeout

	// Kafka and Admin are nil before the first start.
	Kafka *kgo.Client
	Admin *kadm.Client
}

// NewFixture returns a cluster whose nodes are not running yet. The zero Options stand for one node.
func NewFixture(t *testing.T, o Options) *Fixture {
	o.Nodes, o.Rand = max(o.Nodes, 1), cmp.Or(o.Rand, rand.New(rand.NewPCG(1, 1)))
	c := New(t, o)
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(o.Timeout, 10*time.Minute))
	t.Cleanup(cancel)
	return &Fixture{Cluster: c, T: t, Ctx: ctx}
}

// StartFixture returns a cluster whose nodes are all ready.
func StartFixture(t *testing.T, o Options) *Fixture {
	t.Helper()
	f := NewFixture(t, o)
	f.StartAll()
	return f
}

// Copy returns a stopped copy of the cluster on other hosts. See Cluster.Clone.
func (f *Fixture) Copy(prefix string) *Fixture {
	c := *f.Cluster
	c.Nodes, c.clones = f.Clone(prefix), nil
	return &Fixture{Cluster: &c, T: f.T, Ctx: f.Ctx}
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Must ends the test if err is not nil.
func (f *Fixture) Must(err error) {
	f.T.Helper()
	Must(f.T, err)
}

// StartAll starts the nodes that are not running, and waits until all are ready.
func (f *Fixture) StartAll() {
	f.T.Helper()
	f.StartNodes(f.Nodes...)
}

// StartNodes starts some nodes, and waits until all running nodes are ready.
func (f *Fixture) StartNodes(nodes ...*Node) {
	f.T.Helper()
	for _, n := range nodes {
		n.Start()
	}
	f.Must(f.AwaitReady(f.Ctx))
	if f.Kafka == nil {
		f.Reconnect()
	}
}

// NewClient returns a client that honors Record.Partition and does not linger. It is closed with the test at the latest.
func (f *Fixture) NewClient(opts ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}
	k := f.Client("client", slices.Concat(defaults, f.o.ClientOptions, opts)...)
	f.T.Cleanup(k.Close)
	return k
}

// Reconnect replaces Kafka and Admin with clients that have cached no metadata.
func (f *Fixture) Reconnect(opts ...kgo.Opt) {
	f.Kafka = f.NewClient(opts...)
	f.Admin = kadm.NewClient(f.Kafka)
}

// CreateTopic creates a topic. With -1 replicas it has the default replication factor. Each setting has the form
// NAME=VALUE.
func (f *Fixture) CreateTopic(name string, partitions int32, replicas int16, settings ...string) {
	f.T.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	_, err := f.Admin.CreateTopic(f.Ctx, partitions, replicas, configs, name)
	f.Must(err)
}

// Produce writes records whose keys and values are the given texts, each in its own batch.
func (f *Fixture) Produce(topic string, partition int32, values ...string) {
	f.T.Helper()
	f.ProduceWith(f.Kafka, topic, partition, values...)
}

// ProduceWith is Produce with another client.
func (f *Fixture) ProduceWith(k *kgo.Client, topic string, partition int32, values ...string) {
	f.T.Helper()
	for _, v := range values {
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(v), Value: []byte(v)}
		f.Must(k.ProduceSync(f.Ctx, r).FirstErr())
	}
}

// Await waits until a condition holds.
func (f *Fixture) Await(what string, condition func() bool) {
	f.T.Helper()
	wait.For(f.T, what, func() error {
		if !condition() {
			return errors.New("the condition does not hold")
		}
		return nil
	})
}

// AwaitCostly is Await for a lasting condition that is costly to evaluate, because it collects all metrics or makes TLS
// connections. It evaluates the condition about once per second.
func (f *Fixture) AwaitCostly(what string, condition func() bool) {
	f.T.Helper()
	f.Await(what, func() bool {
		if condition() {
			return true
		}
		time.Sleep(time.Second)
		return false
	})
}

// AwaitImage waits until the newest metadata meets a condition.
func (f *Fixture) AwaitImage(what string, condition func(*metadata.Image) bool) {
	f.T.Helper()
	f.Await(what, func() bool { return condition(f.Image()) })
}

// Image returns the newest metadata of any ready node, or an empty image if no node is ready.
func (c *Cluster) Image() *metadata.Image {
	newest := metadata.Empty()
	for _, n := range c.Nodes {
		if process := n.Node(); process != nil && process.Image().Index() > newest.Index() {
			newest = process.Image()
		}
	}
	return newest
}

// Counter returns the sum of a counter without labels over the running nodes.
func (c *Cluster) Counter(name string) (sum float64) {
	for _, n := range c.Nodes {
		if n.Running() {
			sum += n.Counter(name)
		}
	}
	return sum
}

// Counter returns the value of a running node's counter or gauge without labels, or 0 if the node does not export it.
func (n *Node) Counter(name string) float64 {
	families, err := n.Series().Gather()
	Must(n.c.t, err)
	for _, f := range families {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return 0
}
