//go:build migration && linux

package migration

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// troubled is a cluster in which nodes 1 to 3 are controllers, and the last three nodes are brokers. Combined nodes
// have a static quorum and are killed. Dedicated nodes have a dynamic quorum and a metadata.log.dir, and shut down.
type troubled struct {
	*cluster
	brokers *cluster
}

var troubledTopics = []string{"divergent", "missing", "moving", "late"}

func newTroubled(t *testing.T, r release, size int) troubled {
	c := newCluster(t, r, size)
	brokers := *c
	brokers.nodes = c.nodes[size-3:]
	return troubled{c, &brokers}
}

func (c troubled) dedicated() bool { return len(c.nodes) > 3 }

func TestTroubledClusters(t *testing.T) {
	for r, orders := range map[release][][]int{"3.9.1": {{1, 2, 3}, {3, 2, 1}}, latest: {{1, 2, 3, 4, 5, 6}, {6, 5, 4, 3, 2, 1}}} {
		t.Run(string(r), func(t *testing.T) {
			dir := filepath.Join(cmp.Or(os.Getenv("TEST_KAFKA_DIRS"), t.TempDir()), "troubled-"+string(r))
			if _, err := os.Stat(dir); err != nil {
				newTroubled(t, r, len(orders[0])).record(dir)
			}
			for _, order := range orders {
				t.Run(fmt.Sprint(order), func(t *testing.T) {
					c := newTroubled(t, r, len(order))
					for _, id := range order {
						c.importNode(dir, c.nodes[id-1])
					}
					c.verify()
				})
			}
		})
	}
}

func (c troubled) formatDedicated() {
	var servers, initial []string
	for _, n := range c.nodes[:3] {
		servers, initial = append(servers, n.ControllerAddr), append(initial, fmt.Sprintf("%d@%s:%[1]d%[3]s", n.ID, n.ControllerAddr, kafka.ClusterID[1:]))
	}
	for _, n := range c.nodes {
		role, listener, flag := "broker", "PLAINTEXT://"+n.Addr, "--no-initial-controllers"
		if n.ID <= 3 {
			role, listener, flag = "controller", "CONTROLLER://"+n.ControllerAddr, "--initial-controllers="+strings.Join(initial, ",")
		}
		properties := fmt.Sprintf(`node.id=%d
process.roles=%s
listeners=%s
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=%s
log.dirs=data
metadata.log.dir=metadata
min.insync.replicas=2
log.cleaner.dedupe.buffer.size=4194304
initial.broker.registration.timeout.ms=600000
`, n.ID, role, listener, strings.Join(servers, ","))
		check(c.t, os.WriteFile(n.PropertiesFile(), []byte(properties), 0o644))
		check(c.t, n.Format(flag))
	}
}

// record runs Kafka, and stores the nodes' directories in dir. Controller 1 and the first broker die halfway.
func (c troubled) record(dir string) {
	if c.dedicated() {
		c.formatDedicated()
	} else {
		c.format()
	}
	for _, n := range c.nodes {
		check(c.t, n.Start())
	}
	c.brokers.awaitReplicas()
	first, second, third := c.brokers.nodes[0], c.brokers.nodes[1], c.brokers.nodes[2]
	c.create("divergent", first, second, third)
	c.create("missing", second, third)
	c.create("moving", second, third)
	c.diverge(first, second, third)
	c.create("late", third, second)
	c.write("two", troubledTopics...)

	move := kadm.AlterPartitionAssignmentsReq{"moving": {0: {int32(first.ID), int32(third.ID)}}}
	moved, err := kadm.NewClient(c.survivor()).AlterPartitionAssignments(c.ctx, move)
	check(c.t, cmp.Or(err, moved.Error()))

	if c.dedicated() {
		c.brokers.stop(syscall.SIGTERM)
		c.stop(syscall.SIGTERM)
	}
	c.stop(syscall.SIGKILL)
	check(c.t, os.RemoveAll(filepath.Join(second.DataDir(), "missing-0")))
	if lost := []byte("unreplicated"); !bytes.Contains(c.segments(first, "divergent"), lost) || bytes.Contains(c.segments(third, "divergent"), lost) {
		c.t.Fatal("the replicas have not diverged")
	}
	check(c.t, os.MkdirAll(dir, 0o755))
	for _, n := range c.nodes {
		copyTree(c.t, n.Dir, filepath.Join(dir, fmt.Sprint(n.ID)))
	}
}

