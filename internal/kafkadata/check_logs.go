package kafkadata

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// recopyRemedy replaces a replica. The broker that stops last can be the only one that is known to have all records, so
// without its log the partition would be offline.
const recopyRemedy = "shut down this broker while other replicas are running and in sync, and move the log out of the directory"

const corruptRemedy = "if the partition has other replicas, " + recopyRemedy +
	"; otherwise remove the segment's indexes, and restart Kafka so that it truncates the segment; that deletes the segment's later " +
	"records, and can expose aborted ones, so first see docs/migration/history.md#corrupt-batches"

// checkpoints holds Kafka's offset checkpoints, by file and log.
type checkpoints map[string]map[string]int64

// of returns -1 for a log that the file does not list.
func (c checkpoints) of(file, log string) int64 {
	if offset, ok := c[file][log]; ok {
		return offset
	}
	return -1
}

// readText reads one of Kafka's text files, which have the line endings of its platform.
func readText(fsys vfs.FS, name string) ([]byte, error) {
	p, err := vfs.ReadFile(fsys, name)
	return bytes.ReplaceAll(p, []byte("\r\n"), []byte("\n")), ignoreMissing(err)
}

func (p *Plan) readCheckpoints(d *dirPlan) (checkpoints, error) {
	all := checkpoints{}
	for _, name := range []string{logStartsName, recoveryPointsName, watermarksName, cleanPointsName} {
		if d.paths[name] == "" {
			continue
		}
		content, err := readText(p.fs, d.paths[name])
		if p.blockIfDenied(err) != nil {
			return nil, err
		}
		switch all[name], err = storage.ParseOffsets(content); {
		case err == nil, len(content) == 0: // Kafka creates the files empty
		case name == logStartsName:
			p.Findings.block(p.subject(d, name), "the file is corrupt", "restore it, or remove it and accept that deleted records reappear")
		default:
			p.Findings.note(Dropped, p.subject(d, name), "the file is corrupt; its offsets are recomputed")
		}
	}
	return all, nil
}

// checkLogs plans the conversion of every log.
func (p *Plan) checkLogs(ctx context.Context) (err error) {
	for _, d := range p.dirs {
		if d.points, err = p.readCheckpoints(d); err != nil {
			return err
		}
	}
	copies, retired := p.findCopies()
	names := slices.Sorted(maps.Keys(copies))
	logs, findings, denials := make([]*logPlan, len(names)), make([]Findings, len(names)), make([]error, len(names))
	err = p.parallel(ctx, "checking Kafka's logs", len(names), func(i int) (err error) {
		logs[i], err = p.chooseCopy(ctx, names[i], copies[names[i]], &findings[i])
		if errors.Is(err, fs.ErrPermission) {
			denials[i], err = err, nil
		}
		return err
	})
	if err != nil {
		return err
	}
	p.logs = slices.DeleteFunc(logs, func(l *logPlan) bool { return l == nil })
	p.summarize()
	p.checkUnknownPartitions()
	if slices.ContainsFunc(p.logs, func(l *logPlan) bool { return l.unconfirmed }) {
		p.Clean = false // the broker then leaves the ISRs, and leads only after a comparison of logs
	}
	p.checkFutureTimestamps()
	p.checkUnsavedDeletions()
	p.checkLostMarkers()
	p.Findings = append(p.Findings, slices.Concat(findings...)...)
	p.checkRegistryLog()
	if len(retired) > 0 {
		p.Findings.note(Dropped, "deleted and stray logs", "%s", examples(retired))
	}
	return cmp.Or(denials...)
}

// image returns Kafka's metadata. It is empty if the metadata log cannot be read.
func (p *Plan) image() *kraft.Image {
	if p.Metadata == nil {
		return &kraft.Image{}
	}
	return p.Metadata.Image
}

// topicConfig returns the settings that a topic overrides.
func (p *Plan) topicConfig(topic string) map[string]string {
	const topicResource = 2
	return p.image().Configs[kraft.Resource{Type: topicResource, Name: topic}]
}

