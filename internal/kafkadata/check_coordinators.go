package kafkadata

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/segment"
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
	misplaced  []string // groups or transactional IDs
	overdue    []string // groups whose offsets would expire immediately
	replaced   []string // groups with offsets whose IDs have the Unicode replacement character
	stateBytes int64
	err        error
}

// topicLoss is what this node's partitions of an internal topic would lose.
type topicLoss struct {
	misplaced, overdue, replaced []string
	unreadable                   map[string]error // by the name of the log
	stateBytes                   int64            // see Plan
}

// unreadableRemedy leads to repair-log, which keeps all intact records. Kafka can only truncate the segment.
const unreadableRemedy = "Chronik repairs corrupt records if another replica passes the check; otherwise save the offsets of the groups while " +
	"Kafka runs, and run 'chronik-server repair-log' after the import"

// errRecordFormat marks a record that has a valid checksum, so all replicas have the same one, and no repair removes it.
var errRecordFormat = errors.New("an intact record has an unknown format")

const recordFormatRemedy = "early access features write such records, for example the consumer protocol of Kafka 3.7 " +
	"and the share groups of Kafka 4.0; mirror the topics to a new cluster"

// offsetsCheck is a retention check that Kafka has certainly run.
type offsetsCheck struct {
	millis    int64
	retention time.Duration
}

// CheckCoordinators blocks the import if Kafka has kept state that Chronik would ignore, delete or fail to load,
// unless accepted, the value of kafka.accept.loss, permits that. retention is offsets.retention.minutes, and interval
// is the time between Kafka's checks of it. It reads the internal topics at every depth, as the coordinators do before they serve.
func (p *Plan) CheckCoordinators(ctx context.Context, retention, interval time.Duration, accepted []string) error {
	report := func(loss, subject, detail, remedy string) {
		if slices.Contains(accepted, loss) {
			p.Findings.note(Dropped, subject, "%s", detail)
		} else {
			p.Findings.block(subject, detail, fmt.Sprintf("%s; to accept the loss, add %s to kafka.accept.loss on all brokers", remedy, loss))
		}
	}
	check := offsetsCheck{millis: p.Metadata.Millis - time.Hour.Milliseconds() - interval.Milliseconds(), retention: retention}
	p.StateBytes = map[string]int64{}
	for _, topic := range coordinatorTopics {
		all, err := p.readCoordinatorTopic(ctx, topic.name, check)
		if err != nil {
			return err
		}
		p.StateBytes[topic.name] = all.stateBytes
		for _, name := range slices.Sorted(maps.Keys(all.unreadable)) {
			detail := fmt.Sprintf("its %s would be unavailable, because the coordinator cannot load it: %v", topic.owners, all.unreadable[name])
			if errors.Is(all.unreadable[name], errRecordFormat) {
				p.Findings.block(name, detail, recordFormatRemedy)
			} else {
				report(config.LossCorruptState, name, detail, unreadableRemedy)
			}
		}
		if len(all.misplaced) > 0 {
			detail := fmt.Sprintf("the %s %s have state from before it gained partitions, so %s", topic.owners, examples(all.misplaced), topic.effect)
			report(config.LossMisplacedState, topic.name, detail, topic.remedy)
		}
		if len(all.overdue) > 0 {
			detail := "Kafka has kept offsets that this configuration deletes immediately, of the groups " + examples(all.overdue)
			report(config.LossExpiredOffsets, "offsets.retention.minutes", detail, "raise the value; Kafka may get a higher one from --override or from a variable")
		}
		p.reportReplacedIDs(all.replaced)
	}
	return nil
}

// reportReplacedIDs reports the groups whose clients may send an ID that is not valid UTF-8. Kafka replaces the invalid bytes, but
// Chronik keeps them. It does not block, because the stored ID stays the same after the remedy.
func (p *Plan) reportReplacedIDs(groups []string) {
	if len(groups) == 0 {
		return
	}
	slices.Sort(groups)
	p.Findings = append(p.Findings, Finding{
		Outcome: Changed, Subject: "groups " + examples(groups),
		Detail: "their IDs contain U+FFFD, with which Kafka replaces invalid UTF-8; clients that send the invalid bytes " +
			"find no offsets after the import, and start at auto.offset.reset",
		Remedy: "before the import, set group.id to the listed ID in UTF-8, which Kafka treats as the same group",
	})
}

