package config

// tlsProperties declares the keys and certificates of listeners. Package certs reads them by their names, for each listener.
func tlsProperties() []Property {
	return []Property{
		{
			Name: "ssl.keystore.location", Type: String, Unset: true, Change: PerBroker,
			Doc: "The file with the private key of a listener and its certificates: PEM, PKCS12 or JKS, which the content tells. It is read again every 10 s; " +
				"what cannot be used then leaves the old in force. A relative path begins in the working directory.",
		},
		{
			Name: "ssl.keystore.password", Type: Password, Unset: true,
			Doc: "The password of that file, if it is PKCS12 or JKS.",
		},
		{
			Name: "ssl.key.password", Type: Password, Unset: true,
			Doc: "The password of the private key in PEM or JKS. Without it: that of the file.",
		},
		{
			Name: "ssl.keystore.key", Type: Password, Unset: true,
			Doc: "The private key itself, as PEM, in the place of a file.",
		},
		{
			Name: "ssl.keystore.certificate.chain", Type: Password, Unset: true,
			Doc: "The certificate for that key, with those between it and the authority, as PEM.",
		},
		{
			Name: "ssl.truststore.location", Type: String, Unset: true, Change: PerBroker,
			Doc: "The file with the authorities that issue the certificates of clients and of other nodes: PEM, PKCS12 or JKS. It is read again as the other.",
		},
		{
			Name: "ssl.truststore.password", Type: Password, Unset: true,
			Doc: "The password of that file. JKS is read without it, too.",
		},
		{
			Name: "ssl.truststore.certificates", Type: Password, Unset: true,
			Doc: "The authorities themselves, as PEM, in the place of a file.",
		},
		{
			Name: "ssl.client.auth", Type: String, Default: "none", Limit: oneOf("required", "requested", "none"), Change: PerBroker,
			Doc: "Whether clients must show a certificate. For a listener with SASL_SSL only the value for that listener counts.",
		},
		{
			Name: "ssl.principal.mapping.rules", Type: String, Default: "DEFAULT", Limit: notEmpty(Limit{}),
			Doc: "How the subject of a client's certificate becomes the name of a user: RULE:pattern/replacement/, with L or U behind it for lower or upper case; the first rule that fits counts. " +
				"DEFAULT is the whole subject, as Java writes it. Patterns that only Java can read are refused.",
		},
		{
			Name: "ssl.enabled.protocols", Type: List, Default: "TLSv1.2,TLSv1.3", Limit: notEmpty(Limit{}), Change: PerBroker,
			Doc: "The versions of TLS that are served. There are no others.",
		},
		{
			Name: "ssl.cipher.suites", Type: List, Unset: true, Empty: true, Limit: notEmpty(Limit{}), Change: PerBroker,
			Doc: "The cipher suites that are allowed; without it those that Go considers safe. Those of TLS 1.3 are allowed together or not at all.",
		},
		{
			Name: "ssl.endpoint.identification.algorithm", Type: String, Unset: true, Default: "https", Change: PerBroker, emptyDisables: true,
			Doc: "Whether this node compares the names in the certificates of other nodes with the addresses that it connects to: https, or empty for no.",
		},
		{
			Name: "ssl.allow.dn.changes", Type: Boolean, Default: "false",
			Doc: "Whether a certificate that takes the place of another one while the node runs may have another subject.",
		},
		{
			Name: "ssl.allow.san.changes", Type: Boolean, Default: "false",
			Doc: "Whether such a certificate may lack alternative names that the one before had.",
		},
	}
}

// nodeTLSProperties declares what the Raft port has beside the properties of TLS.
func nodeTLSProperties() []Property {
	return []Property{
		{
			Name: "raft.ssl.optional", Type: Boolean, Own: true, Default: "false",
			Doc: "Whether the Raft port, if it has TLS, still takes nodes without it, or without a certificate that proves who they are. This node then tries TLS first where it connects to others. " +
				"For the time in which a cluster changes to TLS or back, and no longer: everybody who reaches the port is let in.",
			field: func(s *Settings) any { return &s.RaftTLSOptional },
		},
		{
			Name: "raft.new.nodes", Type: List, Own: true, Unset: true, Limit: notEmpty(checked("id@host,...", checkNewNode)), Change: ClusterWide,
			Doc: "Nodes that may join a cluster whose Raft ports have TLS, or come back from another host: 4@broker-4. The host is the one in their certificate. " +
				"Nodes that the cluster knows need no entry.",
			field: func(s *Settings) any { return &s.NewNodeList },
		},
	}
}
