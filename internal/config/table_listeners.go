package config

import "strings"

// listenerProperties declares the listeners for clients.
func listenerProperties() []Property {
	return []Property{
		{
			Name: "listeners", Type: List, Unset: true, Kafka: "PLAINTEXT://:9092", Limit: notEmpty(checked("NAME://host:port,...", checkListener)),
			Doc: "The listeners for clients, each with a name and a port of its own: PLAINTEXT://:9092,INTERNAL://10.0.0.7:9093. Without a host a listener is bound to every address; " +
				"port 0 takes a free one, which the log names. Without this property kafka.port, bind.addr and advertised.addr make one plaintext listener; both at once are refused.",
			field: func(s *Settings) any { return &s.ListenerList },
			derived: func(c *Config) string {
				l := c.listeners[0]
				return namedAddr{l.Name, strings.TrimPrefix(l.Host, "*"), l.Port}.String()
			},
		},
		{
			Name: "advertised.listeners", Type: List, Unset: true, Limit: notEmpty(checked("NAME://host:port,...", checkAdvertisedListener)),
			Doc: "The address that the clients of each listener are told for this node: INTERNAL://10.0.0.7:9093,OUTSIDE://broker.example.com:19092. It must lead here from where they are. " +
				"Without a host, as in PLAINTEXT://:9092, it is the machine's host name, or localhost if the listener is bound to that. " +
				"The clients of a listener that is left out do not find this node. Without this property each listener has an address by the rule of advertised.addr.",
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
			Doc: "The security protocol of each listener: INTERNAL:PLAINTEXT. A listener that has the name of a protocol needs no entry. " +
				"RAFT:SSL gives TLS to the Raft port, with the properties listener.name.raft.ssl.* or ssl.*.",
			field: func(s *Settings) any { return &s.ProtocolMap },
		},
		{
			Name: "inter.broker.listener.name", Type: String, Unset: true,
			Doc: "The listener whose address other nodes use. They also take the host of the Raft port from it. Without this property it is the one that security.inter.broker.protocol names, " +
				"else PLAINTEXT, else the first whose address is told. If that is on loopback and other nodes are not, the host is that of the first listener that is not.",
			field: func(s *Settings) any { return &s.InterBrokerListener },
		},
		{
			Name: "security.inter.broker.protocol", Type: String, Default: "PLAINTEXT", Limit: oneOf(protocols...),
			Doc:   "The name of the listener that other nodes use, if it is that of a protocol. inter.broker.listener.name takes its place.",
			field: func(s *Settings) any { return &s.InterBrokerProtocol },
		},
	}
}
