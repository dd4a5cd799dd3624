package kafkadata

import (
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// checkFutureTimestamps reports the topics whose records Chronik's retention would delete before Kafka's. Kafka keeps a
// segment, and all later ones, until its greatest timestamp has expired. Chronik distrusts a timestamp that is more than an
// hour ahead, and uses the time of the last write instead.
func (p *Plan) checkFutureTimestamps() {
	limit := clock.Wall{}.NowMillis() + time.Hour.Milliseconds()
	inFuture := func(s *segmentPlan) bool { return s.newest > limit }
	var topics []string
	for _, l := range p.logs {
		settings := p.topicConfig(l.ID.Topic)
		policy, hasPolicy := settings["cleanup.policy"]
		keepsAll := strings.TrimSpace(settings["retention.ms"]) == "-1" || hasPolicy && !strings.Contains(policy, "delete")
		if !keepsAll && slices.ContainsFunc(l.segments, inFuture) {
			topics = append(topics, l.ID.Topic)
		}
	}
	slices.Sort(topics)
	for _, topic := range slices.Compact(topics) {
		p.Findings.note(Changed, "topic "+topic, "it has timestamps in the future, for which Kafka delays retention; Chronik counts from the "+
			"time of the write and may delete those records immediately; to keep them, set retention.ms=-1 before the import")
	}
}
