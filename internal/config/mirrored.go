package config

// MirroredProperties decide which records a topic accepts and keeps. A mirrored topic has the source's effective values,
// because the defaults of this cluster may differ or change.
var MirroredProperties = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
	"max.message.bytes", "compression.type", "message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms",
}
