package metadata

// OffsetsTopic stores the metadata and the committed offsets of consumer groups.
const OffsetsTopic = "__consumer_offsets"

// IsInternalTopic reports whether a topic belongs to a coordinator, so that only brokers write to it.
func IsInternalTopic(name string) bool { return name == OffsetsTopic }
