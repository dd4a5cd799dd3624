package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Topics operates on the topics of a cluster.
type Topics struct {
	Admin        *kadm.Client
	AllowPartial Partial
	SkipSizes    bool // sizes need the permission to describe the cluster
}

// Offsets are the offsets of a partition that can be asked for.
type Offsets struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     *int64 `json:"start"` // null: not known, because there is no leader to ask
	End       *int64 `json:"end"`
	At        *int64 `json:"at,omitempty"` // the first offset at or after the time that is asked for; the end if there is none
	Records   *int64 `json:"records"`      // from start, or from at, to end: no more than that, for a compacted log has gaps
	Size      *int64 `json:"size"`         // bytes on disk of the largest replica; null: not known
	Leader    int32  `json:"-"`
}

// WhyNoOffsets explains missing offsets of a partition with this leader, which is negative if it has none. A leader can
// be healthy although this client cannot reach it or authenticate to it.
func WhyNoOffsets(leader int32) string {
	if leader < 0 {
		return "it has no leader; 'chronik-server cluster status' shows which node is down"
	}
	return fmt.Sprintf("its leader, node %d, has not returned the offsets", leader)
}

// Offsets asks for the offsets of the given partitions, of all if none is given.
func (c Topics) Offsets(ctx context.Context, topics kadm.TopicDetails, names []string, partitions []int32, millis int64) ([]Offsets, error) {
	starts, err := c.Admin.ListStartOffsets(ctx, names...)
	if err = c.AllowPartial(err, "report its start offsets"); err != nil {
		return nil, err
	}
	ends, err := c.Admin.ListEndOffsets(ctx, names...)
	if err = c.AllowPartial(err, "report its end offsets"); err != nil {
		return nil, err
	}
	var timed kadm.ListedOffsets
	if millis >= 0 {
		timed, err = c.Admin.ListOffsetsAfterMilli(ctx, millis, names...)
		if err = c.AllowPartial(err, "look up the timestamp"); err != nil {
			return nil, err
		}
	}
	sizes := c.partitionSizes(ctx, topics, names)
	list := []Offsets{}
	for _, name := range names {
		for _, p := range topics[name].Partitions.Numbers() {
			if len(partitions) > 0 && !slices.Contains(partitions, p) {
				continue
			}
			row := Offsets{
				Topic: name, Partition: p, Start: known(starts, name, p), End: known(ends, name, p), At: known(timed, name, p), Size: sizes[name][p],
				Leader: topics[name].Partitions[p].Leader,
			}
			from := row.Start
			if millis >= 0 {
				from = row.At
			}
			if from != nil && row.End != nil {
				n := max(0, *row.End-*from)
				row.Records = &n
			}
			list = append(list, row)
		}
	}
	return list, nil
}

// known returns a listed offset, nil if it could not be learned.
func known(list kadm.ListedOffsets, topic string, p int32) *int64 {
	if o, ok := list.Lookup(topic, p); ok && o.Err == nil {
		return &o.Offset
	}
	return nil
}

// partitionSizes returns how many bytes the largest replica of each partition has on its disk, as far as brokers tell.
func (c Topics) partitionSizes(ctx context.Context, topics kadm.TopicDetails, names []string) map[string]map[int32]*int64 {
	if c.SkipSizes {
		return nil
	}
	var all kadm.TopicsSet
	for _, name := range names {
		all.Add(name, topics[name].Partitions.Numbers()...)
	}
	sizes := map[string]map[int32]*int64{}
	dirs, _ := c.Admin.DescribeAllLogDirs(ctx, all) // sizes on brokers that do not answer are shown as a dash
	for _, broker := range dirs {
		for _, p := range broker.SortedPartitions() {
			if sizes[p.Topic] == nil {
				sizes[p.Topic] = map[int32]*int64{}
			}
			if size := sizes[p.Topic][p.Partition]; !p.IsFuture && (size == nil || *size < p.Size) {
				sizes[p.Topic][p.Partition] = &p.Size
			}
		}
	}
	return sizes
}

// Truncation is the result of topic truncate for one partition.
type Truncation struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
	NewStart  int64  `json:"newStart"`
}

// PlanTruncation finds the new start offsets of the given partitions, or of all if none is given. It omits partitions
// that lose no records.
func (c Topics) PlanTruncation(ctx context.Context, topics kadm.TopicDetails, names []string, partitions []int32, spec OffsetSpec) ([]Truncation, error) {
	millis := int64(-1)
	if spec.Kind == AtTime {
		millis = spec.N
	}
	list, err := c.Offsets(ctx, topics, names, partitions, millis)
	if err != nil {
		return nil, err
	}
	var dated kadm.ListedOffsets
	if spec.Kind == AtTime {
		// This finds the first record with a timestamp. A search for the greatest timestamp would find nothing while that
		// record is above the high watermark.
		dated, _ = c.Admin.ListOffsetsAfterMilli(ctx, 0, names...)
	}
	plan := []Truncation{}
	for _, o := range list {
		if known(dated, o.Topic, o.Partition) != nil && dated[o.Topic][o.Partition].Timestamp < 0 {
			continue // no record has a timestamp, so none is known to be older
		}
		if o.Start == nil || o.End == nil || millis >= 0 && o.At == nil {
			return nil, fmt.Errorf("cannot truncate %s-%d: %s; -p can exclude the partition", o.Topic, o.Partition, WhyNoOffsets(o.Leader))
		}
		if spec.Kind == AtOffset && spec.N > *o.End {
			return nil, fmt.Errorf("cannot truncate %s-%d before offset %d: its end offset is %d", o.Topic, o.Partition, spec.N, *o.End)
		}
		at := int64(0)
		if o.At != nil {
			at = *o.At
		}
		if to := spec.Resolve(*o.Start, *o.End, at); to > *o.Start {
			plan = append(plan, Truncation{o.Topic, o.Partition, *o.Start, to})
		}
	}
	return plan, nil
}

// Truncate deletes the records before the new start offsets.
func (c Topics) Truncate(ctx context.Context, plan []Truncation) (kadm.DeleteRecordsResponses, error) {
	var offsets kadm.Offsets
	for _, p := range plan {
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.NewStart})
	}
	return c.Admin.DeleteRecords(ctx, offsets)
}
