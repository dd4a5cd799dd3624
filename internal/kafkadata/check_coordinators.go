package kafkadata

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// A coordinator finds a key only in the partition that its hash selects. Kafka reads the number of partitions only at
// startup, and before 4.0 it also finds a key in any partition that it leads. After an internal topic has gained
// partitions, Kafka can thus serve state that Chronik would ignore.

// coordinatorTopics describes the misplaced state of each internal topic.
var coordinatorTopics = []struct{ name, owners, effect, remedy string }{
	{
		metadata.OffsetsTopic, "groups", "those that have not committed since would lose their offsets",
		"stop the consumers, save the offsets of all groups with kafka-consumer-groups or 'chronik-server dump-log', and restore them after the import",
	},
	{
		metadata.TransactionStateTopic, "transactional IDs", "their producers can fail, and their open transactions abort only at the timeout",
		"stop the transactional applications until the import is complete",
	},
	{
		metadata.ShareGroupStateTopic, "share groups", "they can lose their positions",
		"stop the consumers, save the start offsets with kafka-share-groups or 'chronik-server dump-log', and restore them after the import",
	},
}

// coordinatorLog is what a partition of an internal topic would lose.
type coordinatorLog struct {
	misplaced []string // groups or transactional IDs
	overdue   []string // groups whose offsets would expire immediately
	err       error
}

// CheckCoordinators blocks the import if Kafka has kept state that Chronik would ignore or delete, unless accepted, the
// value of kafka.accept.loss, permits that. retention is the longest time that Chronik keeps the offsets of an idle group.
// It reads the internal topics at every depth, as the coordinators do before they serve clients.
func (p *Plan) CheckCoordinators(ctx context.Context, retention time.Duration, accepted []string) error {
	report := func(loss, subject, detail, remedy string) {
		if slices.Contains(accepted, loss) {
			p.Findings.note(Dropped, subject, "%s", detail)
		} else {
			p.Findings.block(subject, detail, fmt.Sprintf("%s; to accept the loss, add %s to kafka.accept.loss on all brokers", remedy, loss))
		}
	}
	cutoff := p.Metadata.Millis - retention.Milliseconds() - time.Hour.Milliseconds()
	for _, topic := range coordinatorTopics {
		all, err := p.readCoordinatorTopic(ctx, topic.name, cutoff)
		if err != nil {
			return err
		}
		if len(all.misplaced) > 0 {
			detail := fmt.Sprintf("the %s %s have state from before it gained partitions, so %s", topic.owners, examples(all.misplaced), topic.effect)
			report(config.LossMisplacedState, topic.name, detail, topic.remedy)
		}
		if len(all.overdue) > 0 {
			detail := "Kafka has kept offsets that this configuration deletes immediately, of the groups " + examples(all.overdue)
			report(config.LossExpiredOffsets, "offsets.retention.minutes", detail, "if Kafka gets a higher value from --override or from a variable, add it")
		}
	}
	return nil
}

// readCoordinatorTopic merges the results of this node's logs of a topic.
func (p *Plan) readCoordinatorTopic(ctx context.Context, topic string, cutoff int64) (all coordinatorLog, err error) {
	partitions := int32(len(p.image().Topics[p.image().TopicIDs[topic]].Partitions))
	logs := slices.DeleteFunc(slices.Clone(p.logs), func(l *logPlan) bool { return l.ID.Topic != topic || partitions == 0 })
	results := make([]coordinatorLog, len(logs))
	err = p.parallel(ctx, "checking Kafka's coordinator state", len(logs), func(i int) error {
		if topic == metadata.OffsetsTopic {
			results[i] = logs[i].readGroups(ctx, partitions, cutoff)
		} else {
			results[i] = logs[i].readKeys(ctx, partitions)
		}
		return ctx.Err()
	})
	for i, r := range results {
		if r.err != nil { // a running Kafka may have compacted the log
			p.Findings.note(Kept, logs[i].ID.String(), "its state could not be read, so it was not checked: %v", r.err)
		}
		all.misplaced = append(all.misplaced, r.misplaced...)
		if slices.Contains(completeReplicas(logs[i].partitionIn(p.image())), p.NodeID) { // another replica may lack the recent commits
			all.overdue = append(all.overdue, r.overdue...)
		}
	}
	slices.Sort(all.misplaced)
	slices.Sort(all.overdue)
	all.misplaced = slices.Compact(all.misplaced)
	return all, err
}

// readGroups reads a partition of __consumer_offsets. Offsets are overdue if their group has been idle since before cutoff.
func (l *logPlan) readGroups(ctx context.Context, partitions int32, cutoff int64) (result coordinatorLog) {
	groups := StoredGroups{}
	if err := l.walkRecords(ctx, groups.Apply); err != nil {
		return coordinatorLog{err: err}
	}
	for id, g := range groups {
		since, idle := g.idleSince()
		switch {
		case len(g.Offsets)+len(g.Modern) == 0: // a share group has no offsets, but lists the partitions that have state
		case coordinator.PartitionFor(id, partitions) != l.ID.Partition:
			result.misplaced = append(result.misplaced, id)
		case idle && since < cutoff:
			result.overdue = append(result.overdue, id)
		}
	}
	return result
}

// readKeys reads a partition of __transaction_state or __share_group_state.
func (l *logPlan) readKeys(ctx context.Context, partitions int32) (result coordinatorLog) {
	owners := map[string]string{} // by misplaced key
	err := l.walkRecords(ctx, func(r record.Record) error {
		key, owner, known, err := parseCoordinatorKey(l.ID.Topic, r.Key)
		switch {
		case !known || coordinator.PartitionFor(key, partitions) == l.ID.Partition:
		case r.Value == nil:
			delete(owners, key)
		default:
			owners[key] = owner
		}
		return err
	})
	if err != nil {
		return coordinatorLog{err: err}
	}
	for _, owner := range owners {
		result.misplaced = append(result.misplaced, owner)
	}
	return result
}

// parseCoordinatorKey returns the text whose hash selects a record's partition, and its transactional ID or share group.
// Of share state, it knows only the snapshots, since every update follows one.
func parseCoordinatorKey(topic string, b []byte) (key, owner string, known bool, err error) {
	if topic == metadata.TransactionStateTopic {
		key, known, err = txn.ParseKey(b)
		return key, key, known, err
	}
	share, known, err := sharestate.ParseKey(b)
	return share.String(), share.Group, known, err
}

// walkRecords visits the records of all segments.
func (l *logPlan) walkRecords(ctx context.Context, visit func(record.Record) error) error {
	for _, s := range l.segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := WalkSegment(l.fs, l.path(s, logSuffix), s.size, visit); err != nil {
			return err
		}
	}
	return nil
}
