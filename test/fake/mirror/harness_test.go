package mirror_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// bubble runs a test in fake time.
func bubble(t *testing.T, test func(*testing.T)) {
	if testing.Short() {
		t.Skip("runs whole clusters")
	}
	t.Parallel()
	synctest.Test(t, test)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mirrorName is the name of the mirror in both directions.
const mirrorName = "dr"

// cluster is a set of nodes with clients. It ends with the test.
type cluster struct {
	*testcluster.Cluster
	t     *testing.T
	ctx   context.Context
	kafka *kgo.Client // it honors Record.Partition
	admin *kadm.Client
}

// startPair starts two clusters on one network, with the hosts src1, src2, ... and dst1, dst2, ... Each has the
// properties file to mirror the other. Zero options stand for one node.
func startPair(t *testing.T, source, destination testcluster.Options) (src, dst *cluster) {
	t.Helper()
	src, dst = newPair(t, source, destination)
	dst.Start()
	src.startAll()
	dst.startAll()
	return src, dst
}

// newPair is startPair without the start.
func newPair(t *testing.T, source, destination testcluster.Options) (src, dst *cluster) {
	source.Prefix = "src"
	src = newCluster(t, source)
	destination.Prefix, destination.Beside = "dst", src.Cluster
	dst = newCluster(t, destination)
	dst.setSource(mirrorName, src)
	src.setSource(mirrorName, dst)
	return src, dst
}

// newCluster returns a cluster whose nodes are not running yet.
func newCluster(t *testing.T, o testcluster.Options) *cluster {
	properties := map[string]string{
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1",
		"group.initial.rebalance.delay.ms": "0",
	}
	maps.Copy(properties, o.Properties)
	o.Nodes, o.Properties, o.Rand = max(o.Nodes, 1), properties, cmp.Or(o.Rand, rand.New(rand.NewPCG(1, 2)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	c := &cluster{Cluster: testcluster.New(t, o), t: t, ctx: ctx}
	t.Cleanup(c.Close)
	t.Cleanup(cancel)
	return c
}

// startAll starts the nodes that are not running, and waits until all are ready.
func (c *cluster) startAll() {
	c.t.Helper()
	c.Start()
	must(c.t, c.AwaitReady(c.ctx))
	if c.kafka == nil {
		c.kafka = c.newClient()
		c.admin = kadm.NewClient(c.kafka)
	}
}

// setSource writes a mirror's properties file on every node: the source's addresses, and then lines.
func (c *cluster) setSource(mirror string, src *cluster, lines ...string) {
	lines = append([]string{"bootstrap.servers=" + strings.Join(src.Bootstrap(), ",")}, lines...)
	c.writeFile("/etc/chronik/mirrors/"+mirror+".properties", []byte(strings.Join(lines, "\n")))
}

// writeFile writes a file on every node. A power loss may lose it.
func (c *cluster) writeFile(name string, content ...[]byte) {
	for _, n := range c.Nodes {
		n.WriteFile(name, slices.Concat(content...))
	}
}

// newClient returns a client that is closed with the cluster at the latest.
func (c *cluster) newClient(opts ...kgo.Opt) *kgo.Client {
	k := c.Client("client", append([]kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}, opts...)...)
	c.t.Cleanup(k.Close)
	return k
}

// image returns the metadata of the first node that is ready.
func (c *cluster) image() *metadata.Image {
	for _, n := range c.Nodes {
		if n.Ready() {
			return n.Node().Image()
		}
	}
	return metadata.Empty()
}

func (c *cluster) awaitImage(what string, ok func(*metadata.Image) bool) {
	c.t.Helper()
	wait.For(c.t, what, func() error {
		if !ok(c.image()) {
			return errors.New("the metadata does not show it")
		}
		return nil
	})
}

// createTopic creates a topic with the default replication factor. Each setting has the form NAME=VALUE.
func (c *cluster) createTopic(name string, partitions int32, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	_, err := c.admin.CreateTopic(c.ctx, partitions, -1, configs, name)
	must(c.t, err)
}

// produce writes records whose keys and values are the given texts, each in its own batch.
func (c *cluster) produce(topic string, partition int32, values ...string) {
	c.t.Helper()
	c.produceWith(c.kafka, topic, partition, values...)
}

func (c *cluster) produceWith(k *kgo.Client, topic string, partition int32, values ...string) {
	c.t.Helper()
	for _, v := range values {
		must(c.t, k.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

// replicaLog is the content of one replica, up to its log end.
type replicaLog struct {
	start, highWatermark int64
	batches              []record.Batch
}

// readLog reads a node's replica of a partition.
func readLog(n *testcluster.Node, topic string, partition int32) (l replicaLog, _ error) {
	if !n.Ready() {
		return l, fmt.Errorf("%s is not ready", n.Name)
	}
	p, err := n.Node().Replicas().ByName([]byte(topic), partition)
	if err != nil {
		return l, err
	}
	log := p.Replica()
	if log == nil {
		return l, errors.New("the log is not open")
	}
	l.start, l.highWatermark = log.Start(), p.HighWatermark()
	for from, end := l.start, log.End(); from < end; {
		slice, err := log.Read(from, end, 1<<20, true)
		if err != nil || slice.Len == 0 {
			return l, err
		}
		content, err := slice.ReadBytes(nil)
		slice.Release()
		for from = slice.Next; err == nil && len(content) > 0; {
			var b record.Batch
			b, content, err = record.Next(content)
			l.batches = append(l.batches, b)
		}
		if err != nil {
			return l, err
		}
	}
	return l, nil
}

// differences compares every running replica of a topic with the source's leader: the log start, the high watermark
// and the bytes of each batch.
func differences(src, dst *cluster, topic string) error {
	original, copied := src.image().TopicByName(topic), dst.image().TopicByName(topic)
	if original == nil || copied == nil || len(original.Partitions) != len(copied.Partitions) {
		return errors.New("the topic or a partition is missing")
	}
	for i, p := range original.Partitions {
		if p.Leader == metadata.NoLeader {
			return fmt.Errorf("partition %d of the source has no leader", i)
		}
		want, err := readLog(src.Node(p.Leader), topic, int32(i))
		if err != nil {
			return fmt.Errorf("partition %d of the source: %w", i, err)
		}
		for _, id := range copied.Partitions[i].Replicas {
			if n := dst.Node(id); n.Running() {
				got, err := readLog(n, topic, int32(i))
				if err = cmp.Or(err, got.differs(want)); err != nil {
					return fmt.Errorf("partition %d on %s: %w", i, n.Name, err)
				}
			}
		}
	}
	return nil
}

func (l replicaLog) differs(want replicaLog) error {
	if l.start != want.start || l.highWatermark != want.highWatermark || len(l.batches) != len(want.batches) {
		return fmt.Errorf("%d batches from %d to %d, want %d from %d to %d",
			len(l.batches), l.start, l.highWatermark, len(want.batches), want.start, want.highWatermark)
	}
	for i, b := range l.batches {
		if w := want.batches[i]; !bytes.Equal(b, w) {
			return fmt.Errorf("the batch at offset %d in epoch %d differs from the source's at %d in epoch %d", b.BaseOffset(), b.LeaderEpoch(), w.BaseOffset(), w.LeaderEpoch())
		}
	}
	return nil
}

// awaitCopied waits until the topics have no differences.
func awaitCopied(src, dst *cluster, topics ...string) {
	src.t.Helper()
	for _, topic := range topics {
		wait.For(src.t, "a copy of "+topic, func() error { return differences(src, dst, topic) })
	}
}
