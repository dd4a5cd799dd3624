//go:build migration && linux

package migration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// release is a version of Apache Kafka.
type release string

const latest release = kafka.Latest

var releases = []release{"3.3.2", "3.9.1", latest}

func (r release) hasZooKeeper() bool { return r < "3" }
func (r release) hasSCRAM() bool     { return r >= "3.5" || r.hasZooKeeper() }
func (r release) hasNewGroups() bool { return r >= "4.2" }

// settings are common to all nodes. The internal topics have partition counts that are nobody's default, and
// sessions and transactions outlast a test.
const settings = `listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
super.users=User:ANONYMOUS
log.dirs=data
log.cleaner.backoff.ms=500
log.flush.start.offset.checkpoint.interval.ms=1000
log.cleaner.dedupe.buffer.size=4194304
metadata.log.max.record.bytes.between.snapshots=4096
offsets.topic.num.partitions=7
transaction.state.log.num.partitions=5
transaction.state.log.min.isr=1
transaction.max.timeout.ms=86400000
group.initial.rebalance.delay.ms=0
`

const kraftSettings = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// zooKeeperSettings also remove the properties of KRaft.
const zooKeeperSettings = `process.roles
node.id
controller.listener.names
controller.quorum.voters
authorizer.class.name=kafka.security.authorizer.AclAuthorizer
zookeeper.connection.timeout.ms=120000
`

const newGroupSettings = `share.coordinator.state.topic.num.partitions=3
share.coordinator.state.topic.min.isr=1
group.consumer.session.timeout.ms=1800000
group.consumer.max.session.timeout.ms=1800000
group.share.session.timeout.ms=1800000
group.share.max.session.timeout.ms=1800000
group.streams.session.timeout.ms=1800000
group.streams.max.session.timeout.ms=1800000
`

// cluster is a set of combined nodes, which run Kafka or Chronik on the same files and ports.
type cluster struct {
	t       *testing.T
	ctx     context.Context
	release release
	nodes   []*kafka.Node // their spare addresses have the listener SASL

	// explains reports whether the history of the cluster accounts for a changed fact. It may be nil.
	explains func(name, got, want string) bool
}

func newCluster(t *testing.T, r release, size int) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	common := []string{
		settings, kraftSettings,
		fmt.Sprint("offsets.topic.replication.factor=", size), fmt.Sprint("transaction.state.log.replication.factor=", size),
	}
	if r.hasNewGroups() {
		common = append(common, newGroupSettings, fmt.Sprint("share.coordinator.state.topic.replication.factor=", size))
	}
	nodes := kafka.Prepare(t, kafka.Config{Release: string(r), Nodes: size, Settings: common}).Nodes
	for _, n := range nodes {
		if r.hasZooKeeper() {
			check(t, n.Configure(zooKeeperSettings, brokerListeners(n), fmt.Sprint("broker.id=", n.ID), "zookeeper.connect="+nodes[0].ControllerAddr))
		} else {
			check(t, n.Configure(listeners(n)))
		}
	}
	return &cluster{t: t, ctx: ctx, release: r, nodes: nodes}
}

func brokerListeners(n *kafka.Node) string {
	return fmt.Sprintf("listeners=PLAINTEXT://%s,SASL://%s", n.Addr, n.SpareAddr)
}

func listeners(n *kafka.Node) string { return brokerListeners(n) + ",CONTROLLER://" + n.ControllerAddr }

// chronikOn returns a command that runs Chronik with a node's configuration.
func (c *cluster) chronikOn(n *kafka.Node, args ...string) *exec.Cmd {
	return n.Command(binary(c.t), append([]string{"--config", n.PropertiesFile()}, args...)...)
}

func (c *cluster) format() {
	for _, n := range c.nodes {
		check(c.t, n.Format())
	}
}

// startZooKeeper runs a server at the first node's controller address.
func (c *cluster) startZooKeeper() {
	n := c.nodes[0]
	host, port, _ := strings.Cut(n.ControllerAddr, ":")
	config := fmt.Sprintf("dataDir=zookeeper\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\n", host, port)
	check(c.t, os.WriteFile(filepath.Join(n.Dir, "zookeeper.properties"), []byte(config), 0o644))
	cmd, err := n.Java("org.apache.zookeeper.server.ZooKeeperServerMain", "zookeeper.properties")
	check(c.t, err)
	proctest.Start(c.t, "zookeeper", cmd)
}

func (c *cluster) startKafka() {
	c.t.Helper()
	for _, n := range c.nodes {
		check(c.t, n.Start())
	}
	check(c.t, (&kafka.Cluster{Nodes: c.nodes}).WaitReady(c.ctx)) // a JVM can take minutes to start on a busy machine
	c.awaitReplicas()
	c.t.Log("Kafka", c.release, "is serving")
}

func (c *cluster) startChronik(flags ...string) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.startChronikNode(n, flags...)
	}
	c.awaitReplicas()
	c.t.Log("Chronik is serving")
}

func (c *cluster) startChronikNode(n *kafka.Node, flags ...string) {
	check(c.t, n.Launch(c.chronikOn(n, append([]string{"--admin-addr", "127.0.0.1:0"}, flags...)...)))
}

func (c *cluster) startImport() {
	c.t.Helper()
	c.startChronik("-o", "kafka.import=true")
}

// offline runs a subcommand of "chronik-server kafka" on a node's files.
func (c *cluster) offline(n *kafka.Node, args ...string) string {
	c.t.Helper()
	return run(c.t, c.chronikOn(n, append([]string{"kafka"}, args...)...))
}

// stop sends a signal to all nodes, and waits until they have exited.
func (c *cluster) stop(s syscall.Signal) {
	for _, n := range c.nodes {
		n.Signal(s)
	}
	for _, n := range c.nodes {
		_ = n.Wait()
	}
}

// awaitReplicas waits until every node reports all brokers, and a leader and a full ISR for every partition.
func (c *cluster) awaitReplicas() {
	c.t.Helper()
	for _, n := range c.nodes {
		wait.For(c.t, "all replicas", func() error {
			if !n.Running() {
				c.t.Fatalf("node %d has exited", n.ID)
			}
			k := c.client(kgo.SeedBrokers(n.Addr))
			defer k.Close()
			m, err := kadm.NewClient(k).Metadata(c.ctx)
			if err != nil || len(m.Brokers) != len(c.nodes) {
				return fmt.Errorf("brokers %v, error %v", m.Brokers, err)
			}
			m.Topics.EachPartition(func(p kadm.PartitionDetail) {
				if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
					err = fmt.Errorf("%+v", p)
				}
			})
			return err
		})
	}
}

func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.nodes[0].Addr), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.FetchMaxWait(200 * time.Millisecond),
	}, opts...)...)
	check(c.t, err)
	c.t.Cleanup(k.Close)
	return k
}
