package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Share groups have their own APIs. This package presents the start offset of a share partition, below which every
// record is settled, as its committed offset.

func (c Client) describeShare(ctx context.Context, found descriptions) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	if req.GroupIDs = found.notFound(); len(req.GroupIDs) == 0 {
		return
	}
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		if shard.Err != nil {
			found.fail(shard.Req.(*kmsg.ShareGroupDescribeRequest).GroupIDs, shard.Err)
			continue
		}
		for _, g := range shard.Resp.(*kmsg.ShareGroupDescribeResponse).Groups {
			if d, ok := found.accept(g.GroupID, g.ErrorCode, g.ErrorMessage); ok {
				d.setShare(g)
			}
		}
	}
}

func (d *Description) setShare(g kmsg.ShareGroupDescribeResponseGroup) {
	d.Type, d.State, d.ProtocolType, d.Protocol = Share, g.GroupState, Share, g.Assignor
	d.GroupEpoch, d.AssignmentEpoch = &g.GroupEpoch, &g.AssignmentEpoch
	for _, gm := range g.Members {
		m := newMember(gm.MemberID, nil, gm.ClientID, gm.ClientHost)
		m.Type, m.Epoch = Share, &gm.MemberEpoch
		for _, t := range gm.Assignment.TopicPartitions {
			m.Assigned.add(t.Topic, t.Partitions)
		}
		d.addMember(m)
	}
}

// shareOffsets is the progress of one share group.
type shareOffsets struct {
	starts kadm.OffsetResponses // -1 until a member has fetched from the partition
	lags   map[key]int64        // negative if unknown
	waits  map[key]*Waiting
	err    error
}

// fetchShareOffsets returns an entry for each name. With waits, the brokers also report the records that are not due yet.
func (c Client) fetchShareOffsets(ctx context.Context, waits bool, names ...string) map[string]shareOffsets {
	if len(names) == 0 {
		return nil
	}
	all := map[string]shareOffsets{}
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		if _, repeated := all[name]; !repeated {
			all[name] = shareOffsets{err: kerr.CoordinatorNotAvailable}
			g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name}
			if waits {
				g.UnknownTags.Set(wire.TagQueueWaits, []byte{})
			}
			req.Groups = append(req.Groups, g)
		}
	}
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, g := range shard.Req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
				all[g.GroupID] = shareOffsets{err: shard.Err}
			}
			continue
		}
		for _, g := range shard.Resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			all[g.GroupID] = newShareOffsets(g)
		}
	}
	return all
}

func newShareOffsets(g kmsg.DescribeShareGroupOffsetsResponseGroup) shareOffsets {
	o := shareOffsets{lags: map[key]int64{}, waits: map[key]*Waiting{}, err: client.KafkaError(g.ErrorCode, g.ErrorMessage)}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			o.lags[key{t.Topic, p.Partition}] = p.Lag
			if w, ok := wire.QueueWaitsTag(&p.UnknownTags); ok {
				o.waits[key{t.Topic, p.Partition}] = newWaiting(w)
			}
			o.starts.Add(kadm.OffsetResponse{
				Offset: kadm.Offset{Topic: t.Topic, Partition: p.Partition, At: p.StartOffset},
				Err:    client.KafkaError(p.ErrorCode, p.ErrorMessage),
			})
		}
	}
	return o
}

// setShareLag uses the broker's lag, which excludes the settled records above the start offset.
func (d *Description) setShareLag(o shareOffsets, starts, ends kadm.ListedOffsets) {
	members := map[key]int{}
	for _, m := range d.Members {
		for topic, partitions := range m.Assigned {
			for _, p := range partitions {
				members[key{topic, p}]++
			}
		}
	}
	for _, start := range o.starts.Sorted() {
		k := key{start.Topic, start.Partition}
		p := Partition{Topic: k.topic, Partition: k.partition, Members: members[k]}
		if end, ok := ends.Lookup(k.topic, k.partition); ok && end.Err == nil {
			p.End = &end.Offset
		}
		if start.Err == nil && start.At >= 0 {
			p.Committed = &start.At
			if lag := o.lags[k]; lag >= 0 {
				p.Lag, p.Waiting = &lag, o.waits[k]
			}
			if first, ok := starts.Lookup(k.topic, k.partition); ok && first.Err == nil && start.At < first.Offset && o.lags[k] > 0 {
				p.Condition, p.Start = BeforeStart, &first.Offset
			}
		}
		d.addPartition(p)
		d.Waiting = d.Waiting.plus(p.Waiting)
	}
}

