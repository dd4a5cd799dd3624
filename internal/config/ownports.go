package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// RaftListener and AdminListener are the names of the Raft port and the admin port in listener.security.protocol.map and in listener.name.<name>.*.
const (
	RaftListener  = "RAFT"
	AdminListener = "ADMIN"
)

// LocalListener is the client listener of a dedicated controller with Kafka's settings. Every node needs one, but Kafka's
// controllers have none.
const LocalListener = "LOCAL"

// HasOnlyLocalListener reports whether the node is a dedicated controller with Kafka's settings, which no client reaches.
func (c *Config) HasOnlyLocalListener() bool {
	return !c.HasRole(RoleBroker) && len(c.listeners) == 1 && c.listeners[0].Name == LocalListener
}

// ownPorts are the ports that no client of Kafka uses, by their names. They can have TLS like a listener, and are none.
var ownPorts = []string{RaftListener, AdminListener}

// PortProtocol returns the security protocol of one of the ports that are not for clients: Plaintext or SSL.
func (c *Config) PortProtocol(name string) Protocol {
	p, _ := c.protocolOf(name)
	return p
}

// RaftHost returns the listener whose clients are told the host by which other nodes reach the Raft port: InterBroker, unless no property names that one and it is on
// loopback. Then it is the first that is not, if the other nodes are not on this machine either.
func (c *Config) RaftHost() Listener {
	onLoopback := func(l Listener) bool { return IsLoopback(cmp.Or(l.told.Host, l.Host)) }
	if own := c.InterBroker(); c.saysInterBroker() || !onLoopback(own) || c.nodesShareMachine() {
		return own
	}
	i := slices.IndexFunc(c.listeners, func(l Listener) bool { return !l.private && !onLoopback(l) })
	if i < 0 {
		return c.InterBroker()
	}
	return c.listeners[i]
}

// nodesShareMachine reports whether the node reaches others on loopback, or they reach it only there.
func (c *Config) nodesShareMachine() bool {
	raft, _, _ := splitAddr(c.RaftAddr)
	joinsLoopback := slices.ContainsFunc(c.Join, func(addr string) bool { host, _, _ := splitAddr(addr); return IsLoopback(host) })
	return IsLoopback(raft) || joinsLoopback || slices.ContainsFunc(c.Peers, func(p Peer) bool { return IsLoopback(p.Host) })
}

// checkOwnPorts refuses listeners for clients that have the name of another port, and what those ports cannot be.
func (c *Config) checkOwnPorts() *Error {
	for _, name := range ownPorts {
		for _, item := range c.ListenerList {
			if a, _ := parseListener(item); a.name == name {
				return &Error{Name: "listeners", Value: item, Why: name + " is reserved for a port that does not serve Kafka clients", Hint: "rename the listener"}
			}
		}
		if p := c.PortProtocol(name); p.SASL() {
			return &Error{
				Name: "listener.security.protocol.map", Value: name + ":" + p.String(), Why: "that port does not support SASL",
				Hint: "use " + name + ":SSL or " + name + ":PLAINTEXT",
			}
		}
	}
	property := listenerPrefix + strings.ToLower(RaftListener) + ".ssl.client.auth"
	if v, ok := c.Lookup(property); ok && !strings.EqualFold(v.Text, "required") {
		return &Error{Name: property, Value: v.Text, Why: "the Raft port always requires client certificates", Hint: "remove it"}
	}
	return nil
}

// checkNewNode reads an item of raft.new.nodes.
func checkNewNode(item string) error {
	_, _, err := parseNewNode(item)
	return err
}

// parseNewNode reads id@host. A port behind the host is left out, so that an item of peers can be used as it is.
func parseNewNode(item string) (id int32, host string, err error) {
	if p, err := parsePeer(item); err == nil {
		return p.ID, p.Host, nil
	}
	p, err := parsePeer(item + ":1")
	if err != nil {
		return 0, "", fmt.Errorf("invalid node %q; use id@host, as in 4@broker-4", item)
	}
	return p.ID, p.Host, nil
}

// NewNodes returns the hosts that raft.new.nodes names, by node id.
func (c *Config) NewNodes() map[int32][]string {
	nodes := map[int32][]string{}
	for _, item := range c.NewNodeList {
		if id, host, err := parseNewNode(item); err == nil && !slices.Contains(nodes[id], host) {
			nodes[id] = append(nodes[id], host)
		}
	}
	return nodes
}
