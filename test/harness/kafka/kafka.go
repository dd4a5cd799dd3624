// Package kafka runs Apache Kafka on loopback, for tests and benchmarks. It needs a JDK and Maven.
//
// New writes the configuration of a cluster, and Cluster.Boot formats and starts it. In between, Node.Configure
// can change any property. Chronik can run on a node's files instead: launch the result of Node.Command.
package kafka

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// ClusterID is the ID of every cluster.
const ClusterID = "MkU3OEVBNTcwNTJENDM2Qg"

// ProductionJVM has the flags of Kafka's start scripts. Benchmarks must use it, because the default flags trade
// throughput for a quick start.
var ProductionJVM = []string{
	"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
	"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true",
	logWarnings,
}

const logWarnings = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"

// Config describes a cluster whose nodes are both brokers and controllers, with a static quorum.
type Config struct {
	Dir      string   // receives a directory kafka-ID and a log kafka-ID.log for each node
	Nodes    int      // their IDs start at 1
	Release  string   // the default is Latest; pom.xml lists the others
	Plugins  []string // profiles that are added to the class path
	JVM      []string // all flags of the JVM; the default extends jvm.Flags
	Env      []string // is added to the environment of each server
	Settings []string // as for Node.Configure
}

// Cluster is a set of nodes, running or not.
type Cluster struct {
	Nodes []*Node
}

// New chooses free ports and writes each node's server.properties. It keeps data that is already in Dir.
func New(config Config) (*Cluster, error) {
	const portsPerNode = 3
	ports, err := proctest.FreePorts(portsPerNode * config.Nodes)
	if err != nil {
		return nil, err
	}
	config.Dir, err = filepath.Abs(config.Dir)
	if err != nil {
		return nil, err
	}
	if config.JVM == nil {
		config.JVM = slices.Concat(jvm.Flags, []string{
			"-Djava.io.tmpdir=" + config.Dir, // a killed JVM leaves its native libraries behind
			logWarnings,
			"-Dorg.slf4j.simpleLogger.showDateTime=true",
			"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
		})
	}
	c := &Cluster{}
	for i := range config.Nodes {
		addr := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", ports[portsPerNode*i+n]) }
		n := &Node{ID: i + 1, Addr: addr(0), ControllerAddr: addr(1), SpareAddr: addr(2), config: config}
		n.Dir = filepath.Join(config.Dir, fmt.Sprint("kafka-", n.ID))
		n.LogFile = n.Dir + ".log"
		c.Nodes = append(c.Nodes, n)
	}
	for _, n := range c.Nodes {
		if err := os.MkdirAll(n.Dir, 0o755); err != nil {
			return nil, err
		}
		err := n.Configure(slices.Concat([]string{
			"process.roles=broker,controller",
			fmt.Sprint("node.id=", n.ID),
			fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", n.Addr, n.ControllerAddr),
			"controller.listener.names=CONTROLLER",
			"controller.quorum.voters=" + c.Voters(),
			"log.dirs=" + filepath.ToSlash(n.DataDir()),
			"initial.broker.registration.timeout.ms=600000", // a busy machine starts the other voters late
		}, config.Settings)...)
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Voters returns the value of controller.quorum.voters.
func (c *Cluster) Voters() string {
	var voters []string
	for _, n := range c.Nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.ControllerAddr))
	}
	return strings.Join(voters, ",")
}

// Bootstrap returns the client addresses of all nodes.
func (c *Cluster) Bootstrap() []string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// Boot formats and starts all nodes, and waits until they are ready. If it fails, no node is left running.
func (c *Cluster) Boot(ctx context.Context) error {
	if err := c.Format(); err != nil {
		return err
	}
	err := c.Start()
	if err == nil {
		err = c.WaitReady(ctx)
	}
	if err != nil {
		c.Kill()
	}
	return err
}

// Format formats the directories of all nodes.
func (c *Cluster) Format() error {
	return c.each(func(n *Node) error { return n.Format() })
}

// Start starts every node that is not running.
func (c *Cluster) Start() error { return c.each((*Node).Start) }

// WaitReady waits until every node lists all nodes as brokers.
func (c *Cluster) WaitReady(ctx context.Context) error {
	return c.each(func(n *Node) error { return n.awaitBrokers(ctx, len(c.Nodes)) })
}

// Kill sends SIGKILL to all nodes, and waits until they have exited.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Signal(os.Kill)
	}
	for _, n := range c.Nodes {
		_ = n.Wait()
	}
}

func (c *Cluster) each(do func(*Node) error) error {
	for _, n := range c.Nodes {
		if err := do(n); err != nil {
			return fmt.Errorf("kafka node %d: %w", n.ID, err)
		}
	}
	return nil
}
