package mirrors

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Discard is the effect of a failback on one partition of the former source.
type Discard struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Cut       int64  `json:"cutOffset"` // the first offset that is discarded
	End       int64  `json:"endOffset"`
	Offsets   int64  `json:"discardedOffsets"` // including transaction markers and compacted records
	// Recopied means that the log is compacted, so that all of it is replaced with the other cluster's.
	Recopied bool `json:"recopied"`
	// Expired means that the other cluster no longer has the records after the cut, so that the topic will stop.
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
	starts, err1 := admin.ListStartOffsets(ctx, names...)
	ends, err2 := admin.ListEndOffsets(ctx, names...)
	compacted, err3 := CompactedTopics(ctx, admin, names...)
	if err := cmp.Or(err1, err2, err3, starts.Error(), ends.Error()); err != nil {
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
			d := Discard{Topic: name, Partition: index, End: ends[name][index].Offset}
			d.Cut = min(point.GetOffset(), d.End)
			// If this cluster lost records that were already mirrored, its log diverges before the point.
			if e, ok := epochEnds[name][index]; ok && e.Err != nil {
				return nil, fmt.Errorf("cannot determine what %s-%d would discard: %w", name, index, e.Err)
			} else if ok && e.EndOffset >= 0 {
				d.Cut = min(d.Cut, e.EndOffset)
			}
			d.Offsets = max(0, d.End-max(d.Cut, starts[name][index].Offset))
			d.Recopied = compacted[name]
			d.Expired = !d.Recopied && d.Cut > 0 && i < len(t.GetSourceStarts()) && t.GetSourceStarts()[i] > d.Cut
			list = append(list, d)
		}
	}
	return list, nil
}

// CompactedTopics reports for each topic whether it is compacted.
func CompactedTopics(ctx context.Context, admin *kadm.Client, topics ...string) (map[string]bool, error) {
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
