package translate

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// InheritedRetention returns a function for kafkadata.Plan.CheckRetention. Its result is -1 unless a topic's retention time
// comes from the broker, where Kafka may have had another: it ignores all dynamic broker settings if it rejects one. A
// static value in Chronik's own form is the operator's choice, and also gives -1.
func InheritedRetention(cfg *config.Config, image *metadata.Image) func(topic string) int64 {
	effective, _ := withDynamic(cfg, image) // Settings reports the error
	v, _ := cfg.Lookup("log.retention.ms")
	chosen := v.Origin.Kind != config.FromDefault && !slices.ContainsFunc(cfg.Notes(), func(n config.Note) bool { return n.Origin == v.Origin })
	return func(name string) int64 {
		topic := image.TopicByName(name)
		if chosen || topic == nil || topic.Configs["retention.ms"] != "" {
			return -1
		}
		if settings := effective.Topic(topic.Configs); settings.Deleting() {
			return settings.RetentionMillis
		}
		return -1
	}
}

// dormantSettings reports the settings that can lose records in Chronik, although they had no effect in Kafka.
func (r *report) dormantSettings(cfg *config.Config, image *metadata.Image) {
	unclean, uncleaned := 0, 0
	for topic := range image.Topics() {
		settings := cfg.Topic(topic.Configs)
		if settings.UncleanLeaderElection && slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) > 1 }) {
			unclean++
		}
		if settings.Compacted() && settings.Deleting() {
			uncleaned++
		}
	}
	if unclean > 0 && ranBelow(image, level39) {
		r.add(kafkadata.Changed, "unclean.leader.election.enable", "true lets a stale replica lead in %d topics, whereas KRaft ignores it "+
			"before Kafka 3.9; set it to false to keep that behavior", unclean)
	}
	if uncleaned > 0 && !cfg.CleanerEnable && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "log.cleaner.enable", "retention deletes records in %d topics with cleanup.policy=compact,delete, whereas "+
			"Kafka leaves that to the disabled cleaner; to keep the records, set cleanup.policy=compact", uncleaned)
	}
}
