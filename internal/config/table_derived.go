package config

import (
	"strings"
)

// derivedProperties are those of Kafka that Chronik has in another form. They are shown, because tools read
// them, and cannot be set.
func derivedProperties() []Property {
	return []Property{
		{
			Name: "log.dir", Type: String, Instead: "use data.dir (--data-dir) or log.dirs", Doc: "The same as data.dir.",
			derived: func(c *Config) string { return c.DataDir },
		},
		{
			Name: "broker.id", Type: Int, Instead: "use node.id (--node-id)", Doc: "The same as node.id.",
			derived: func(c *Config) string { return c.values[c.index["node.id"]].Text },
		},
		{
			Name: "controller.listener.names", Type: List, Instead: "use raft.addr (--raft-addr), and remove that listener from listeners, where it would serve clients", Doc: "The fixed listener name of the Raft port.",
			derived: func(*Config) string { return "RAFT" },
		},
		{
			Name: "controller.quorum.voters", Type: List, Instead: "use peers (--peers)", Doc: "The other initial voters, from peers.",
			derived: func(c *Config) string { return c.values[c.index["peers"]].Text },
		},
		{
			Name: "controller.quorum.bootstrap.servers", Type: List, Instead: "use peers (--peers)", Doc: "The Raft addresses of the other initial voters, from peers.",
			derived: func(c *Config) string {
				var list []string
				for _, p := range c.Peers {
					list = append(list, p.Addr())
				}
				return strings.Join(list, ",")
			},
		},
		{
			// Kafka has it no more, but the web interfaces that ask for it take its absence for a broker of Kafka 0.10, or end.
			Name: "inter.broker.protocol.version", Type: String, Instead: "remove it: Kafka dropped it in 4.0", Doc: "The Kafka version whose APIs are served.",
			derived: func(*Config) string { return "4.4" },
		},
	}
}
