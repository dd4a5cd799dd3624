package config

// The values of kafka.accept.loss.
const (
	LossMisplacedState = "misplaced-state"
	LossExpiredOffsets = "expired-offsets"
	LossCorruptState   = "corrupt-state"
)

// importProperties declares the import of Apache Kafka's data directories.
func importProperties() []Property {
	return []Property{
		{
			Name: "kafka.import", Type: Boolean, Own: true, Default: "false",
			Doc: "Allows the node to start on a data directory of Apache Kafka, which it checks and converts in place. " +
				"It has no effect on any other directory, so it can stay set.",
			field: func(s *Settings) any { return &s.KafkaImport },
		},
		{
			Name: "kafka.accept.loss", Type: List, Own: true, Unset: true, Limit: oneOf(LossMisplacedState, LossExpiredOffsets, LossCorruptState),
			Doc: "The losses that do not block an import. misplaced-state is what groups and transactional IDs stored before their " +
				"internal topic gained partitions. expired-offsets are those that Kafka has kept past offsets.retention.minutes. " +
				"corrupt-state is a log of an internal topic that its coordinator cannot load until it is repaired.",
			field: func(s *Settings) any { return &s.KafkaAcceptLoss },
		},
		{
			Name: "kafka.metadata.dir", Type: String, Own: true, Unset: true,
			Doc: "The directory of Kafka's metadata log, if that is not data.dir. Kafka's metadata.log.dir sets it. " +
				"Only an import and the kafka commands use it.",
			field: func(s *Settings) any { return &s.MetadataLogDir },
		},
	}
}
