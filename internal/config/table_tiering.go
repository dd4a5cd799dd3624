package config

import "github.com/chronik-stream/chronik/internal/objectstore"

// storeProperties select the object store and the means to access it.
func storeProperties() []Property {
	return []Property{
		{
			Name: "remote.storage.url", Type: String, Unset: true, Own: true, Limit: checked("an s3, gs, azure or file URL", checkStoreURL),
			Doc: "The object store of tiered topics: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azure://CONTAINER/PREFIX, or " +
				"file:///DIRECTORY for a directory that all brokers share. All brokers need the same value.",
			field: func(s *Settings) any { return &s.Tiering.Options.URL },
		},
		{
			Name: "remote.storage.endpoint.url", Type: String, Unset: true, Own: true, Limit: checked("an http or https URL", checkStoreEndpoint),
			Doc: "The address of the object store, such as https://minio.example.com:9000. If unset: for S3, " +
				"AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL; otherwise the provider's public endpoint.",
			field: func(s *Settings) any { return &s.Tiering.Options.Endpoint },
		},
		{
			Name: "remote.storage.region", Type: String, Unset: true, Own: true,
			Doc:   "The region of the S3 bucket. If unset: AWS_REGION or AWS_DEFAULT_REGION, or else us-east-1.",
			field: func(s *Settings) any { return &s.Tiering.Options.Region },
		},
		{
			Name: "remote.storage.addressing.style", Type: String, Default: "auto", Own: true, Limit: oneOf("auto", "path", "virtual"),
			Doc:   "Whether S3 requests name the bucket in the path or in the host name. auto selects by endpoint.",
			field: func(s *Settings) any { return &s.Tiering.Options.Addressing },
		},
		{
			Name: "remote.storage.truststore.location", Type: String, Unset: true, Own: true,
			Doc:   "A PEM file with CA certificates to trust for the object store, in addition to the system's.",
			field: func(s *Settings) any { return &s.Tiering.Options.CAFile },
		},
		{
			Name: "remote.storage.azure.account", Type: String, Unset: true, Own: true,
			Doc:   "The Azure storage account.",
			field: func(s *Settings) any { return &s.Tiering.Options.Account },
		},
		{
			Name: "remote.storage.access.key.id", Type: String, Unset: true, Own: true,
			Doc:   "The ID of an S3 access key or a GCS HMAC key. If unset, S3 uses the AWS identity of the environment.",
			field: func(s *Settings) any { return &s.Tiering.Options.AccessKeyID },
		},
		{
			Name: "remote.storage.secret.key", Type: Password, Unset: true, Own: true, Limit: checked("one line", checkHeaderValue),
			Doc: "The secret of the access key, or the Azure account key. Without a key or token, Azure uses the identity of the" +
				" environment.",
			field: func(s *Settings) any { return &s.Tiering.Options.SecretKey },
		},
		{
			Name: "remote.storage.token", Type: Password, Unset: true, Own: true, Limit: checked("one line", checkHeaderValue),
			Doc:   "The session token of a temporary S3 access key, or an Azure shared access signature.",
			field: func(s *Settings) any { return &s.Tiering.Options.Token },
		},
		{
			Name: "remote.storage.gcs.metadata.url", Type: String, Unset: true, Own: true, Limit: checked("an http or https URL", checkStoreEndpoint),
			Doc: "The metadata server that issues access tokens for GCS, in place of an HMAC key. For a GKE workload identity or " +
				"the service account of a VM, set it to " + googleMetadataURL + ".",
			field: func(s *Settings) any { return &s.Tiering.Options.MetadataURL },
		},
		{
			Name: "remote.storage.encryption.type", Type: String, Default: "default", Own: true, Limit: oneOf("default", "sse-s3", "sse-kms"),
			Doc:   "The server-side encryption that uploads to S3 request. default leaves it to the bucket's configuration.",
			field: func(s *Settings) any { return &s.Tiering.Options.Encryption },
		},
		{
			Name: "remote.storage.encryption.key.id", Type: String, Unset: true, Own: true,
			Doc: "The key for server-side encryption: an AWS KMS key, which implies sse-kms, or an Azure encryption scope. " +
				"GCS uses the bucket's default key.",
			field: func(s *Settings) any { return &s.Tiering.Options.EncryptionKey },
		},
		{
			Name: "remote.log.storage.system.enable", Type: Boolean, Default: "false",
			Doc:   "Whether topics may use tiered storage. remote.storage.url changes the default to true.",
			field: func(s *Settings) any { return &s.Tiering.Enabled },
		},
	}
}

