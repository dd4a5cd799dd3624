// Package verify compares a mirror with its source, as a client of the mirroring cluster. It reads the copy as any
// consumer does, and the source through the brokers.
//
// Both sides may change meanwhile. Whatever the copy merely lacks so far is a note and not a difference.
package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/live"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Options control a verification.
type Options struct {
	// AllTopics means that the mirror has all its topics, so that a selected topic that it lacks is a difference.
	AllTopics   bool
	SkipRecords bool
	Timeout     time.Duration // of each request
	Progress    func(*Report) // called after each read
}

// Report is the result of a verification.
type Report struct {
	Topics      int       `json:"topics"`
	Partitions  int       `json:"partitions"`
	Groups      int       `json:"groups"`
	Bytes       int64     `json:"bytes"`       // read from the source
	Differences []Finding `json:"differences"` // of a partition's records, only the first
	Notes       []Finding `json:"notes"`       // lag, and what was not compared
}

// Finding is a difference or a note.
type Finding struct {
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Group     string `json:"group,omitempty"`
	Message   string `json:"message"`
}

// String returns the finding in one line.
func (f Finding) String() string {
	var subject []string
	if f.Group != "" {
		subject = append(subject, "group "+f.Group)
	}
	if f.Partition != nil {
		subject = append(subject, fmt.Sprintf("%s-%d", f.Topic, *f.Partition))
	} else if f.Topic != "" {
		subject = append(subject, "topic "+f.Topic)
	}
	if len(subject) == 0 {
		return f.Message
	}
	return strings.Join(subject, ", ") + ": " + f.Message
}