// cleanupPolicy returns the policy that Kafka applies to a topic on this node.
func (p *Plan) cleanupPolicy(topic string) string {
	const brokerResource = 4
	if policy, set := p.topicConfig(topic)["cleanup.policy"]; set {
		return policy
	}
	for _, broker := range []string{fmt.Sprint(p.NodeID), ""} {
		if policy, set := p.image().Configs[kraft.Resource{Type: brokerResource, Name: broker}]["log.cleanup.policy"]; set {
			return policy
		}
	}
	return cmp.Or(p.options.CleanupPolicy, "delete")
}

// checkLog returns nil for a log that is not imported. sole means that the node has no other copy of it.
func (p *Plan) checkLog(ctx context.Context, name string, c logCopy, sole bool, f *Findings) (*logPlan, error) {
	image, points := p.image(), c.home.points
	topic, partition, _ := datadir.ParseLogName(name)
	current, exists := image.TopicIDs[topic]
	l := &logPlan{fs: p.fs, logCopy: c, dir: c.home.paths[c.original], ImportedLog: storage.ImportedLog{
		ID:    storage.LogID{Topic: topic, Partition: partition, TopicID: current},
		Start: points.of(logStartsName, name), Watermark: points.of(watermarksName, name), CleanPoint: points.of(cleanPointsName, name),
	}}
	if err := l.list(); err != nil {
		return nil, ignoreMissing(err) // a running Kafka has deleted the log
	}
	content, err := readText(p.fs, filepath.Join(l.dir, "partition.metadata"))
	if err != nil {
		return nil, err
	}
	unidentified := false
	switch id, err := storage.ParseTopicID(content); {
	case p.Metadata == nil: // the import is blocked, but the records can be checked
	case err != nil && !exists:
		f.note(Dropped, name, "the log belongs to no topic")
		return nil, nil
	case err != nil:
		unidentified = true
	case exists && id != current && sole && !p.Clean:
		// A broker does not flush its copy of the metadata, so after a power loss the log may be that of a later topic.
		f.note(Kept, name, "its topic ID %s is not the one in this node's metadata; it is used only if the controllers have that ID", kraft.UUID(id))
		l.ID.TopicID = id
	case exists && id != current && sole && slices.Equal(completeReplicas(l.partitionIn(image)), []int32{p.NodeID}):
		f.note(Dropped, name, "the log has the topic ID %s of an earlier topic, and no other replica is known to be complete, so the partition "+
			"will be offline; if partition.metadata is corrupt, first set its topic_id to %s", kraft.UUID(id), current)
		return nil, nil
	case exists && id != current:
		f.note(Dropped, name, "the log belongs to an earlier topic with this name, whose ID was %s", kraft.UUID(id))
		return nil, nil
	default:
		l.ID.TopicID = id // this node's copy of the metadata may not have the topic yet
	}
	recoveryPoint := points.of(recoveryPointsName, name)
	r := p.newReader(l, recoveryPoint)
	switch err := r.read(ctx); {
	case errors.Is(err, errOldFormat):
		f.block(name, err.Error(), "let Kafka's retention or compaction remove those records, or copy the topic with MirrorMaker and delete it; "+
			"in __consumer_offsets, commit or delete the old offsets first; keep the schemas of _schemas with 'chronik-server schema copy'")
	case errors.Is(err, txnindex.ErrInvalid): // it was valid at the first read
		return nil, changedError(name)
	case errors.Is(err, errEpochOrder):
		f.block(name, err.Error(), foreignEpochsRemedy)
	case errors.Is(err, errLastEpoch):
		f.block(name, err.Error(), lastEpochRemedy)
	case errors.Is(err, errTransactionIndex), errors.Is(err, errForgottenTransaction):
		f.block(name, err.Error(), "stop Kafka, and delete the log's .index files; Kafka and the import then rebuild its transactions from the records")
	case errors.Is(err, errBaseOffset):
		f.block(name, err.Error(), baseOffsetRemedy)
	case errors.Is(err, errOffsetOrder):
		f.block(name, err.Error(), offsetOrderRemedy)
	case errors.Is(err, errFlippedBit):
		f.block(name, err.Error(), flippedBitRemedy)
	case segment.IsCorrupt(err):
		f.block(name, err.Error(), corruptRemedy)
	case err != nil:
		return nil, err
	case unidentified && l.bytes() > 0: // Kafka writes the file before the first record, but may preallocate a segment earlier
		f.block(name, "partition.metadata is missing or corrupt", "copy it from another partition of the topic, or move the log out of the directory")
		return nil, nil
	default:
		r.checkExtent(name, recoveryPoint, f)
		return l, r.checkOversized(ctx, name, f)
	}
	return l, nil
}

