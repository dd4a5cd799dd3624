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
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const clusterID = "MkU3OEVBNTcwNTJENDM2Qg"

// release is a version of Apache Kafka.
type release string

const latest release = "4.4.0"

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
initial.broker.registration.timeout.ms=600000
offsets.topic.num.partitions=7
transaction.state.log.num.partitions=5
transaction.state.log.min.isr=1
transaction.max.timeout.ms=86400000
group.initial.rebalance.delay.ms=0
`

const kraftSettings = `process.roles=broker,controller
controller.listener.names=CONTROLLER
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
`

const zooKeeperSettings = `authorizer.class.name=kafka.security.authorizer.AclAuthorizer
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
	nodes   []*node
}

// node has a working directory with server.properties and the log directory, "data".
type node struct {
	id                            int
	dir                           string
	addr, sasl, controller, admin string
	*process
}

func newCluster(t *testing.T, r release, size int) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	c := &cluster{t: t, ctx: ctx, release: r}
	ports, err := proctest.FreePorts(4 * size)
	check(t, err)
	var voters []string
	for i := range size {
		addr := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", ports[4*i+n]) }
		n := &node{id: i + 1, dir: t.TempDir(), addr: addr(0), sasl: addr(1), controller: addr(2), admin: addr(3)}
		c.nodes, voters = append(c.nodes, n), append(voters, fmt.Sprintf("%d@%s", n.id, n.controller))
	}
	common := settings + fmt.Sprintf("offsets.topic.replication.factor=%d\ntransaction.state.log.replication.factor=%[1]d\n", size)
	if r.hasNewGroups() {
		common += newGroupSettings + fmt.Sprintf("share.coordinator.state.topic.replication.factor=%d\n", size)
	}
	for _, n := range c.nodes {
		own := fmt.Sprintf("node.id=%d\nlisteners=PLAINTEXT://%s,SASL://%s,CONTROLLER://%s\ncontroller.quorum.voters=%s\n",
			n.id, n.addr, n.sasl, n.controller, strings.Join(voters, ",")) + kraftSettings
		if r.hasZooKeeper() {
			own = fmt.Sprintf("broker.id=%d\nlisteners=PLAINTEXT://%s,SASL://%s\nzookeeper.connect=%s\n", n.id, n.addr, n.sasl, c.nodes[0].controller) + zooKeeperSettings
		}
		check(t, os.WriteFile(filepath.Join(n.dir, "server.properties"), []byte(own+common), 0o644))
	}
	return c
}

func (n *node) data() string { return filepath.Join(n.dir, "data") }

// command makes cmd run in the node's directory.
func (n *node) command(cmd *exec.Cmd) *exec.Cmd {
	cmd.Dir = n.dir
	return cmd
}

func (c *cluster) format() {
	for _, n := range c.nodes {
		run(c.t, n.command(java(c.t, string(c.release), "kafka.tools.StorageTool", "format", "-t", clusterID, "-c", "server.properties")))
	}
}

// startZooKeeper runs a server at the first node's controller address.
func (c *cluster) startZooKeeper() {
	n := c.nodes[0]
	host, port, _ := strings.Cut(n.controller, ":")
	config := fmt.Sprintf("dataDir=zookeeper\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\n", host, port)
	check(c.t, os.WriteFile(filepath.Join(n.dir, "zookeeper.properties"), []byte(config), 0o644))
	start(c.t, "zookeeper", n.command(java(c.t, string(c.release), "org.apache.zookeeper.server.ZooKeeperServerMain", "zookeeper.properties")))
}

func (c *cluster) startKafka() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.process = start(c.t, fmt.Sprint("kafka-", n.id), n.command(java(c.t, string(c.release), "kafka.Kafka", "server.properties")))
	}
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

func (c *cluster) startChronikNode(n *node, flags ...string) {
	cmd := chronik(c.t, append([]string{"--config", "server.properties", "--admin-addr", n.admin}, flags...)...)
	n.process = start(c.t, fmt.Sprint("chronik-", n.id), n.command(cmd))
}

func (c *cluster) startImport() {
	c.t.Helper()
	c.startChronik("-o", "kafka.import=true")
}

// offline runs a subcommand of "chronik-server kafka" on a node's files.
func (c *cluster) offline(n *node, args ...string) string {
	c.t.Helper()
	return run(c.t, n.command(chronik(c.t, append([]string{"--config", "server.properties", "kafka"}, args...)...)))
}

// stop sends a signal to all nodes, and waits until they have exited.
func (c *cluster) stop(s syscall.Signal) {
	for _, n := range c.nodes {
		n.signal(s)
	}
	for _, n := range c.nodes {
		<-n.done
	}
}

// awaitReplicas waits until every node reports all brokers, and a leader and a full ISR for every partition.
func (c *cluster) awaitReplicas() {
	c.t.Helper()
	for _, n := range c.nodes {
		wait.For(c.t, "all replicas", func() error {
			if n.exited() {
				c.t.Fatalf("node %d has exited", n.id)
			}
			k := c.client(kgo.SeedBrokers(n.addr))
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
		kgo.SeedBrokers(c.nodes[0].addr), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.FetchMaxWait(200 * time.Millisecond),
	}, opts...)...)
	check(c.t, err)
	c.t.Cleanup(k.Close)
	return k
}
