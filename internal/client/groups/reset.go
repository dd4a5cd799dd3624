package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
)

// Mode selects how a reset finds the new offsets.
type Mode int8

// The modes of a reset.
const (
	ToEarliest Mode = iota
	ToLatest
	ToTime    // the first record at or after N milliseconds
	ToOffset  // the offset N
	ShiftBy   // the committed offset plus N
	ToOffsets // Reset.Offsets
	ToCurrent // the committed offset, or the end offset if there is none
)

// Reset specifies new committed offsets for a group.
type Reset struct {
	Mode    Mode
	N       int64
	Offsets kadm.Offsets
	// Partitions defaults to those with a committed offset. A topic without partitions stands for all of them.
	Partitions kadm.TopicsSet
	// Share creates a missing group as a share group, and rejects a group of another type.
	Share bool
}

// Change is the change of one partition's committed offset.
type Change struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // null: nothing committed
	New       int64  `json:"new"`
	Err       error  `json:"-"` // set by ApplyReset
}

// Plan is what a reset would change, with notes about skipped partitions and adjusted offsets.
type Plan struct {
	Changes []Change
	Notes   []string `json:"-"`
	Share   bool     // the changes are start offsets of a share group
}

// ErrNoOffsets reports a reset that names no partitions for a group without committed offsets.
var ErrNoOffsets = errors.New("the group has no committed offsets; specify the topics")

// ActiveError reports that a group cannot be reset because it has members.
type ActiveError struct {
	Group, State string
	Members      int
}

func (e *ActiveError) Error() string {
	return fmt.Sprintf("group %s has %s (%s); stop them first, or they overwrite the new offsets", e.Group, client.Plural(e.Members, "member"), e.State)
}

// MissingError reports that a reset names a topic or partition that does not exist.
type MissingError struct {
	Topic     string
	Partition int32
	Count     int // the topic's partitions; 0 if the topic is missing
}

func (e *MissingError) Error() string {
	if e.Count == 0 {
		return fmt.Sprintf("topic %q does not exist", e.Topic)
	}
	return fmt.Sprintf("topic %s has no partition %d; it has %s", e.Topic, e.Partition, client.Plural(e.Count, "partition"))
}

// PlanReset finds the new offsets without changing anything. The group must be empty, or not exist yet.
func (c Client) PlanReset(ctx context.Context, group string, r Reset) (Plan, error) {
	if r.Share {
		if _, err := c.CheckShare(ctx, group); err != nil {
			return Plan{}, err
		}
	}
	groupType, committed, err := c.offsetsOfEmpty(ctx, group)
	if err != nil {
		return Plan{}, err
	}
	if r.Mode == ToOffsets {
		r.Partitions = r.Offsets.TopicsSet()
	} else if len(r.Partitions) == 0 {
		r.Partitions = committed.Offsets().TopicsSet()
	}
	if len(r.Partitions) == 0 {
		return Plan{}, ErrNoOffsets
	}
	list, err := c.logOffsets(ctx, r)
	if err != nil {
		return Plan{}, err
	}
	plan := Plan{Changes: []Change{}, Share: r.Share || groupType == Share}
	for _, o := range list {
		if err := plan.add(r, o, committed); err != nil {
			return Plan{}, err
		}
	}
	return plan, nil
}

func (c Client) offsetsOfEmpty(ctx context.Context, group string) (groupType string, committed kadm.OffsetResponses, err error) {
	d, err := c.describeOne(ctx, group)
	switch {
	case errors.Is(err, kerr.GroupIDNotFound): // its first commit creates it
	case err != nil:
		return "", nil, err
	case d.active():
		return "", nil, &ActiveError{Group: group, State: d.State, Members: len(d.Members)}
	}
	if committed, err = c.offsets(ctx, group, d.Type); err == nil {
		err = committed.Error()
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		return d.Type, nil, nil
	}
	return d.Type, committed, err
}

func (d *Description) active() bool { return d.State != "Empty" && d.State != "" }

// logOffsets lists the offsets of the partitions of r.
func (c Client) logOffsets(ctx context.Context, r Reset) ([]client.Offsets, error) {
	topics, err := c.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range r.Partitions.Sorted() {
		if !topics.Has(t.Topic) {
			return nil, &MissingError{Topic: t.Topic}
		}
		for _, p := range t.Partitions {
			if _, ok := topics[t.Topic].Partitions[p]; !ok {
				return nil, &MissingError{Topic: t.Topic, Partition: p, Count: len(topics[t.Topic].Partitions)}
			}
		}
		names = append(names, t.Topic)
	}
	millis := int64(-1)
	if r.Mode == ToTime {
		millis = max(0, r.N)
	}
	list, err := client.Topics{Admin: c.Admin, AllowPartial: c.AllowPartial}.Offsets(ctx, topics, names, nil, millis)
	return slices.DeleteFunc(list, func(o client.Offsets) bool {
		return len(r.Partitions[o.Topic]) > 0 && !r.Partitions.Lookup(o.Topic, o.Partition)
	}), err
}

func (p *Plan) add(r Reset, o client.Offsets, committed kadm.OffsetResponses) error {
	name := fmt.Sprintf("%s-%d", o.Topic, o.Partition)
	if o.Start == nil || o.End == nil {
		return fmt.Errorf("cannot list the offsets of %s: %s", name, client.WhyNoOffsets(o.Leader))
	}
	change := Change{Topic: o.Topic, Partition: o.Partition}
	if at, ok := committed.Lookup(o.Topic, o.Partition); ok && at.At >= 0 {
		change.Committed = &at.At
	}
	var wanted int64
	switch r.Mode {
	case ToEarliest:
		wanted = *o.Start
	case ToLatest:
		wanted = *o.End
	case ToTime:
		if o.At == nil || *o.At < 0 {
			return fmt.Errorf("cannot look up the timestamp in %s: %s", name, client.WhyNoOffsets(o.Leader))
		}
		// If no record is that late, At is the end at a later moment, and would skip the records in between.
		wanted = min(*o.At, *o.End)
	case ToOffset:
		wanted = r.N
	case ShiftBy:
		if change.Committed == nil {
			p.Notes = append(p.Notes, fmt.Sprintf("skipping %s: the group has no committed offset for it", name))
			return nil
		}
		wanted = *change.Committed + min(r.N, math.MaxInt64-*change.Committed)
	case ToCurrent:
		wanted = *cmp.Or(change.Committed, o.End)
	case ToOffsets:
		wanted = r.Offsets[o.Topic][o.Partition].At
	}
	if change.New = min(max(wanted, *o.Start), *o.End); change.New != wanted {
		p.Notes = append(p.Notes, fmt.Sprintf("%s: offset %d is out of range; using the nearest offset, %d", name, wanted, change.New))
	}
	p.Changes = append(p.Changes, change)
	return nil
}

// ApplyReset commits the new offsets, and sets Err in each change that the coordinator rejects.
func (c Client) ApplyReset(ctx context.Context, group string, plan Plan) error {
	changes, commit := plan.Changes, c.Admin.CommitOffsets
	if plan.Share {
		commit = c.alterShareOffsets
	}
	var offsets kadm.Offsets
	for _, ch := range changes {
		offsets.Add(kadm.Offset{Topic: ch.Topic, Partition: ch.Partition, At: ch.New, LeaderEpoch: -1})
	}
	responses, err := commit(ctx, group, offsets)
	if err != nil {
		return err
	}
	for i, ch := range changes {
		changes[i].Err = kerr.UnknownTopicOrPartition
		if r, ok := responses.Lookup(ch.Topic, ch.Partition); ok {
			changes[i].Err = r.Err
		}
	}
	return nil
}
