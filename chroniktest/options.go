package chroniktest

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// Option configures the cluster that Start creates.
type Option func(*settings)

// WithNodes sets the number of nodes. The default is 1. Nodes 1 to 3 form the metadata quorum; in a smaller cluster,
// node 1 does so alone. A cluster therefore needs three nodes to keep working while any one is stopped.
func WithNodes(n int) Option {
	return func(s *settings) { s.nodes = n }
}

// WithProperty sets a broker property on all nodes, such as auto.create.topics.enable. The last value for a name
// applies. Start rejects unknown properties, and those that set a node's identity, addresses or data directory.
//
// The client listener is named CLIENT. To enable SASL or TLS on it, set listener.security.protocol.map.
func WithProperty(name, value string) Option {
	return func(s *settings) { s.properties[name] = value }
}

// WithTopic creates a topic. By default, each partition has three replicas, or one on each node of a smaller cluster.
func WithTopic(name string, partitions int) Option {
	return func(s *settings) { s.topics = append(s.topics, topic{name, partitions}) }
}

type settings struct {
	nodes      int
	properties map[string]string
	topics     []topic
}

type topic struct {
	name       string
	partitions int
}

// managed lists the properties that a Cluster relies on to find, restart and delete its nodes.
var managed = []string{
	"node.id", "process.roles", "data.dir", "peers", "join", "raft.voters", "raft.addr", "raft.advertised.host", "raft.advertised.port", "admin.addr",
	"listeners", "advertised.listeners", "bind.addr", "advertised.addr", "kafka.port",
}

func (s *settings) validate() error {
	if s.nodes < 1 {
		return fmt.Errorf("WithNodes(%d): a cluster needs at least one node", s.nodes)
	}
	for _, name := range managed {
		if _, ok := s.properties[name]; ok {
			return fmt.Errorf("WithProperty: this package manages %s; remove the option", name)
		}
	}
	for _, t := range s.topics {
		if t.partitions < 1 || t.partitions > math.MaxInt32 {
			return fmt.Errorf("WithTopic(%q, %d): the number of partitions must be a positive 32-bit integer", t.name, t.partitions)
		}
	}
	return nil
}

// config returns the configuration of a member, with its data below dir.
func (s *settings) config(m *member, voters []*member, dir string) (*config.Config, error) {
	id, nodes := strconv.Itoa(m.id), strconv.Itoa(s.nodes)
	properties := map[string]string{
		"node.id":              id,
		"data.dir":             filepath.Join(dir, "node-"+id),
		"raft.addr":            m.raftAddr,
		"admin.addr":           anyPort,
		"listeners":            "CLIENT://" + m.kafkaAddr,
		"advertised.listeners": "CLIENT://" + m.kafkaAddr,

		"listener.security.protocol.map":               "CLIENT:PLAINTEXT",
		"group.initial.rebalance.delay.ms":             "0",
		"group.streams.initial.rebalance.delay.ms":     "0",
		"offsets.topic.num.partitions":                 nodes,
		"transaction.state.log.num.partitions":         nodes,
		"share.coordinator.state.topic.num.partitions": nodes,
	}
	if slices.Contains(voters, m) {
		properties["peers"] = peersOf(m, voters)
	} else {
		properties["join"] = voters[0].raftAddr
	}
	maps.Copy(properties, s.properties)
	src := config.Sources{Mode: config.RaftCluster}
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		src.Flags = append(src.Flags, config.Setting{Name: name, Value: properties[name], Flag: "WithProperty"})
	}
	return config.Load(src)
}

// peersOf lists the other voters. A node that lists itself would first wait for calls from an existing cluster.
func peersOf(m *member, voters []*member) string {
	var peers []string
	for _, v := range voters {
		if v != m {
			peers = append(peers, fmt.Sprintf("%d@%s", v.id, v.raftAddr))
		}
	}
	return strings.Join(peers, ",")
}