// diverge kills a leader that has a record which its followers lack. A waiting fetch may still take the filler.
func (c troubled) diverge(leader *kafka.Node, followers ...*kafka.Node) {
	k := c.brokers.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(value string) {
		check(c.t, k.ProduceSync(c.ctx, &kgo.Record{Topic: "divergent", Value: []byte(value)}).FirstErr())
	}
	produce("filler")
	for _, n := range followers {
		n.Signal(syscall.SIGSTOP)
		defer n.Signal(syscall.SIGCONT)
	}
	for range 20 {
		produce("filler")
	}
	produce("unreplicated")
	leader.Signal(syscall.SIGKILL)
	c.nodes[0].Signal(syscall.SIGKILL)
	_ = leader.Wait()
}

func (c troubled) survivor() *kgo.Client {
	return c.client(kgo.SeedBrokers(c.brokers.nodes[2].Addr), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
}

func (c troubled) create(name string, replicas ...*kafka.Node) {
	var assignment kmsg.CreateTopicsRequestTopicReplicaAssignment
	for _, n := range replicas {
		assignment.Replicas = append(assignment.Replicas, int32(n.ID))
	}
	req, k := kmsg.NewPtrCreateTopicsRequest(), c.survivor()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{assignment},
	}}
	wait.For(c.t, "topic "+name, func() error {
		resp, err := req.RequestWith(c.ctx, k)
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
	c.write("one", name)
}

// write appends a record with acks=all, as a new idempotent producer.
func (c troubled) write(value string, topics ...string) {
	k := c.survivor()
	for _, topic := range topics {
		check(c.t, k.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Value: []byte("acked-" + value + ";")}).FirstErr())
	}
}

// importNode starts Chronik on a recorded node, with the recorded ports, which a dynamic quorum stores in its log.
func (c troubled) importNode(recorded string, n *kafka.Node) {
	copyTree(c.t, filepath.Join(recorded, fmt.Sprint(n.ID)), n.Dir)
	properties, err := os.ReadFile(n.PropertiesFile())
	check(c.t, err)
	if m := regexp.MustCompile(`PLAINTEXT://([\d.:]+)`).FindSubmatch(properties); m != nil {
		n.Addr = string(m[1])
	}
	c.offline(n, "check")
	c.startChronikNode(n, "-o", "kafka.import=true")
}

func (c troubled) verify() {
	c.brokers.awaitReplicas()
	run(c.t, chronik(c.t, "kafka", "finish", "--yes", "--bootstrap-server", c.brokers.nodes[0].Addr))
	c.write("three", troubledTopics...)
	topics, err := kadm.NewClient(c.survivor()).ListTopics(c.ctx, troubledTopics...)
	check(c.t, cmp.Or(err, topics.Error()))
	if got, first := topics["moving"].Partitions[0].Replicas, int32(c.brokers.nodes[0].ID); !slices.Equal(got, []int32{first, first + 2}) {
		c.t.Errorf("the reassignment ended with replicas %v", got)
	}
	c.brokers.stop(syscall.SIGTERM)
	for _, topic := range troubledTopics {
		p := topics[topic].Partitions[0]
		log := c.segments(c.nodes[p.Leader-1], topic)
		if got := bytes.Join(regexp.MustCompile(`acked-\w+;|unreplicated`).FindAll(log, -1), nil); string(got) != "acked-one;acked-two;acked-three;" {
			c.t.Errorf("%s has the records %s", topic, got)
		}
		for _, id := range p.Replicas {
			if !bytes.Equal(c.segments(c.nodes[id-1], topic), log) {
				c.t.Errorf("%s differs on nodes %d and %d", topic, id, p.Leader)
			}
		}
	}
}

// segments returns the batches of a topic's only partition on a stopped node.
func (c troubled) segments(n *kafka.Node, topic string) (log []byte) {
	names, err := filepath.Glob(filepath.Join(n.DataDir(), topic+"-0", "*.log"))
	check(c.t, err)
	for _, name := range names {
		segment, err := os.ReadFile(name)
		check(c.t, err)
		log = append(log, segment...)
	}
	return log
}
