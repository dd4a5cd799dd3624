package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// AllReplaced is the effect of copying a skipped topic whose records the two clusters cannot relate.
const AllReplaced = "the copy gets all records of the other cluster's topic, which can revive records that were deleted here"

// Discard is the effect on the offsets of a partition when it becomes a copy of another cluster's again.
type Discard struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"startOffset"`
	Cut       int64  `json:"cutOffset"` // the first offset that is discarded
	End       int64  `json:"endOffset"`
	Offsets   int64  `json:"discardedOffsets"` // including transaction markers and compacted records
	// SourceStart is the other cluster's log start offset. The copy follows it, which deletes the first Deleted
	// offsets too.
	SourceStart int64 `json:"sourceStartOffset"`
	Deleted     int64 `json:"deletedOffsets"`
	// Returning counts the mirrored offsets that this cluster has deleted or lost, and copies again. Missing counts
	// those that it does not copy again, because a log grows only at its end.
	Returning int64 `json:"returningOffsets"`
	Missing   int64 `json:"missingOffsets"`
	// Gone counts the offsets after the cut that this cluster has already deleted, so that neither cluster has them.
	Gone int64 `json:"goneOffsets"`
	// Unreplicated counts the offsets above End, the high watermark. No client can read them, but their producers may
	// have an acknowledgment (acks=1).
	Unreplicated int64 `json:"unreplicatedOffsets"`
	// Recopied means that the log is compacted, so that all of it is replaced with the other cluster's.
	Recopied bool `json:"recopied"`
	// FormerlyCompacted means that an earlier compaction has the same effect, although records with equal keys now remain.
	FormerlyCompacted bool `json:"formerlyCompacted,omitempty"`
	// Replaced counts the last offsets below the cut that a tiered or formerly compacted log drops and copies again.
	// The other cluster may lack some.
	Replaced int64 `json:"-"`
	// Expired means that the other cluster no longer has the records after the cut, so that the log is emptied.
	Expired bool `json:"expired"`
}

// Discards compares the points of a failback with the local logs.
func Discards(ctx context.Context, admin *kadm.Client, topics []*adminv1.ReverseMirrorResponse_Topic) ([]Discard, error) {
	list := []Discard{}
	if len(topics) == 0 {
		return list, nil
	}
	var names []string
	var epochs kadm.OffsetForLeaderEpochRequest
	for _, t := range topics {
		names = append(names, t.GetName())
		for i, p := range t.GetPoints() {
			if p.GetLeaderEpoch() >= 0 {
				epochs.Add(t.GetName(), int32(i), p.GetLeaderEpoch())
			}
		}
	}
	logEnds, err0 := LogEnds(ctx, admin, names...) // first, so that records in flight do not count as unreplicated
	starts, err1 := admin.ListStartOffsets(ctx, names...)
	ends, err2 := admin.ListEndOffsets(ctx, names...)
	compacted, err3 := compactedTopics(ctx, admin, names...)
	switch err := cmp.Or(err0, err1, err2, err3, starts.Error(), ends.Error()); {
	case errors.Is(err, kerr.OffsetNotAvailable):
		return nil, fmt.Errorf("cannot determine what would be discarded; start this cluster's replicas, or lower min.insync.replicas: %w", err)
	case err != nil:
		return nil, fmt.Errorf("cannot determine what would be discarded: %w", err)
	}
	var epochEnds kadm.OffsetsForLeaderEpochs
	if len(epochs) > 0 {
		var err error
		if epochEnds, err = admin.OffsetForLeaderEpoch(ctx, epochs); err != nil {
			return nil, fmt.Errorf("cannot determine what would be discarded: %w", err)
		}
	}
	for _, t := range topics {
		for i, point := range t.GetPoints() {
			name, index := t.GetName(), int32(i)
			d := Discard{Topic: name, Partition: index, Start: starts[name][index].Offset, End: ends[name][index].Offset, Recopied: compacted[name]}
			if i < len(t.GetSourceStarts()) {
				d.SourceStart = t.GetSourceStarts()[i]
			}
			d.Cut = min(point.GetOffset(), d.End)
			d.Unreplicated = max(0, logEnds[name][index].Offset-d.End)
			// If this cluster lost records that were already mirrored, its log diverges before the point.
			if e, ok := epochEnds[name][index]; ok && e.Err != nil {
				return nil, fmt.Errorf("cannot determine what %s-%d would discard: %w", name, index, e.Err)
			} else if ok && e.EndOffset >= 0 {
				d.Cut = min(d.Cut, e.EndOffset)
			}
			if i < len(t.GetRecopyStarts()) {
				d.Replaced = max(0, d.Cut-t.GetRecopyStarts()[i])
			}
			if slices.Contains(t.GetFormerlyCompacted(), index) {
				d.FormerlyCompacted, d.Replaced = true, d.Cut
			}
			var stable int64
			if i < len(t.GetTransactionStarts()) {
				stable = t.GetTransactionStarts()[i]
			}
			d.count(point.GetOffset(), stable)
			list = append(list, d)
		}
	}
	return list, nil
}

// LogEnds returns the log end offsets of the topics' leaders. ListOffsets returns only high watermarks, so it requests
// the end of each current leader epoch.
func LogEnds(ctx context.Context, admin *kadm.Client, topics ...string) (kadm.ListedOffsets, error) {
	ends, err := admin.ListEndOffsets(ctx, topics...)
	err = cmp.Or(err, ends.Error())
	if err != nil {
		return nil, err
	}
	var epochs kadm.OffsetForLeaderEpochRequest
	ends.Each(func(o kadm.ListedOffset) { epochs.Add(o.Topic, o.Partition, o.LeaderEpoch) })
	epochEnds, err := admin.OffsetForLeaderEpoch(ctx, epochs)
	ends.Each(func(o kadm.ListedOffset) {
		e := epochEnds[o.Topic][o.Partition]
		err = cmp.Or(err, e.Err)
		o.Offset = max(o.Offset, e.EndOffset) // the end of an epoch can be unknown
		ends[o.Topic][o.Partition] = o
	})
	return ends, err
}

// count derives the other fields from the bounds of both logs, the cut, the end of the mirrored records, and the
// start of the transactions that were open there.
func (d *Discard) count(point, stable int64) {
	d.Offsets = max(0, d.End-max(d.Cut, d.Start))
	d.Gone = max(0, d.Start-d.Cut)
	d.Deleted = max(0, min(d.SourceStart, d.Cut)-d.Start)
	d.Returning = max(0, point-max(d.Cut, d.SourceStart))
	deletedHere := max(0, min(d.Start, d.Cut)-d.SourceStart)
	// The replicas empty such a log, and copy it from the other cluster's start. A tiered log keeps no object above stable.
	if d.Recopied || d.FormerlyCompacted || d.Cut <= d.Start || d.Replaced > 0 && stable <= d.Start {
		d.Returning += deletedHere
	} else {
		d.Missing = deletedHere
	}
	d.Expired = !d.Recopied && !d.FormerlyCompacted && d.Cut > d.Start && d.SourceStart > d.Cut
}

// compactedTopics reports for each topic whether it is compacted.
func compactedTopics(ctx context.Context, admin *kadm.Client, topics ...string) (map[string]bool, error) {
	described, err := admin.DescribeTopicConfigs(ctx, topics...)
	compacted := map[string]bool{}
	for _, t := range described {
		err = cmp.Or(err, t.Err)
		for _, c := range t.Configs {
			if c.Key == "cleanup.policy" {
				compacted[t.Name] = strings.Contains(c.MaybeValue(), "compact")
			}
		}
	}
	return compacted, err
}

// OfflineNodes returns the nodes with an offline replica of the topics. A truncation does not end without them.
func OfflineNodes(ctx context.Context, admin *kadm.Client, topics ...string) (nodes []int32, _ error) {
	if len(topics) == 0 {
		return nil, nil
	}
	described, err := admin.ListTopics(ctx, topics...)
	described.EachPartition(func(p kadm.PartitionDetail) { nodes = append(nodes, p.OfflineReplicas...) })
	slices.Sort(nodes)
	return slices.Compact(nodes), err
}

// Descriptions returns the texts of the changes in a reversal's plan. The result is never nil.
func Descriptions(changes []*adminv1.ReverseMirrorResponse_EntryChange) []string {
	texts := make([]string, len(changes))
	for i, change := range changes {
		texts[i] = change.GetDescription()
	}
	return texts
}