// ShareCaughtUp reports whether a share group is known to have settled all records below ends, except for those that are
// not due yet. It also describes these. ends has the end offset of each partition by topic.
func (c Client) ShareCaughtUp(ctx context.Context, group string, ends map[string]map[int32]int64) (bool, *Waiting) {
	return c.fetchShareOffsets(ctx, true, group)[group].caughtUp(ends)
}

func (o shareOffsets) caughtUp(ends map[string]map[int32]int64) (reached bool, waiting *Waiting) {
	reached = o.err == nil
	for topic, partitions := range ends {
		for partition, end := range partitions {
			start, found := o.starts.Lookup(topic, partition)
			switch k := (key{topic, partition}); {
			case !found || start.Err != nil:
				reached = false
			case start.At >= 0 && o.lags[k] == 0: // Kafka stores the start offset from before the last acknowledgment, and an import keeps it
			case start.At < end:
				w := o.waits[k]
				reached = reached && w.Count() > 0 && w.Records >= o.lags[k]
				waiting = waiting.plus(w)
			}
		}
	}
	return reached, waiting
}

// ShareStartOffsets returns the start offsets of a share group. A start offset is -1 until a member has fetched from
// the partition.
func (c Client) ShareStartOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	o := c.fetchShareOffsets(ctx, false, group)[group]
	return o.starts, o.err
}

func (c Client) alterShareOffsets(ctx context.Context, group string, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for topic, partitions := range offsets {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for p, o := range partitions {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: o.At})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if err != nil {
		return nil, err
	}
	var responses kadm.OffsetResponses
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			responses.Add(kadm.OffsetResponse{Offset: offsets[t.Topic][p.Partition], Err: client.KafkaError(p.ErrorCode, p.ErrorMessage)})
		}
	}
	return responses, client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
}

// deleteShareOffsets rejects a set with part of a topic, because the API deletes whole topics.
func (c Client) deleteShareOffsets(ctx context.Context, group string, set kadm.TopicsSet, dryRun bool) (kadm.DeleteOffsetsResponses, error) {
	starts, err := c.ShareStartOffsets(ctx, group)
	if err = cmp.Or(err, starts.Error()); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for topic := range set {
		for p, start := range starts[topic] {
			if start.At >= 0 && !set.Lookup(topic, p) {
				return nil, client.Invalidf("a share group's offsets are deleted by topic; specify %s without partitions", topic)
			}
		}
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	if dryRun {
		return perPartition(set, nil), nil
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if err != nil {
		return nil, err
	}
	failed := map[string]error{}
	for _, t := range resp.Topics {
		failed[t.Topic] = client.KafkaError(t.ErrorCode, t.ErrorMessage)
	}
	return perPartition(set, failed), client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
}

// CheckShare reports whether a share group exists. It fails if the cluster has no share groups, or if a group of
// another type has the name.
func (c Client) CheckShare(ctx context.Context, group string) (exists bool, err error) {
	if _, err := c.ShareStartOffsets(ctx, group); client.Unserved(err) {
		return false, errors.New("share groups are not enabled in this cluster; upgrade all nodes, then run 'chronik-server cluster upgrade'")
	}
	switch d, err := c.awaitDescription(ctx, group); {
	case errors.Is(err, kerr.GroupIDNotFound):
		return false, nil
	case err != nil:
		return false, err
	case d.Type != Share:
		return false, fmt.Errorf("group %s is a %s group, not a share group; use another name, or delete the group", group, d.Type)
	}
	return true, nil
}

// awaitDescription describes a group once it has a coordinator. A new Kafka cluster creates its offsets topic only when
// the first client asks for a coordinator.
func (c Client) awaitDescription(ctx context.Context, group string) (Description, error) {
	const pause = 200 * time.Millisecond
	d, err := c.describeOne(ctx, group)
	for lacksCoordinator(err) && clock.Sleep(ctx, pause) == nil {
		next, nextErr := c.describeOne(ctx, group)
		if ctx.Err() != nil { // the earlier error names the cause
			break
		}
		d, err = next, nextErr
	}
	return d, err
}

func lacksCoordinator(err error) bool {
	return errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotCoordinator)
}
