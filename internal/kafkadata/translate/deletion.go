package translate

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// InheritedRetention returns a function for kafkadata.Plan.CheckRetention. A limit is -1 unless the topic gets it from the
// broker, where Kafka may have had another: it ignores all dynamic broker settings if it rejects one. A static value in
// Chronik's own form is the operator's choice, and also gives -1.
func InheritedRetention(cfg *config.Config, image *metadata.Image) func(topic string) kafkadata.Retention {
	effective, _ := WithDynamic(cfg, image) // Settings reports the error
	chosen := func(name string) bool {
		v, _ := cfg.Lookup(name)
		return v.Origin.Kind != config.FromDefault && !slices.ContainsFunc(cfg.Notes(), func(n config.Note) bool { return n.Origin == v.Origin })
	}
	timeChosen, sizeChosen := chosen("log.retention.ms"), chosen("log.retention.bytes")
	return func(name string) kafkadata.Retention {
		limits, topic := kafkadata.Retention{Millis: -1, Bytes: -1}, image.TopicByName(name)
		if topic == nil {
			return limits
		}
		settings := effective.Topic(topic.Configs)
		if settings.Deleting() && !timeChosen && topic.Configs["retention.ms"] == "" {
			limits.Millis = settings.RetentionMillis
		}
		if settings.Deleting() && !sizeChosen && topic.Configs["retention.bytes"] == "" {
			limits.Bytes = settings.RetentionBytes
		}
		return limits
	}
}

// dormantSettings reports the settings that can lose records in Chronik, although they had no effect in Kafka.
func (r *report) dormantSettings(cfg *config.Config, image *metadata.Image, release int16) {
	unclean, uncleaned := 0, 0
	for topic := range image.Topics() {
		settings := cfg.Topic(topic.Configs)
		if allowsUncleanElection(cfg, topic) {
			unclean++
		}
		if settings.Compacted() && settings.Deleting() {
			uncleaned++
		}
	}
	if unclean > 0 && release < level39 {
		r.add(kafkadata.Changed, "unclean.leader.election.enable", "true lets a stale replica lead in %d topics, whereas KRaft ignores it "+
			"before Kafka 3.9; set it to false to keep that behavior", unclean)
	}
	if uncleaned > 0 && !cfg.CleanerEnable && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "log.cleaner.enable", "retention deletes records in %d topics with cleanup.policy=compact,delete, whereas "+
			"Kafka leaves that to the disabled cleaner; to keep the records, set cleanup.policy=compact", uncleaned)
	}
}

// allowsUncleanElection reports whether a stale replica of a topic can become a leader automatically.
func allowsUncleanElection(cfg *config.Config, topic *metadata.Topic) bool {
	replicated := slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) > 1 })
	return replicated && cfg.Topic(topic.Configs).UncleanLeaderElection
}

// activeSegments reports the topics whose newest records become cleanable. Kafka does not compact an active segment, but the
// import seals it.
func (r *report) activeSegments(cfg *config.Config, image *metadata.Image) {
	compacted := 0
	for topic := range image.Topics() {
		settings := cfg.Topic(topic.Configs)
		if _, internal := metadata.ReservedBy(topic.Name); !internal && settings.Compacted() && settings.MinCompactionLagMillis == 0 {
			compacted++
		}
	}
	if compacted > 0 && cfg.CleanerEnable && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "compaction", "the import rolls the active segments, so the cleaner can immediately compact their records in "+
			"%d topics; if consumers need every update, let them catch up first, or set min.compaction.lag.ms", compacted)
	}
}
