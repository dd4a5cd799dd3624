package config

import (
	"testing"
	"time"
)

func TestShareGroup(t *testing.T) {
	c := load(t, Sources{Flags: set("group.share.delivery.count.limit=3")})
	defaults := ShareGroup{LockDuration: 30 * time.Second, DeliveryLimit: 3, MaxLocks: 2000, Renew: true, MaxBackoff: time.Hour, MaxWaiting: 10_000}
	for _, tc := range []struct {
		name, value string
		change      func(*ShareGroup)
	}{
		{"share.delivery.count.limit", "7", func(g *ShareGroup) { g.DeliveryLimit = 7 }},
		{"share.delivery.count.limit", "70000", func(g *ShareGroup) { g.DeliveryLimit = 10 }},
		{"share.delivery.count.limit", "many", func(*ShareGroup) {}},
		{"share.record.lock.duration.ms", "1000", func(g *ShareGroup) { g.LockDuration = 15 * time.Second }},
		{"share.partition.max.record.locks", " 100", func(g *ShareGroup) { g.MaxLocks = 100 }},
		{"share.retry.backoff.ms", "5000", func(g *ShareGroup) { g.Backoff = 5 * time.Second }},
		{"share.retry.backoff.ms", "-1", func(*ShareGroup) {}},
		{"share.retry.backoff.max.ms", "60000", func(g *ShareGroup) { g.MaxBackoff = time.Minute }},
		{"share.partition.max.waiting.records", "100000", func(g *ShareGroup) { g.MaxWaiting = 100_000 }},
		{"share.delivery.delay.ms", "2592000000", func(g *ShareGroup) { g.Delay = 30 * 24 * time.Hour }},
		{"share.isolation.level", "read_committed", func(g *ShareGroup) { g.ReadCommitted = true }},
		{"share.renew.acknowledge.enable", "FALSE", func(g *ShareGroup) { g.Renew = false }},
		{"share.auto.offset.reset", "earliest", func(g *ShareGroup) { g.Reset.Earliest = true }},
		{"share.auto.offset.reset", "", func(*ShareGroup) {}},
		{"share.auto.offset.reset", "by_duration:P1DT", func(*ShareGroup) {}},
		{"share.auto.offset.reset", "by_duration:P1DT2H3m4.5S", func(g *ShareGroup) {
			g.Reset = OffsetReset{ByDuration: true, Duration: 26*time.Hour + 184500*time.Millisecond}
		}},
		{"share.auto.offset.reset", "by_duration:P99999999999D", func(g *ShareGroup) { g.Reset = OffsetReset{ByDuration: true, Duration: 1 << 62} }},
		{"errors.deadletterqueue.topic.name", "dlq.a", func(g *ShareGroup) { g.DeadLetterTopic = "dlq.a" }},
		{"errors.deadletterqueue.topic.name", " ", func(*ShareGroup) {}},
		{"errors.deadletterqueue.topic.name", "__consumer_offsets", func(*ShareGroup) {}},
		{"errors.deadletterqueue.copy.record.enable", "true", func(g *ShareGroup) { g.DeadLetterCopy = true }},
	} {
		want := defaults
		tc.change(&want)
		if got := c.ShareGroup(map[string]string{tc.name: tc.value}); got != want {
			t.Errorf("%s=%s: got %+v, want %+v", tc.name, tc.value, got, want)
		}
	}
}