// DifferentTopics returns the sorted names of the topics with a difference.
func (r *Report) DifferentTopics() (names []string) {
	for _, f := range r.Differences {
		if f.Topic != "" {
			names = append(names, f.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// TopicError is a failure to compare one topic.
type TopicError struct {
	Topic string
	Err   error
}

func (e *TopicError) Error() string { return fmt.Sprintf("topic %s: %v", e.Topic, e.Err) }

func (e *TopicError) Unwrap() error { return e.Err }

// ReadError is a failure to read records on one side.
type ReadError struct {
	Partition int32
	Offset    int64
	AtSource  bool
	Err       error
}

func (e *ReadError) Error() string { return fmt.Sprintf("at offset %d: %v", e.Offset, e.Err) }

func (e *ReadError) Unwrap() error { return e.Err }

type verifier struct {
	Options
	kafka   *kgo.Client
	admin   *kadm.Client
	fetcher mirrors.Fetcher
	mirror  string
	report  *Report
	ends    map[string][]int64 // the copy's high watermarks, of the topics before their cutover
	inUse   map[string]bool    // the groups that have members or their own offsets in the mirroring cluster

	unreplicated []*adminv1.InspectSourceResponse_Topic // the source had records above a high watermark
}

// Run compares the topics of m. An error means that the comparison is incomplete.
func Run(ctx context.Context, cl *kgo.Client, m mirrors.Mirror, o Options) (*Report, error) {
	v := &verifier{
		Options: o, kafka: cl, admin: kadm.NewClient(cl), mirror: m.Name,
		report: &Report{Differences: []Finding{}, Notes: []Finding{}}, ends: map[string][]int64{}, inUse: map[string]bool{},
	}
	listing, err := v.inspect(ctx, &adminv1.InspectSourceRequest{})
	if err != nil {
		return nil, err
	}
	v.addNotes(m.Notes)
	if o.AllTopics {
		v.findMissingTopics(m, listing.GetTopics())
	}
	v.schemas(m.Schemas)
	for _, t := range m.Topics {
		if err := v.topic(ctx, t); err != nil {
			return nil, &TopicError{t.Name, err}
		}
		v.report.Topics++
	}
	if err := v.findStalled(ctx); err != nil {
		return nil, err
	}
	return v.report, v.groups(ctx, listing)
}

func (v *verifier) differ(f Finding, format string, args ...any) {
	f.Message = fmt.Sprintf(format, args...)
	v.report.Differences = append(v.report.Differences, f)
}

func (v *verifier) note(f Finding, format string, args ...any) {
	f.Message = fmt.Sprintf(format, args...)
	v.report.Notes = append(v.report.Notes, f)
}

func (v *verifier) inspect(ctx context.Context, req *adminv1.InspectSourceRequest) (*adminv1.InspectSourceResponse, error) {
	req.Mirror = v.mirror
	return mirrors.WaitOutQuota(ctx, v.Timeout, func(ctx context.Context) (*adminv1.InspectSourceResponse, error) {
		return mirrors.Inspect(ctx, v.kafka, req)
	})
}

// addNotes repeats what only the mirror can know: deletions, and why it does not copy offsets.
func (v *verifier) addNotes(notes []mirrors.Note) {
	for _, n := range notes {
		skipped := n.Is(mirrorv1.SyncStatus_Note_KIND_GROUP_SKIPPED)
		if skipped {
			v.inUse[n.Group] = true
		}
		if skipped || n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) || n.Is(mirrorv1.SyncStatus_Note_KIND_OFFSETS_HELD) {
			v.note(Finding{Topic: n.Topic, Group: n.Group}, "%s", n.Message)
		}
	}
}

func (v *verifier) findMissingTopics(m mirrors.Mirror, selected []*adminv1.InspectSourceResponse_Topic) {
	for _, name := range m.Lacking(selected) {
		v.differ(Finding{Topic: name}, "selected at the source, but not mirrored")
	}
	if m.HiddenTopics > 0 {
		v.note(Finding{}, "not compared: %s on which you lack DESCRIBE permission", client.Plural(m.HiddenTopics, "topic"))
	}
}

// local is the metadata of a topic's copy.
type local struct {
	starts, ends map[int32]kadm.ListedOffset
	configs      map[string]string
}

func (v *verifier) describeLocal(ctx context.Context, topic string) (local, error) {
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	starts, err1 := v.admin.ListStartOffsets(ctx, topic)
	ends, err2 := v.admin.ListEndOffsets(ctx, topic)
	described, err := v.admin.DescribeTopicConfigs(ctx, topic)
	l := local{starts[topic], ends[topic], map[string]string{}}
	for _, r := range described {
		err = cmp.Or(err, r.Err)
		for _, c := range r.Configs {
			l.configs[c.Key] = c.MaybeValue()
		}
	}
	return l, cmp.Or(err1, err2, err, starts.Error(), ends.Error())
}

func (v *verifier) topic(ctx context.Context, t mirrors.Topic) error {
	about := Finding{Topic: t.Name}
	for _, state := range []string{mirrors.Truncating, mirrors.Opening} {
		if t.In(state) {
			return fmt.Errorf("it is %s; try again when that has finished", state)
		}
	}
	if t.State == mirrors.Stopped {
		v.differ(about, "stopped: %s", t.Reason)
	}
	copied, err := v.describeLocal(ctx, t.Name) // first, so that the source is at least as far
	if err != nil {
		return err
	}
	inspected, err := v.inspect(ctx, &adminv1.InspectSourceRequest{Topics: []string{t.Name}})
	if err != nil {
		return err
	}
	if len(inspected.GetTopics()) != 1 || inspected.GetTopics()[0].GetTopic() == nil {
		v.differ(about, "the source does not have it")
		return nil
	}
	original := inspected.GetTopics()[0]
	if id := original.GetTopic().GetSourceTopicId(); len(id) > 0 && len(t.SourceTopicID) > 0 && !bytes.Equal(id, t.SourceTopicID) {
		v.differ(about, "the source has deleted it and created it again")
		return nil
	}
	if len(stalled(original, original)) > 0 {
		v.unreplicated = append(v.unreplicated, original)
	}
	count := min(len(original.GetLogStarts()), len(original.GetHighWatermarks()))
	if t.Writable() {
		v.latePartitions(ctx, t, original, copied, count)
	} else {
		if count != len(t.Partitions) {
			v.differ(about, "%s at the source, but %d here", client.Plural(count, "partition"), len(t.Partitions))
		}
		v.configs(t.Name, original, copied)
	}
	for _, p := range t.Partitions[:min(count, len(t.Partitions))] {
		if err := v.partition(ctx, t, p, original, copied); err != nil {
			return fmt.Errorf("partition %d: %w", p.Partition, err)
		}
	}
	return nil
}

// latePartitions finds the source's records in the partitions that a topic lacked at its cutover.
func (v *verifier) latePartitions(ctx context.Context, t mirrors.Topic, original *adminv1.InspectSourceResponse_Topic, copied local, count int) {
	for i := range count {
		offsets := original.GetHighWatermarks()[i] - original.GetLogStarts()[i]
		if offsets > 0 && (i >= len(t.Partitions) || t.Partitions[i].End == nil && !v.copiedBack(ctx, t.Partitions[i], original, copied)) {
			v.differ(Finding{Topic: t.Name, Partition: new(int32(i))}, "the source has %s in this partition, which had no copy at the cutover",
				client.Plural(offsets, "offset"))
		}
	}
}

// copiedBack reports whether the source's log ends with a batch of this cluster, as during a failback. The leader epochs
// of the clusters differ from the cutover on, so a late write never matches. If this cluster may have deleted or
// compacted the batch, its epoch decides.
func (v *verifier) copiedBack(ctx context.Context, p mirrors.Partition, original *adminv1.InspectSourceResponse_Topic, copied local) bool {
	topic, sourceEnd := original.GetName(), original.GetHighWatermarks()[p.Partition]
	theirs := batchAt(ctx, v.sourceReader(topic, p.Partition), sourceEnd-1)
	if theirs == nil {
		return false
	}
	removable := copied.compacted() || sourceEnd <= copied.starts[p.Partition].Offset
	end := copied.ends[p.Partition]
	// Both clusters can add a partition with the same epochs, but a mirror creates it with a far higher one.
	epochs := original.GetTopic().GetLeaderEpochs()
	epochsDiffer := p.OwnEpoch > 0 || p.End == nil && int(p.Partition) < len(epochs) && epochs[p.Partition] >= metadata.MirrorHeadroom
	if removable && epochsDiffer && sourceEnd <= end.Offset {
		return p.OwnEpoch <= theirs.LeaderEpoch() && theirs.LeaderEpoch() <= end.LeaderEpoch
	}
	return bytes.Equal(theirs, batchAt(ctx, v.copyReader(topic, p.Partition), sourceEnd-1))
}

// batchAt returns nil if the batch is unreadable.
func batchAt(ctx context.Context, read mirrors.Reader, offset int64) record.Batch {
	resp, err := read(ctx, offset, false)
	if err != nil {
		return nil
	}
	b, _, err := record.Next(resp.GetBatches())
	if err != nil {
		return nil
	}
	return b
}

func (l local) compacted() bool { return strings.Contains(l.configs["cleanup.policy"], "compact") }

// normalValue removes differences of notation. For example, Kafka describes the ratio 0.0001 as "1.0E-4".
func normalValue(value string) string {
	if number, err := strconv.ParseFloat(value, 64); err == nil && strings.ContainsAny(value, ".eE") { // a long integer would lose digits
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	return strings.ReplaceAll(value, " ", "")
}

func (v *verifier) configs(topic string, original *adminv1.InspectSourceResponse_Topic, copied local) {
	for _, c := range original.GetTopic().GetConfigs() {
		if value := copied.configs[c.GetName()]; c.Value != nil && normalValue(value) != normalValue(c.GetValue()) {
			v.differ(Finding{Topic: topic}, "%s is %q at the source, but %q here", c.GetName(), c.GetValue(), value)
		}
	}
}

func (v *verifier) partition(ctx context.Context, t mirrors.Topic, p mirrors.Partition, original *adminv1.InspectSourceResponse_Topic, copied local) error {
	about := Finding{Topic: t.Name, Partition: &p.Partition}
	sourceStart, sourceEnd := original.GetLogStarts()[p.Partition], original.GetHighWatermarks()[p.Partition]
	start, end := copied.starts[p.Partition].Offset, copied.ends[p.Partition].Offset
	switch {
	case !t.Writable():
		v.ends[t.Name] = append(v.ends[t.Name], end)
	case p.End == nil: // added after the cutover
		return nil
	default:
		end = *p.End
	}
	switch beyond := client.Plural(sourceEnd-max(end, sourceStart), "offset"); {
	case sourceEnd < end:
		v.differ(about, "the source ends at offset %d, before the copy at %d", sourceEnd, end)
	case sourceEnd > max(end, sourceStart) && t.Writable():
		if !v.copiedBack(ctx, p, original, copied) {
			v.differ(about, "the source has %s after the cutover at offset %d", beyond, end)
		}
	case sourceEnd > max(end, sourceStart):
		v.note(about, "the copy is %s behind", beyond)
	}
	if start > sourceStart && !t.Writable() {
		v.differ(about, "the source starts at offset %d, but the copy at %d", sourceStart, start)
	}
	v.report.Partitions++
	if v.SkipRecords {
		return nil
	}
	logs := pair{source: v.sourceReader(t.Name, p.Partition), copied: v.copyReader(t.Name, p.Partition), from: max(start, sourceStart), to: min(end, sourceEnd)}
	logs.compacted = copied.compacted()
	return v.records(ctx, about, logs)
}

// records starts again at a later offset if retention overtakes it.
func (v *verifier) records(ctx context.Context, about Finding, logs pair) error {
	for {
		difference, err := logs.compareBatches(ctx)
		if difference != "" && logs.compacted {
			difference, err = logs.compareLive(ctx, live.MaxKeys)
		}
		if difference != "" {
			v.differ(about, "%s", difference)
		}
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return err
		}
		from, startErr := v.commonStart(ctx, about.Topic, *about.Partition)
		if startErr != nil || from <= logs.from {
			return cmp.Or(startErr, err)
		}
		logs.from = from
	}
}

func (v *verifier) commonStart(ctx context.Context, topic string, partition int32) (int64, error) {
	copied, err1 := v.describeLocal(ctx, topic)
	inspected, err2 := v.inspect(ctx, &adminv1.InspectSourceRequest{Topics: []string{topic}})
	start := copied.starts[partition].Offset
	for _, t := range inspected.GetTopics() {
		if int(partition) < len(t.GetLogStarts()) {
			start = max(start, t.GetLogStarts()[partition])
		}
	}
	return start, cmp.Or(err1, err2)
}

func (v *verifier) sourceReader(topic string, partition int32) mirrors.Reader {
	return func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
		req := &adminv1.ReadSourceRequest{Mirror: v.mirror, Topic: topic, Partition: partition, Offset: offset, ReadCommitted: committed}
		resp, err := mirrors.WaitOutQuota(ctx, v.Timeout, func(ctx context.Context) (*adminv1.ReadSourceResponse, error) {
			return mirrors.Read(ctx, v.kafka, req)
		})
		v.report.Bytes += int64(len(resp.GetBatches()))
		v.Progress(v.report)
		if err != nil {
			return nil, &ReadError{Partition: partition, Offset: offset, AtSource: true, Err: err}
		}
		return resp, nil
	}
}

func (v *verifier) copyReader(topic string, partition int32) mirrors.Reader {
	return func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, v.Timeout)
		defer cancel()
		resp, err := v.fetcher.Fetch(ctx, v.kafka, mirrors.Log{Topic: topic, Partition: partition}, offset, committed)
		if err != nil {
			return nil, &ReadError{Partition: partition, Offset: offset, Err: err}
		}
		return resp, nil
	}
}
