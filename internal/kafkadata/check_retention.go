package kafkadata

import (
	"fmt"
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

// CheckRetention blocks the import if Kafka has kept records that Chronik would delete immediately. That shows that Kafka
// ran with other settings, for example from --override. retention returns the retention.ms that a topic would get from
// the broker, or -1. interval is the time between Kafka's retention checks.
func (p *Plan) CheckRetention(retention func(topic string) int64, interval time.Duration) {
	margin := time.Hour.Milliseconds() + interval.Milliseconds()
	var topics []string
	for _, l := range p.logs {
		if keep := retention(l.ID.Topic); keep >= 0 && l.outlived(keep, p.Metadata.Millis, margin) {
			topics = append(topics, l.ID.Topic)
		}
	}
	if len(topics) == 0 {
		return
	}
	slices.Sort(topics)
	p.Findings.block("retention", "Kafka has kept records that this configuration deletes immediately, in "+examples(slices.Compact(topics)),
		fmt.Sprintf("add the settings that Kafka gets from --override or from variables, and delete any dynamic retention that it has not applied; "+
			"to delete the records instead, pass -o log.retention.ms=%d", retention(topics[0])))
}

// outlived reports whether the first segment had expired at least margin before Kafka's last activity. Kafka may not have
// checked a segment that was written around that time, and it deletes none above the high watermark.
func (l *logPlan) outlived(retention, lastActive, margin int64) bool {
	if len(l.segments) == 0 {
		return false
	}
	s := l.segments[0]
	sinceWrite := lastActive - s.files[logSuffix].ModTime.UnixMilli() // negative in a copy of the directory
	return s.newest > 0 && lastActive-s.newest-margin > retention && max(sinceWrite, -sinceWrite) > margin && s.end <= l.Watermark
}
