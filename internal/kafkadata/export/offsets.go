package export

import (
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// earlierStart returns the earliest time from which Kafka counts the retention of an offset that Chronik would keep longer.
// Chronik counts from the commit or from the time at which the group became empty, whichever is later. Kafka uses only the
// latter for a classic group, and only the commit for the other types.
func earlierStart(g group.Stored) (millis int64, found bool) {
	var commits []int64
	for _, c := range g.Offsets {
		if c.ExpireMillis < 0 { // otherwise both brokers use that time
			commits = append(commits, c.CommitMillis)
		}
	}
	switch {
	case len(commits) == 0:
		return 0, false
	case g.Modern:
		return slices.Min(commits), true
	case g.Classic == nil || len(g.Classic.Members) > 0 || g.Classic.ProtocolType == "" || g.Classic.StateMillis < 0:
		return 0, false
	}
	return g.Classic.StateMillis, slices.Max(commits) > g.Classic.StateMillis
}

// CheckGroups reports the groups whose positions Kafka would change, and the transactions that it may leave open. It
// reads this node's replicas of the coordinators' topics. retention is offsets.retention.minutes.
func (n *Node) CheckGroups(s *Snapshot, retention time.Duration) kafkadata.Findings {
	var r report
	initialized := n.checkOffsets(&r, s, retention)
	n.checkGroupReplay(&r, s.Image)
	n.checkShareState(&r, s.Image, initialized)
	n.checkTransactions(&r, s.Image)
	return r.findings()
}

// checkOffsets reports the offsets that Kafka would expire soon after it starts, and earlier than Chronik. It returns the
// share partitions that this node's groups have initialized.
func (n *Node) checkOffsets(r *report, s *Snapshot, retention time.Duration) (initialized []sharestate.Key) {
	var expiring []string
	oldest, cutoff := s.Millis, s.Millis-(retention-min(retention/2, 24*time.Hour)).Milliseconds()
	partitions := s.Image.Topics[s.Image.TopicIDs[metadata.OffsetsTopic]].Partitions
	for _, index := range slices.Sorted(maps.Keys(partitions)) {
		groups := group.New(group.Options{})
		if err := n.walkLed(metadata.OffsetsTopic, partitions[index], groups.Apply); err != nil {
			r.block(metadata.OffsetsTopic, "Kafka could not load it: "+err.Error(), repairRemedy)
		}
		for _, g := range groups.Inspect(coordinator.Now{Millis: s.Millis}) {
			r.invalidGroupID(g)
			n.checkFailover(r, g)
			n.checkDeletedTopics(r, g, s.Image)
			n.checkPendingStarts(r, g, s.Image)
			for id, topic := range g.Ledger.Topics {
				for _, partition := range topic.Initialized {
					initialized = append(initialized, sharestate.Key{Group: g.ID, Topic: id, Partition: partition})
				}
			}
			if start, found := earlierStart(g); found && start < cutoff {
				expiring, oldest = append(expiring, g.ID), min(oldest, start)
			}
		}
	}
	minutes := int64(retention/time.Minute) + (s.Millis-oldest)/time.Minute.Milliseconds() + 1
	for _, id := range slices.Sorted(slices.Values(expiring)) {
		r.add(kafkadata.Changed, "group "+id, "Kafka counts the retention of its offsets from an earlier time, and deletes them soon unless it has members",
			fmt.Sprintf("add offsets.retention.minutes=%d or more to server.properties on all brokers", minutes))
	}
	return initialized
}

// invalidGroupID reports a group that Kafka renames. Java replaces an incomplete sequence with one character, so the new ID can
// hash to another partition than the one that has the offsets.
func (r *report) invalidGroupID(g group.Stored) {
	if len(g.Offsets) > 0 && !utf8.ValidString(g.ID) {
		r.add(kafkadata.Changed, fmt.Sprintf("group %q", g.ID), "its ID is not valid UTF-8, so Kafka changes it, and may not find its offsets",
			"start Chronik, copy the offsets to a group with a valid ID with 'chronik-server group reset --from-file', and move the consumers there")
	}
}

// checkFailover blocks on the offsets that Chronik lowers to the point of a failover whenever it returns them.
func (n *Node) checkFailover(r *report, g group.Stored) {
	if n.Metadata == nil { // an earlier run has checked them
		return
	}
	for _, c := range g.Offsets {
		point, found := group.FindFailoverPoint(n.Metadata.Image, c.TopicPartition)
		if found && point.Limits(&c) {
			r.blockSkipping(g.ID, c.Topic, c.Partition, point.Offset)
		}
	}
}

// checkDeletedTopics blocks on the offsets of deleted topics, which can remain until the next retention check. Chronik
// tells them from those of a later topic by the topic ID, but Kafka returns them by name.
func (n *Node) checkDeletedTopics(r *report, g group.Stored, image *kraft.Image) {
	if n.Metadata == nil { // an earlier run has checked them
		return
	}
	for _, c := range g.Offsets {
		if c.NeedsImportedID() {
			c.TopicID = n.Metadata.Image.ImportedID(c.Topic)
		}
		if _, exists := image.Topics[c.TopicID]; !exists && c.TopicID != (kraft.UUID{}) {
			r.block("group "+g.ID, "it has offsets of the deleted topic "+c.Topic+", so in Kafka it would skip records of a new topic with that name",
				"start Chronik with -o offsets.retention.check.interval.ms=1000, and let it run for a minute after 'chronik-server cluster status' is healthy; "+
					"if 'chronik-server txn list' shows an open transaction with those offsets, it must end first")
		}
	}
}

// checkPendingStarts blocks on the start offsets that a share group has yet to store. Only Chronik reads them from the
// ledger; Kafka initializes those partitions at offset 0.
func (n *Node) checkPendingStarts(r *report, g group.Stored, image *kraft.Image) {
	if n.Metadata == nil { // an earlier run has checked them
		return
	}
	for id, topic := range g.Ledger.Topics {
		_, exists := image.Topics[id]
		for _, start := range topic.Initializing {
			if exists && start != 0 {
				r.block("share group "+g.ID, "a reset or a new subscription is still pending, so Kafka would deliver its partitions from their start",
					"start Chronik, and let it run for a minute after 'chronik-server cluster status' is healthy; "+
						"if it still logs 'cannot initialize or delete share state', fix that cause or delete the group")
				return
			}
		}
	}
}

func (r *report) blockSkipping(id, topic string, partition int32, end int64) {
	r.block("group "+id, fmt.Sprintf("its position in %s-%d covers records that were lost, so in Kafka it would skip the new ones from offset %d on", topic, partition, end),
		fmt.Sprintf("start Chronik, and let the group consume, or run 'chronik-server group reset %s --topic %s:%d --to-current --execute'", text.ShellWord(id), topic, partition))
}