// readCoordinatorTopic merges the results of this node's logs of a topic.
func (p *Plan) readCoordinatorTopic(ctx context.Context, topic string, check offsetsCheck) (all topicLoss, err error) {
	partitions := int32(len(p.image().Topics[p.image().TopicIDs[topic]].Partitions))
	logs := slices.DeleteFunc(slices.Clone(p.logs), func(l *logPlan) bool { return l.ID.Topic != topic || partitions == 0 })
	results := make([]coordinatorLog, len(logs))
	err = p.parallel(ctx, "checking Kafka's coordinator state", len(logs), func(i int) error {
		if topic == metadata.OffsetsTopic {
			results[i] = logs[i].readGroups(ctx, partitions, check)
		} else {
			results[i] = logs[i].readKeys(ctx, partitions)
		}
		return ctx.Err()
	})
	all.unreadable = map[string]error{}
	for i, r := range results {
		switch name := logs[i].ID.String(); {
		case r.err == nil, p.Findings.blocks(name):
		case errors.Is(r.err, fs.ErrNotExist):
			p.Findings.note(Kept, name, "Kafka replaced a segment during the check, so its state was not checked; repeat the check")
		default: // Kafka does not verify checksums when it loads the state
			all.unreadable[name] = r.err
		}
		all.misplaced = append(all.misplaced, r.misplaced...)
		all.replaced = append(all.replaced, r.replaced...)
		partition := logs[i].partitionIn(p.image())
		if slices.Index(partition.Replicas, p.NodeID) == 0 {
			all.stateBytes += r.stateBytes
		}
		if slices.Contains(completeReplicas(partition), p.NodeID) { // another replica may lack the recent commits
			all.overdue = append(all.overdue, r.overdue...)
		}
	}
	slices.Sort(all.misplaced)
	slices.Sort(all.overdue)
	all.misplaced = slices.Compact(all.misplaced)
	return all, err
}

// readGroups loads a partition of __consumer_offsets as the coordinator does, so that both apply the same rules.
func (l *logPlan) readGroups(ctx context.Context, partitions int32, check offsetsCheck) (result coordinatorLog) {
	groups := group.New(group.Options{Retention: check.retention})
	err := l.walkRecords(ctx, groups.Apply)
	if err != nil {
		return coordinatorLog{err: err}
	}
	for _, g := range groups.Inspect(coordinator.Now{Millis: check.millis}) {
		result.stateBytes += int64(g.OffsetBytes)
		if len(g.Offsets) > 0 && strings.Contains(g.ID, "\uFFFD") {
			result.replaced = append(result.replaced, g.ID)
		}
		switch {
		case len(g.Offsets) == 0 && !g.Modern: // a share group has no offsets, but lists the partitions that have state
		case coordinator.PartitionFor(g.ID, partitions) != l.ID.Partition:
			result.misplaced = append(result.misplaced, g.ID)
		case g.Expiring:
			result.overdue = append(result.overdue, g.ID)
		}
	}
	return result
}

// readKeys reads a partition of __transaction_state or __share_group_state.
func (l *logPlan) readKeys(ctx context.Context, partitions int32) (result coordinatorLog) {
	owners := map[string]string{} // by misplaced key
	sizes := map[string]int64{}
	err := l.walkRecords(ctx, func(r coordinator.Record) error {
		key, owner, known, err := parseCoordinatorKey(l.ID.Topic, r.Key)
		switch {
		case !known || coordinator.PartitionFor(key, partitions) == l.ID.Partition:
		case r.Value == nil:
			delete(owners, key)
		default:
			owners[key] = owner
		}
		switch {
		case err != nil:
		case !known:
			err = checkShareUpdate(l.ID.Topic, r)
		case r.Value == nil:
			delete(sizes, key)
		default:
			sizes[key], err = measureState(l.ID.Topic, owner, r.Value)
		}
		return err
	})
	if err != nil {
		return coordinatorLog{err: err}
	}
	for _, size := range sizes {
		result.stateBytes += size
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

// measureState returns the memory of a transactional ID or a share snapshot. A value that it cannot decode would keep the
// coordinator from loading its whole partition.
func measureState(topic, owner string, value []byte) (int64, error) {
	if topic == metadata.TransactionStateTopic {
		md, err := txn.ParseValue(value)
		return md.Footprint(owner), err
	}
	state, err := sharestate.ParseValue(value)
	return state.Footprint(sharestate.Key{Group: owner}), err
}

// checkShareUpdate returns an error if r is an update of share state that the coordinator cannot decode.
func checkShareUpdate(topic string, r coordinator.Record) error {
	if topic != metadata.ShareGroupStateTopic || r.Value == nil || r.Transaction != nil {
		return nil
	}
	_, isUpdate, err := sharestate.ParseUpdateKey(r.Key)
	if isUpdate {
		_, err = sharestate.ParseUpdate(r.Value)
	}
	return err
}

// walkRecords visits the records of all segments. It returns fs.ErrNotExist if a running Kafka has replaced one.
func (l *logPlan) walkRecords(ctx context.Context, visit func(coordinator.Record) error) error {
	decode := func(r coordinator.Record) error {
		if err := visit(r); err != nil {
			return fmt.Errorf("%w: %w", errRecordFormat, err)
		}
		return nil
	}
	for _, s := range l.segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := WalkSegment(l.fs, l.path(s, logSuffix), s.size, decode)
		if err != nil && l.outdated(s, err) {
			return fs.ErrNotExist
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.files[logSuffix].Name, err)
		}
	}
	return nil
}

// outdated reports whether a compaction since the listing explains an error in a segment. In a longer file, the listed
// size can only end inside a batch.
func (l *logPlan) outdated(s *segmentPlan, readErr error) bool {
	now, err := l.fs.Stat(l.path(s, logSuffix))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	listed := s.files[logSuffix].Size
	return now.Size < listed || now.Size > listed && errors.Is(readErr, segment.ErrTorn)
}