// uploadProperties configure uploads, local retention and deletion.
func uploadProperties() []Property {
	return []Property{
		{
			Name: "log.local.retention.ms", Type: Long, Default: "-2", Limit: atLeast(-2), Change: ClusterWide,
			Doc:   "The local retention time of a tiered topic; -2 means log.retention.ms.",
			field: func(s *Settings) any { return &s.LocalRetentionMillis },
		},
		{
			Name: "log.local.retention.bytes", Type: Long, Default: "-2", Limit: atLeast(-2), Change: ClusterWide,
			Doc:   "The local retention size of a tiered partition in bytes; -2 means log.retention.bytes.",
			field: func(s *Settings) any { return &s.LocalRetentionBytes },
		},
		{
			Name: "log.remote.copy.lag.ms", Type: Long, Default: "0", Limit: atLeast(-1), Change: ClusterWide,
			Doc: "The age at which a closed segment of a tiered topic is uploaded, unless the lag in bytes is reached first; -1 " +
				"means the local retention time.",
			field: func(s *Settings) any { return &s.RemoteCopyLagMillis },
		},
		{
			Name: "log.remote.copy.lag.bytes", Type: Long, Default: "-1", Limit: atLeast(-1), Change: ClusterWide,
			Doc: "The bytes that must follow a closed segment before it is uploaded, unless the lag in time is reached first; -1" +
				" means the local retention size.",
			field: func(s *Settings) any { return &s.RemoteCopyLagBytes },
		},
		{
			Name: "remote.log.manager.task.interval.ms", Type: Long, Default: "30000", Limit: atLeast(1),
			Doc:   "The interval between checks for segments to upload and for expired remote records.",
			field: func(s *Settings) any { return &s.Tiering.TaskInterval },
		},
		{
			Name: "remote.log.manager.task.retry.backoff.ms", Type: Long, Default: "500", Limit: atLeast(1),
			Doc:   "The initial backoff after a failed upload.",
			field: func(s *Settings) any { return &s.Tiering.RetryBackoff },
		},
		{
			Name: "remote.log.manager.task.retry.backoff.max.ms", Type: Long, Default: "30000", Limit: atLeast(1),
			Doc:   "The maximum backoff after a failed upload.",
			field: func(s *Settings) any { return &s.Tiering.RetryBackoffMax },
		},
		{
			Name: "remote.log.manager.copier.thread.pool.size", Type: Int, Default: "10", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The number of concurrent uploads of a broker.",
			field: func(s *Settings) any { return &s.Tiering.Copiers },
		},
		{
			Name: "remote.log.manager.copy.max.bytes.per.second", Type: Long, Default: "9223372036854775807", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The maximum upload rate of a broker, in bytes per second.",
			field: func(s *Settings) any { return &s.Tiering.CopyBytesPerSecond },
		},
		{
			Name: "remote.storage.request.timeout.ms", Type: Long, Default: "120000", Own: true, Limit: atLeast(1),
			Doc: "The time without progress after which a request to the object store is abandoned and repeated. " +
				"A slow transfer may take longer.",
			field: func(s *Settings) any { return &s.Tiering.Options.Timeout },
		},
		{
			Name: "remote.storage.sweep.interval.ms", Type: Long, Default: "3600000", Own: true, Limit: atLeast(1),
			Doc: "The interval between sweeps of the object store. An object is deleted when two sweeps have found it " +
				"unreferenced. Brokers look for missing and corrupt objects at the same interval.",
			field: func(s *Settings) any { return &s.Tiering.SweepInterval },
		},
		{
			Name: "remote.storage.verify.records.enable", Type: Boolean, Default: "true", Own: true, Change: ClusterWide,
			Doc: "Whether a replica downloads and verifies tiered records before it deletes its local copy. If false, it reads only " +
				"the footer of each object, which detects missing and truncated objects, but not corrupt records.",
			field: func(s *Settings) any { return &s.Tiering.VerifyRecords },
		},
		{
			Name: "remote.storage.scrub.bytes.per.second", Type: Long, Default: "262144", Own: true, Limit: atLeast(0), Change: ClusterWide,
			Doc: "The average rate at which a broker reads random tiered objects to find corruption. The backup coordinator reads " +
				"the newest restore point at the same rate. 0 disables both.",
			field: func(s *Settings) any { return &s.Tiering.ScrubBytesPerSecond },
		},
	}
}

// remoteReadProperties configure reads of tiered partitions.
func remoteReadProperties() []Property {
	return []Property{
		{
			Name: "remote.storage.cache.bytes", Type: Long, Default: "1073741824", Own: true, Limit: atLeast(16 << 20),
			Doc:   "The maximum size of the cache of remote records in the data directory.",
			field: func(s *Settings) any { return &s.Tiering.CacheBytes },
		},
		{
			Name: "remote.log.reader.threads", Type: Int, Default: "10", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The number of readers for which a broker downloads concurrently. Each allows four requests, for read-ahead.",
			field: func(s *Settings) any { return &s.Tiering.Readers },
		},
		{
			Name: "remote.log.manager.fetch.max.bytes.per.second", Type: Long, Default: "9223372036854775807", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The maximum download rate of a broker, in bytes per second.",
			field: func(s *Settings) any { return &s.Tiering.FetchBytesPerSecond },
		},
		{
			Name: "remote.fetch.max.wait.ms", Type: Int, Default: "500", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The time that a fetch without records waits for a download, if the consumer's own maximum wait is shorter.",
			field: func(s *Settings) any { return &s.Tiering.FetchMaxWait },
		},
		{
			Name: "remote.list.offsets.request.timeout.ms", Type: Long, Default: "30000", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The maximum time that ListOffsets waits for the object store, if the request has no timeout.",
			field: func(s *Settings) any { return &s.Tiering.ListOffsetsTimeout },
		},
		{
			Name: "follower.fetch.last.tiered.offset.enable", Type: Boolean, Default: "false", Change: ClusterWide,
			Doc:   "Whether an empty replica starts near the last uploaded offset, instead of at the leader's first local offset.",
			field: func(s *Settings) any { return &s.Tiering.FollowerFromLastTiered },
		},
	}
}

func checkStoreURL(s string) error {
	_, err := objectstore.ParseURL(s)
	return err
}

func checkStoreEndpoint(s string) error {
	_, err := objectstore.ParseEndpoint(s)
	return err
}
