// Package config declares every broker property once, in one table. Flags, environment variables, the YAML file,
// validation, the typed settings and the reference page are derived from that table.
//
// The precedence of sources is: a flag (--kafka-port 9092 or -o kafka.port=9092), the environment
// (CHRONIK_KAFKA_PORT), the file, the default. The dots in a name become dashes in a flag and underscores in a
// variable. An unknown name is an error that suggests the closest match. Errors never quote a secret. Packages
// kafkaconf and kafkaenv supply the Translator for configurations that were written for Kafka.
//
// A Config is immutable after Load and safe for concurrent use. Only package node and the command line read it; other
// components receive their own options. The controller and the request handlers use Topic, CheckTopicConfig and
// TopicProperties.
package config

//go:generate go test -count=1 -run TestReferenceIsUpToDate . -update

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
)

// Mode is how the server was started; a few defaults depend on it.
type Mode int8

// The modes. The bare command is ByPeers.
const (
	Standalone  Mode = iota // one node, its own only voter, on loopback
	RaftCluster             // a founder or member of a cluster of several nodes
	ByPeers                 // RaftCluster if peers or join is set, otherwise Standalone
)

// String returns the name of the command that starts the mode.
func (m Mode) String() string {
	if m == RaftCluster {
		return "raft-cluster"
	}
	return "standalone"
}

// OriginKind is the kind of source that a value comes from. A higher one wins.
type OriginKind int8

// Origins in rising precedence.
const (
	FromDefault OriginKind = iota
	FromFile
	FromEnvironment
	FromFlag
	FromCluster // set at run time for all brokers
	FromBroker  // set at run time for this broker
)

// Origin is where a value comes from: its kind, and the place as a person would name it
// (chronik.yaml:3, CHRONIK_NODE_ID, --node-id).
type Origin struct {
	Kind  OriginKind
	Place string
}

// String returns the place, or "default".
func (o Origin) String() string {
	if o.Kind == FromDefault {
		return "default"
	}
	return o.Place
}

// Value is one property of a loaded configuration: its effective text and its origin.
type Value struct {
	Property *Property
	Text     string // the effective value; "" if the property is not set and has no default
	Origin   Origin

	followed bool // the value and its origin are those of another property
}

// Shown is the value as people may see it.
func (v Value) Shown() string { return v.Property.shown(v.Text) }

// Config is a complete, checked configuration of one node.
type Config struct {
	// Settings holds the typed values in force.
	Settings

	mode   Mode
	values []Value // in the table's order
	index  map[string]int
	topic  Topic // the defaults of topics on this broker

	listeners   []Listener
	interBroker int // the one of them that other nodes use

	found Inputs // the values that were given at the start
	notes []Note // from the translator

	memoryGranted int64   // as in Sources
	dynamic       Dynamic // it overrides found
	leftOut       Dynamic // what was set beside it, and does not fit or is for others
}

// Mode returns how the server was started.
func (c *Config) Mode() Mode { return c.mode }

// Values lists every broker property in the table's order, with its value and origin.
func (c *Config) Values() []Value { return append([]Value(nil), c.values...) }

// Lookup returns the value of a broker property by name.
func (c *Config) Lookup(name string) (Value, bool) {
	i, ok := c.index[name]
	if !ok {
		return Value{}, false
	}
	return c.values[i], true
}

// Given reports whether a property was set by a person rather than by default.
func (c *Config) Given(name string) bool {
	v, ok := c.Lookup(name)
	return ok && v.Origin.Kind != FromDefault
}

// GivenDirectly is Given, but excludes a default that follows another property.
func (c *Config) GivenDirectly(name string) bool {
	v, ok := c.Lookup(name)
	return ok && v.Origin.Kind != FromDefault && !v.followed
}

// WithoutEffect lists the properties that a person has set and that change nothing, in the table's order, and then
// the settings that the translator ignored.
func (c *Config) WithoutEffect() []string {
	var list []string
	for _, v := range c.values {
		if v.Origin.Kind != FromDefault && !v.followed && (v.Property.NoEffect != "" || c.unused(v.Property)) {
			list = append(list, v.Property.Name)
		}
	}
	for _, n := range c.notes {
		if n.Outcome == Ignored {
			list = append(list, n.Name)
		}
	}
	return list
}

// RaftListenAddr returns the address of Raft's gRPC server, for net.Listen, or "" when the node
// has none: a standalone node opens the port only when raft.addr is given.
func (c *Config) RaftListenAddr() string {
	if c.RaftAddr == "" {
		return ""
	}
	return listenAddr(c.RaftAddr)
}

// AdminListenAddr returns the address of the admin server, for net.Listen.
func (c *Config) AdminListenAddr() string { return listenAddr(c.AdminAddr) }

// listenAddr leaves out the host *, which stands for every address and which net.Listen would look up.
func listenAddr(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(strings.TrimPrefix(host, "*"), port)
}

// RaftPort returns the port of Raft's gRPC server, 0 when the node has none.
func (c *Config) RaftPort() int32 {
	_, port, err := net.SplitHostPort(c.RaftAddr)
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseInt(port, 10, 32)
	return int32(n)
}

// RaftAdvertisedPort returns the port at which the other nodes reach Raft's gRPC server.
func (c *Config) RaftAdvertisedPort() int32 { return cmp.Or(c.RaftMappedPort, c.RaftPort()) }

// AdminFallback reports whether the admin server may take a free port on the same host when the
// port of AdminAddr is taken: so it is while the address is the default, Kafka's port + 552.
func (c *Config) AdminFallback() bool { return !c.Given("admin.addr") }

// Peer is another founder of the cluster: its node id and the address of its Raft port.
type Peer struct {
	ID   int32
	Host string
	Port int32
}

// Addr returns host:port.
func (p Peer) Addr() string { return net.JoinHostPort(p.Host, strconv.Itoa(int(p.Port))) }

// String returns the peer as --peers takes it: id@host:port.
func (p Peer) String() string { return fmt.Sprintf("%d@%s", p.ID, p.Addr()) }

// NoLimit is the value of a limit that never applies (Long.MAX_VALUE in Kafka's tables).
const NoLimit = math.MaxInt64