func (p *Plan) newReader(l *logPlan, recoveryPoint int64) *logReader {
	_, hasTransactions := p.image().TopicIDs[metadata.TransactionStateTopic]
	state := l.partitionIn(p.image())
	r := &logReader{
		logPlan: l, verify: p.options.Depth == Full, flushed: recoveryPoint, confirmed: max(recoveryPoint, l.Watermark),
		transactional: p.options.Depth >= Thorough && hasTransactions,
		leaderEpoch:   state.LeaderEpoch, inSync: slices.Contains(state.ISR, p.NodeID),
		checkpointed: len(l.home.points[recoveryPointsName]) > 0,
		replicated:   len(state.Replicas) > 1,
		replaceable:  slices.ContainsFunc(completeReplicas(state), func(id int32) bool { return id != p.NodeID }),
		compacting:   l.CleanPoint >= 0 || strings.Contains(p.cleanupPolicy(l.ID.Topic), "compact"),
	}
	if l.home.clean {
		r.flushed = segment.NoEnd
	}
	return r
}

// checkExtent reports the offsets that a readable log lacks.
func (r *logReader) checkExtent(name string, recoveryPoint int64, f *Findings) {
	switch {
	case r.startAboveEnd && r.home.clean && recoveryPoint >= 0 && r.Start > recoveryPoint: // as a leader, it would empty all replicas
		f.block(name, fmt.Sprintf("%s has the start offset %d, but the log ended at offset %d when Kafka shut down", logStartsName, r.Start, recoveryPoint),
			"do not start Kafka, which would delete all records; correct that offset from another replica, or set it to 0 and accept that deleted records reappear")
	case r.home.clean && r.End < recoveryPoint && r.replicated: // as a leader, it would truncate the complete replicas
		f.block(name, fmt.Sprintf("the log ends at offset %d, but Kafka had flushed it up to offset %d", r.End, recoveryPoint),
			"restore the missing segments, or "+recopyRemedy)
	case r.home.clean && r.End < recoveryPoint:
		f.note(Dropped, name, "the segments with offsets %d to %d are missing", r.End, recoveryPoint-1)
	case r.startAboveEnd:
		f.note(Dropped, name, "all records, because the log ends below its start offset %d in %s", r.Start, logStartsName)
	case r.cutGapEnd > 0:
		f.note(Dropped, name, "offsets %d to %d are missing, as after a power loss, so the log ends there; its %d later bytes must come "+
			"from another replica", r.End, r.cutGapEnd-1, r.tornBytes)
	case r.tornBytes > 0:
		f.note(Dropped, name, "%d incomplete or preallocated bytes; the log ends at offset %d", r.tornBytes, r.End)
	case r.missing > 0 && r.compacted == 0 && !r.compacting:
		f.note(Kept, name, "%d offsets between segments have no records, although the log is not known to be compacted", r.missing)
	}
}

