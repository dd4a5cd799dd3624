package config

import "strings"

// listenerProperties declares the listeners for clients.
func listenerProperties() []Property {
	return []Property{
		{
			Name: "listeners", Type: List, Unset: true, Kafka: "PLAINTEXT://:9092", Limit: notEmpty(checked("NAME://host:port,...", checkListener)),
			Doc: "The client listeners, each with a unique name and port, as in PLAINTEXT://:9092,INTERNAL://10.0.0.7:9093. A " +
				"listener without a host binds to all addresses. With port 0 the node picks a free port and logs it. If " +
				"unset, kafka.port, bind.addr and advertised.addr define one plaintext listener; they cannot be combined with " +
				"this property.",
			field: func(s *Settings) any { return &s.ListenerList },
			derived: func(c *Config) string {
				l := c.listeners[0]
				return namedAddr{l.Name, strings.TrimPrefix(l.Host, "*"), l.Port}.String()
			},
		},
		{
			Name: "advertised.listeners", Type: List, Unset: true, Limit: notEmpty(checked("NAME://host:port,...", checkAdvertisedListener)),
			Doc: "The address that each listener advertises to its clients, as in " +
				"INTERNAL://10.0.0.7:9093,OUTSIDE://broker.example.com:19092. The clients must be able to reach it. Without a " +
				"host, as in PLAINTEXT://:9092, the machine's host name is used, or localhost for a listener on loopback. " +
				"Clients of an omitted listener cannot discover this node. If unset, each listener advertises the address " +
				"that advertised.addr would default to.",
			field: func(s *Settings) any { return &s.AdvertisedList },
			derived: func(c *Config) string {
				l := c.listeners[0]
				if c.NamesListeners() || l.told.Host == "" {
					return ""
				}
				port := l.told.Port
				if port == 0 {
					port = l.Port
				}
				return namedAddr{l.Name, l.told.Host, port}.String()
			},
		},
		{
			Name: "listener.security.protocol.map", Type: String, Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Limit: notEmpty(checked("NAME:PROTOCOL,...", checkMappings)),
			Doc: "The security protocol of each listener, as in INTERNAL:PLAINTEXT. A listener that is named after a protocol " +
				"needs no entry. RAFT:SSL enables TLS on the Raft port, configured by listener.name.raft.ssl.* or ssl.*.",
			field: func(s *Settings) any { return &s.ProtocolMap },
		},
		{
			Name: "inter.broker.listener.name", Type: String, Unset: true,
			Doc: "The listener whose address other nodes use, also as the host of the Raft port. If unset: the listener named " +
				"by security.inter.broker.protocol, otherwise PLAINTEXT, otherwise the first advertised listener. If that " +
				"listener is on loopback and other nodes are not, the Raft port uses the host of the first non-loopback " +
				"listener.",
			field: func(s *Settings) any { return &s.InterBrokerListener },
		},
		{
			Name: "security.inter.broker.protocol", Type: String, Default: "PLAINTEXT", Limit: oneOf(protocols...),
			Doc:   "The listener that other nodes use, if it is named after a protocol. An alternative to inter.broker.listener.name.",
			field: func(s *Settings) any { return &s.InterBrokerProtocol },
		},
	}
}
