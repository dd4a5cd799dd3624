package config

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The settings that make the records of a share group wait. Kafka has none of them.
const (
	ShareBackoff    = "share.retry.backoff.ms"
	ShareDelay      = "share.delivery.delay.ms"
	shareMaxBackoff = "share.retry.backoff.max.ms"
	shareMaxWaiting = "share.partition.max.waiting.records"

	maxShareWaitMillis = 366 * 24 * 3_600_000
	// waitingRecordBytes is the share of a state segment that a record in backoff may need. A snapshot must fit
	// into one segment, together with the records in flight.
	waitingRecordBytes = 100
)

// ShareWaitSettings returns the names of the settings of backoff and delay.
func ShareWaitSettings() []string {
	return []string{ShareBackoff, ShareDelay, shareMaxBackoff, shareMaxWaiting}
}

// ShareGroup holds the effective delivery settings of a share group.
type ShareGroup struct {
	LockDuration    time.Duration // share.record.lock.duration.ms
	DeliveryLimit   int16         // share.delivery.count.limit
	MaxLocks        int32         // share.partition.max.record.locks
	ReadCommitted   bool          // share.isolation.level
	Renew           bool          // share.renew.acknowledge.enable
	Reset           OffsetReset   // share.auto.offset.reset
	DeadLetterTopic string        // errors.deadletterqueue.topic.name; empty for none
	DeadLetterCopy  bool          // errors.deadletterqueue.copy.record.enable
	Backoff         time.Duration // share.retry.backoff.ms
	MaxBackoff      time.Duration // share.retry.backoff.max.ms
	MaxWaiting      int32         // share.partition.max.waiting.records
	Delay           time.Duration // share.delivery.delay.ms
}

// OffsetReset selects where a share group starts in a partition. The zero value is the latest offset.
type OffsetReset struct {
	Earliest bool
	// ByDuration selects the first record that is at most Duration old.
	ByDuration bool
	Duration   time.Duration
}

// ShareGroup resolves a group's own settings against this broker's defaults and bounds.
func (c *Config) ShareGroup(overrides map[string]string) ShareGroup {
	value := func(name string) any { return c.groupValue(table().group[name], overrides) }
	g := ShareGroup{
		LockDuration:   duration(value("share.record.lock.duration.ms").(int64), time.Millisecond),
		DeliveryLimit:  int16(value("share.delivery.count.limit").(int64)),
		MaxLocks:       int32(value("share.partition.max.record.locks").(int64)),
		ReadCommitted:  value("share.isolation.level") == "read_committed",
		Renew:          value("share.renew.acknowledge.enable").(bool),
		DeadLetterCopy: value("errors.deadletterqueue.copy.record.enable").(bool),
		Backoff:        duration(value(ShareBackoff).(int64), time.Millisecond),
		MaxBackoff:     duration(value(shareMaxBackoff).(int64), time.Millisecond),
		MaxWaiting:     int32(min(value(shareMaxWaiting).(int64), max(int64(c.ShareTopicSegmentBytes), 1<<20)/waitingRecordBytes)),
		Delay:          duration(value(ShareDelay).(int64), time.Millisecond),
	}
	g.Reset, _ = parseOffsetReset(value("share.auto.offset.reset").(string)) // groupValue has checked it
	g.DeadLetterTopic, _ = value("errors.deadletterqueue.topic.name").(string)
	return g
}

// groupValue returns a group's override, or the default if there is no valid one. An override is clamped, because the
// broker's bounds may have changed since it was stored.
func (c *Config) groupValue(p *Property, overrides map[string]string) any {
	if text, set := overrides[p.Name]; set {
		if v, err := p.parse(text); err == nil && v != nil {
			if n, ok := v.(int64); ok {
				return c.clamp(p, n)
			}
			return v
		}
	}
	text := p.Default
	if len(p.Synonyms) > 0 {
		_, text = c.groupDefault(p)
	}
	v, _ := p.parse(text) // defaults are valid
	return v
}

func (c *Config) clamp(p *Property, n int64) int64 {
	for _, v := range c.values {
		switch {
		case v.Property.bounds != p.Name:
		case v.Property.upper:
			n = min(n, wholeNumber(v.Text))
		default:
			n = max(n, wholeNumber(v.Text))
		}
	}
	return n
}

// duration8601 matches the durations that java.time.Duration reads, if they are not negative.
var duration8601 = regexp.MustCompile(`^by_duration:(?i:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?)$`)

func parseOffsetReset(s string) (OffsetReset, error) {
	if s == "latest" || s == "earliest" {
		return OffsetReset{Earliest: s == "earliest"}, nil
	}
	parts := duration8601.FindStringSubmatch(s)
	if parts == nil || strings.ContainsAny(s[len(s)-1:], "PpTt") {
		return OffsetReset{}, errors.New("must be latest, earliest, or by_duration: followed by a duration such as PT30M")
	}
	var total float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // 0 for a missing part
		total += n * float64(unit)
	}
	return OffsetReset{ByDuration: true, Duration: time.Duration(min(total, math.MaxInt64/2))}, nil
}

func checkOffsetReset(s string) error {
	_, err := parseOffsetReset(s)
	return err
}

func checkDeadLetters(topic string) error {
	if strings.HasPrefix(topic, "__") {
		return errors.New("must not start with __, which is reserved for internal topics")
	}
	return nil
}