// summarize reports the logs that are imported, and those that the metadata expects in vain.
func (p *Plan) summarize() {
	var size int64
	imported := map[string]bool{}
	for _, l := range p.logs {
		size, imported[l.ID.String()] = size+l.bytes(), true
	}
	if len(p.logs) > 0 {
		p.Findings.note(Kept, "logs", "%d, with %.1f MiB of records", len(p.logs), float64(size)/(1<<20))
	}
	if len(p.logs) > 0 && !p.Clean {
		p.Findings.note(Translated, "unflushed records", "Kafka is running or did not shut down cleanly, so the segments from its recovery points on are verified")
	}
	var missing, last, complete []string
	for _, topic := range p.image().Topics {
		for index, partition := range topic.Partitions {
			name := fmt.Sprintf("%s-%d", topic.Name, index)
			if !slices.Contains(partition.Replicas, p.NodeID) || imported[name] || p.has(name) {
				continue
			}
			missing = append(missing, name)
			holders := completeReplicas(partition)
			if slices.Contains(holders, p.NodeID) {
				complete = append(complete, name)
			}
			if slices.Equal(holders, []int32{p.NodeID}) {
				last = append(last, name)
			}
		}
	}
	p.checkUnnamedDirectories(complete)
	slices.Sort(missing)
	if len(missing) > 0 {
		p.Findings.note(Dropped, "missing logs", "%s; these replicas count as lost, and are copied from other replicas if there are any", examples(missing))
	}
	slices.Sort(last)
	if len(last) > 0 {
		p.Findings.note(Dropped, "offline partitions", "%s have no other replica that is known to be complete; if you can recover their logs, "+
			"do that first, because they cannot be imported later", strings.Join(last, ", "))
	}
}

// checkUnknownPartitions reports the records that this node's metadata does not account for. It does not block, because the
// controllers may have newer metadata, or a running Kafka may be creating, reassigning or deleting the partition.
func (p *Plan) checkUnknownPartitions() {
	var unknown []string
	for _, l := range p.logs {
		if l.End > l.Start && !slices.Contains(l.partitionIn(p.image()).Replicas, p.NodeID) {
			unknown = append(unknown, l.ID.String())
		}
	}
	if p.Metadata == nil || len(unknown) == 0 {
		return
	}
	p.Findings = append(p.Findings, Finding{
		Outcome: Dropped, Subject: "logs of unknown partitions",
		Detail: "this node's metadata does not assign " + examples(unknown) + " to it, so those logs are deleted unless a controller has newer metadata",
		Remedy: "unless those partitions were just created, reassigned or deleted, check that the controllers' metadata logs are complete, " +
			"and not from an older backup",
	})
}

// checkLostMarkers reports the transactions whose markers an election may have lost. It does not block, because Kafka keeps no
// record of whether an election was unclean, and each shutdown causes clean ones.
func (p *Plan) checkLostMarkers() {
	var names []string
	for _, l := range p.logs {
		if l.openAtElection {
			names = append(names, l.ID.String())
		}
	}
	if len(names) == 0 {
		return
	}
	p.Findings = append(p.Findings, Finding{
		Outcome: Changed, Subject: "open transactions",
		Detail: "in " + examples(names) + ", a transaction has been open since before a leader election; if that election was unclean, " +
			"the import may not find its outcome",
		Remedy: "in that case, first run 'kafka-transactions.sh find-hanging', and abort them; see docs/migration/transactions.md",
	})
}

// completeReplicas returns the replicas that may lead without an unclean election.
func completeReplicas(p kraft.Partition) []int32 {
	if len(p.Replicas) == 1 {
		return p.Replicas
	}
	if known := slices.Concat(p.ISR, p.EligibleLeaderReplicas); len(known) > 0 {
		return known
	}
	return p.LastKnownELR
}

// parallel calls do for each of n logs, until the first error. It logs the progress of a long run.
func (p *Plan) parallel(ctx context.Context, message string, n int, do func(i int) error) error {
	const workers, reportEvery = 8, 5 * time.Second
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, reports atomic.Int64
	var group sync.WaitGroup
	began := time.Now()
	for range min(workers, n) {
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					cancel(err)
				}
				if due := int64(time.Since(began) / reportEvery); reports.Swap(due) < due {
					p.options.Logger.Info(message, "logs", i+1, "total", n)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

// checkWritable fails if the node could not open a segment. A check may run on a read-only mount.
func checkWritable(fsys vfs.FS, name string) error {
	f, err := fsys.OpenReadWrite(name)
	if errors.Is(err, fs.ErrPermission) {
		return err
	} else if err != nil {
		return nil
	}
	return f.Close()
}
