package config

// tlsProperties declares the keys and certificates of listeners. Package certs reads them by their names, for each listener.
func tlsProperties() []Property {
	return []Property{
		{
			Name: "ssl.keystore.location", Type: String, Unset: true, Change: PerBroker,
			Doc: "The key store with the private key and certificate chain of a listener: PEM, PKCS12 or JKS, detected from " +
				"the content. It is reloaded every 10 s; if the new file is unusable, the previous key stays in use. A " +
				"relative path is resolved against the working directory.",
		},
		{
			Name: "ssl.keystore.password", Type: Password, Unset: true,
			Doc: "The password of a PKCS12 or JKS key store.",
		},
		{
			Name: "ssl.key.password", Type: Password, Unset: true,
			Doc: "The password of the private key in a PEM or JKS key store. For JKS, the default is ssl.keystore.password.",
		},
		{
			Name: "ssl.keystore.key", Type: Password, Unset: true,
			Doc: "The private key in PEM format, as an alternative to ssl.keystore.location.",
		},
		{
			Name: "ssl.keystore.certificate.chain", Type: Password, Unset: true,
			Doc: "The certificate for ssl.keystore.key and its intermediate certificates, in PEM format.",
		},
		{
			Name: "ssl.truststore.location", Type: String, Unset: true, Change: PerBroker,
			Doc: "The trust store with the CAs that issue the certificates of clients and other nodes: PEM, PKCS12 or JKS. It " +
				"is reloaded like the key store.",
		},
		{
			Name: "ssl.truststore.password", Type: Password, Unset: true,
			Doc: "The password of the trust store. Optional for JKS.",
		},
		{
			Name: "ssl.truststore.certificates", Type: Password, Unset: true,
			Doc: "The trusted CA certificates in PEM format, as an alternative to ssl.truststore.location.",
		},
		{
			Name: "ssl.client.auth", Type: String, Default: "none", Limit: oneOf("required", "requested", "none"), Change: PerBroker,
			Doc: "Whether clients must present a certificate (mutual TLS). A SASL_SSL listener uses only its listener-specific value.",
		},
		{
			Name: "ssl.principal.mapping.rules", Type: String, Default: "DEFAULT", Limit: notEmpty(Limit{}),
			Doc: "The rules that map the subject of a client certificate to a user name. Each is RULE:pattern/replacement/, " +
				"optionally followed by L or U for lowercase or uppercase; the first matching rule applies. DEFAULT is the " +
				"whole subject in Java's format. Patterns with Java-only syntax are rejected.",
		},
		{
			Name: "ssl.enabled.protocols", Type: List, Default: "TLSv1.2,TLSv1.3", Limit: notEmpty(Limit{}), Change: PerBroker,
			Doc: "The enabled TLS versions: TLSv1.2, TLSv1.3 or both. Older versions in the list are ignored.",
		},
		{
			Name: "ssl.cipher.suites", Type: List, Unset: true, Empty: true, Limit: notEmpty(Limit{}), Change: PerBroker,
			Doc: "The enabled cipher suites. If unset: the suites that Go considers secure. List all TLS 1.3 suites or none.",
		},
		{
			Name: "ssl.endpoint.identification.algorithm", Type: String, Unset: true, Default: "https", Change: PerBroker, emptyDisables: true,
			Doc: "Whether this node verifies the host names in the certificates of other nodes: https enables the " +
				"verification, and an empty value disables it, also in an environment variable. Without it, any certificate " +
				"from a trusted CA that is valid for servers and clients can act as a node on the Raft port.",
		},
		{
			Name: "ssl.allow.dn.changes", Type: Boolean, Default: "false",
			Doc: "Whether a reloaded certificate may have a different subject than the one that it replaces.",
		},
		{
			Name: "ssl.allow.san.changes", Type: Boolean, Default: "false",
			Doc: "Whether a reloaded certificate may lack subject alternative names of the one that it replaces.",
		},
	}
}

// nodeTLSProperties declares what the Raft port has beside the properties of TLS.
func nodeTLSProperties() []Property {
	return []Property{
		{
			Name: "raft.ssl.optional", Type: Boolean, Own: true, Default: "false",
			Doc: "Whether a Raft port with TLS also accepts nodes without TLS or without a valid certificate. Outgoing " +
				"connections try TLS first. Enable it only while a cluster migrates to or from TLS: anyone who can reach the " +
				"port is accepted.",
			field: func(s *Settings) any { return &s.RaftTLSOptional },
		},
		{
			Name: "raft.new.nodes", Type: List, Own: true, Unset: true, Limit: notEmpty(checked("id@host,...", checkNewNode)), Change: ClusterWide,
			Doc: "Nodes that may join a cluster with TLS on its Raft ports, or return from a different host, as in 4@broker-4. " +
				"The host must match the node's certificate. Nodes that the cluster already knows need no entry.",
			field: func(s *Settings) any { return &s.NewNodeList },
		},
	}
}
