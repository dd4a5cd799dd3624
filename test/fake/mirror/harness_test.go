package mirror_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// mirrorName is the name of the mirror in both directions.
const mirrorName = "dr"

// cluster adds the operations of mirroring to a fixture.
type cluster struct{ *testcluster.Fixture }

// startPair starts two clusters on one network, with the hosts src1, src2, ... and dst1, dst2, ... Each has the
// properties file to mirror the other. Zero options stand for one node.
func startPair(t *testing.T, source, destination testcluster.Options) (src, dst *cluster) {
	t.Helper()
	src, dst = newPair(t, source, destination)
	dst.Start()
	src.StartAll()
	dst.StartAll()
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
	o.Properties, o.Rand, o.Timeout = properties, cmp.Or(o.Rand, rand.New(rand.NewPCG(1, 2))), time.Hour
	return &cluster{testcluster.NewFixture(t, o)}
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
	log := p.LocalLog()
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
	original, copied := src.Image().TopicByName(topic), dst.Image().TopicByName(topic)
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
	src.T.Helper()
	for _, topic := range topics {
		wait.For(src.T, "a copy of "+topic, func() error { return differences(src, dst, topic) })
	}
}
