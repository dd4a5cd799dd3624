package kafkadata

import (
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// checkFutureTimestamps reports the topics whose retention a timestamp in the future delays. Kafka keeps a segment, and all
// later ones, until its greatest timestamp has expired. So does an imported cluster, unless the operator chooses otherwise.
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
		p.Findings.note(Kept, "topic "+topic, "it has timestamps in the future, which delay its retention as in Kafka; "+
			"to count from the time of the write instead, set retention.future.timestamps=ignore after the import")
	}
}
