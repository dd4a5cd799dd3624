package config

import "strings"

// registryProperties configure the schema registry.
func registryProperties() []Property {
	return []Property{
		{
			Name: "registry.listeners", Type: List, Own: true, Unset: true, Limit: checked("http://host:port or https://host:port", checkRegistryListener),
			Doc: "The addresses at which this node serves the schema registry, such as http://127.0.0.1:8081. An empty host means all " +
				"interfaces. TLS and authentication use the ssl.* and sasl.* properties, which listener.name.registry.* overrides. " +
				"If unset, the node opens no port for the registry.",
			field: func(s *Settings) any { return &s.RegistryListenerList },
		},
		{
			Name: "registry.request.timeout.ms", Type: Int, Default: "10000", Own: true, Limit: between(100, 300000),
			Doc:   "How long a request to the schema registry may take, including the wait for a new leader. It then fails with status 503.",
			field: func(s *Settings) any { return &s.RegistryRequestTimeout },
		},
		{
			Name: "registry.max.bytes", Type: Long, Default: "268435456", Own: true, Limit: atLeast(1 << 16),
			Doc: "The approximate memory for schemas, versions and settings on the leader of __schema_registry. At the limit, the " +
				"registry rejects additions. Set the same value on all brokers, at most a quarter of memory.limit.",
			field: func(s *Settings) any { return &s.RegistryMaxBytes },
		},
		{
			Name: "registry.topic.replication.factor", Type: Short, Own: true, Unset: true, Limit: atLeast(1),
			Doc: "The replication factor of __schema_registry when it is created. If unset: 3, or the number of nodes if there are " +
				"fewer, growing as nodes are added.",
			field: func(s *Settings) any { return &s.RegistryTopicReplicationFactor },
		},
		{
			Name: "registry.compatibility.level", Type: String, Default: "BACKWARD", Own: true,
			Limit: checked("one of: "+strings.Join(compatibilityLevels, ", "), checkCompatibilityLevel),
			Doc:   "The global compatibility level, unless one was set with 'schema config' or the API. Set the same value on all brokers.",
			field: func(s *Settings) any { return &s.RegistryCompatibility },
		},
		{
			Name: "registry.external.topic", Type: String, Default: "_schemas", Own: true, emptyDisables: true,
			Limit: checked("one topic name", checkExternalTopic),
			Doc: "The topic of Confluent Schema Registry or Karapace. While it exists, the built-in registry assigns none of its IDs, " +
				"and warns about schemas that were not copied. An empty value disables that. Set the same value on all brokers.",
			field: func(s *Settings) any { return &s.RegistryExternalTopic },
		},
		{
			Name: "registry.access.control.allow.origin", Type: List, Own: true, Unset: true, Limit: checked("origins, each with at most one *", checkOrigin),
			Doc: "The origins of web pages that may use the schema registry (CORS), such as https://*.example.com. * alone allows " +
				"every page, but without the browser's stored credentials.",
			field: func(s *Settings) any { return &s.RegistryAllowedOrigins },
		},
		{
			Name: "registry.access.control.allow.methods", Type: List, Default: "GET,POST,HEAD", Own: true,
			Doc:   "The HTTP methods that pages of the allowed origins may use. * allows all.",
			field: func(s *Settings) any { return &s.RegistryAllowedMethods },
		},
		{
			Name: "registry.access.control.allow.headers", Type: List, Default: "X-Requested-With,Content-Type,Accept,Origin", Own: true,
			Doc:   "The request headers that pages of the allowed origins may send. * allows all.",
			field: func(s *Settings) any { return &s.RegistryAllowedHeaders },
		},
		{
			Name: "registry.access.control.expose.headers", Type: List, Own: true, Unset: true,
			Doc:   "Further response headers that pages of the allowed origins may read.",
			field: func(s *Settings) any { return &s.RegistryExposedHeaders },
		},
	}
}

// topicSchemaProperties declares the validation of a topic's records against the schema registry.
func topicSchemaProperties() []Property {
	strategy := checked("TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy, with or without "+strategyPackage, checkSubjectStrategy)
	return []Property{
		{
			Name: "confluent.key.schema.validation", Type: Boolean, Default: "false", Own: true,
			Doc:   "Whether the broker rejects records whose key lacks the ID or GUID of a schema in the key's subject.",
			topic: func(t *Topic) any { return &t.KeySchemaValidation },
		},
		{
			Name: "confluent.value.schema.validation", Type: Boolean, Default: "false", Own: true,
			Doc:   "Whether the broker rejects records whose value lacks the ID or GUID of a schema in the value's subject.",
			topic: func(t *Topic) any { return &t.ValueSchemaValidation },
		},
		{
			Name: "confluent.key.subject.name.strategy", Type: String, Default: strategyPackage + string(TopicNameStrategy), Own: true, Limit: strategy,
			Doc:   "How schema validation derives the subject of a key. It must match the producers' strategy.",
			topic: func(t *Topic) any { return &t.KeySubjectStrategy },
		},
		{
			Name: "confluent.value.subject.name.strategy", Type: String, Default: strategyPackage + string(TopicNameStrategy), Own: true, Limit: strategy,
			Doc:   "How schema validation derives the subject of a value. It must match the producers' strategy.",
			topic: func(t *Topic) any { return &t.ValueSubjectStrategy },
		},
		{
			Name: "schema.payload.validation", Type: Boolean, Default: "false", Own: true,
			Doc:   "Whether schema validation of keys and values also decodes them with their schema.",
			topic: func(t *Topic) any { return &t.PayloadValidation },
		},
	}
}
