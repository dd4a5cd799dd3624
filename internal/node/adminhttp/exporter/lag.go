package exporter

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replication/peeroffsets"
)

// The lag in this file is the lag of "group describe". Unlike kafka_exporter's, it covers every partition of the topics
// that a group subscribes to or has committed offsets for. Without a committed offset the whole partition is lag.
// The group's changelogs count only if it has committed offsets for them.

// consumer is a group with its position in each such partition.
type consumer struct {
	group.Usage
	positions []position // the partitions of a topic are adjacent and in order
}

// positionsOf returns the positions of a group. It reports false if there are more than limit.
func positionsOf(img *metadata.Image, g *group.Usage, subscribed map[string]struct{}, limit int) ([]position, bool) {
	var list []position
	first := map[*metadata.Topic]int{} // the index in list of a topic's partition 0
	add := func(t *metadata.Topic) bool {
		if _, added := first[t]; added {
			return true
		}
		if len(list)+len(t.Partitions) > limit {
			return false
		}
		first[t] = len(list)
		for _, p := range t.Partitions {
			list = append(list, position{t, p.Index, -1})
		}
		return true
	}
	for name := range subscribed {
		if t := img.TopicByName(name); t != nil && !metadata.IsChangelogOf(g.Group, name) && !add(t) {
			return nil, false
		}
	}
	for i := range g.Offsets {
		c := &g.Offsets[i]
		t := img.TopicByName(c.Topic)
		if !isCurrent(c, t) || c.Partition < 0 || int(c.Partition) >= len(t.Partitions) {
			continue
		}
		if !add(t) {
			return nil, false
		}
		list[first[t]+int(c.Partition)].offset = c.Offset
	}
	return list, true
}

// isCurrent reports whether an offset belongs to the topic t, and not to a deleted topic of the same name.
func isCurrent(c *group.Committed, t *metadata.Topic) bool {
	return t != nil && (c.TopicID == metadata.ID{} || c.TopicID == t.ID)
}

// lags is what a scrape has learned from the leaders.
type lags struct {
	ends     map[peeroffsets.Partition]int64 // high watermarks of remote partitions
	backlogs backlogs
	unknown  map[peeroffsets.Partition]struct{}
}

// of returns the lag at a position. Each result is -1 if it is unknown.
func (l *lags) of(at position) (records, ageMillis int64) {
	if b := l.backlogs[at]; b != nil {
		return b.GetRecords(), b.GetAgeMs()
	}
	// A leader of version 0.2.0 or earlier reports only its high watermark.
	partition := peeroffsets.Partition{Topic: at.topic.Name, Index: at.index}
	if end, ok := l.ends[partition]; ok && at.offset == end {
		return 0, 0
	} else if ok && at.offset >= 0 && at.offset < end {
		return end - at.offset, -1
	}
	l.unknown[partition] = struct{}{}
	return -1, -1
}

// topicLags serves the lag of a group on each of its topics. Like "group describe" it leaves out the partitions whose
// lag is unknown: a lower bound still lets an alert fire. A lower bound of 0 would claim that the group has caught up.
func (e *Exporter) topicLags(c chan<- prometheus.Metric, g *consumer, known *lags) {
	for rest := g.positions; len(rest) > 0; {
		t := rest[0].topic
		var sum, oldest int64
		uncounted, undated := false, false
		for _, at := range rest[:len(t.Partitions)] {
			records, age := known.of(at)
			sum, oldest = sum+max(records, 0), max(oldest, age)
			uncounted, undated = uncounted || records < 0, undated || age < 0
		}
		rest = rest[len(t.Partitions):]
		if sum > 0 || !uncounted {
			gauge(c, e.lagRecords, sum, g.Group, t.Name)
		}
		if oldest > 0 || !undated {
			c <- prometheus.MustNewConstMetric(e.lagSeconds, prometheus.GaugeValue, float64(oldest)/1000, g.Group, t.Name)
		}
	}
}
