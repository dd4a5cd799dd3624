package copier

import (
	"strings"
	"testing"
	"time"
)

func TestACompactedCopyWaitsForTheSettingsOfItsSource(t *testing.T) {
	for setting, waits := range map[string]bool{
		"cleanup.policy=delete": true, "min.compaction.lag.ms=3600000": true,
		"cleanup.policy=compact,delete": false, "cleanup.policy=unknown": false, "min.compaction.lag.ms=0": false,
	} {
		t.Run(setting, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.source.produce(0, 3)
				b.mirrorTopic("cleanup.policy=compact", "min.compaction.lag.ms=1000")
				pass(time.Second)
				name, value, _ := strings.Cut(setting, "=")
				b.source.change(func(s *sourceState) { s.configs[name] = value })
				b.source.produce(0, 3)
				pass(time.Minute)
				if waits {
					b.wantEnd(3)
					b.wantError(name)
					b.mirrorTopic(setting)
					pass(2 * longestRetry)
				}
				b.wantComplete(0)
			})
		})
	}
}
