package restores

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const parallelCommits = 16

// Group is the result of committing the restored offsets of one group.
type Group struct {
	Name    string
	Offsets []*adminv1.RestoreTopicResponse_Offset
	Err     error

	share bool
}

// ErrActiveGroup means that a group keeps its offsets, because it has members.
var ErrActiveGroup = errors.New("the group has members")

// CommitOffsets commits the offsets that Start has returned, and returns the consumer groups and then the share groups,
// each in the order of their names.
func CommitOffsets(ctx context.Context, cl *kgo.Client, started *adminv1.RestoreTopicResponse) []*Group {
	groups := append(groupsOf(started.GetOffsets(), false), groupsOf(started.GetShareOffsets(), true)...)
	var commits errgroup.Group
	commits.SetLimit(parallelCommits)
	for _, g := range groups {
		commits.Go(func() error {
			// The coordinator may not know the new topic yet.
			for g.Err = g.commit(ctx, cl, started.GetRestore()); kerr.IsRetriable(g.Err) && clock.Sleep(ctx, pollEvery) == nil; {
				g.Err = g.commit(ctx, cl, started.GetRestore())
			}
			return nil
		})
	}
	_ = commits.Wait() // each group has its own error
	return groups
}

func groupsOf(offsets []*adminv1.RestoreTopicResponse_Offset, share bool) (groups []*Group) {
	for _, o := range offsets {
		if len(groups) == 0 || groups[len(groups)-1].Name != string(o.GetGroup()) {
			groups = append(groups, &Group{Name: string(o.GetGroup()), share: share})
		}
		g := groups[len(groups)-1]
		g.Offsets = append(g.Offsets, o)
	}
	return groups
}

func (g *Group) commit(ctx context.Context, cl *kgo.Client, t *adminv1.TopicRestore) error {
	if g.share {
		return g.alterShareOffsets(ctx, cl, t.GetTopic())
	}
	topic := kmsg.OffsetCommitRequestTopic{Topic: t.GetTopic()}
	copy(topic.TopicID[:], t.GetTopicId())
	for _, o := range g.Offsets {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = o.GetPartition(), o.GetOffset(), o.GetLeaderEpoch(), new(string(o.GetMetadata()))
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = g.Name, []kmsg.OffsetCommitRequestTopic{topic}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case errors.Is(err, kerr.UnknownMemberID):
				return ErrActiveGroup
			case err != nil:
				return err
			}
		}
	}
	return nil
}

func (g *Group) alterShareOffsets(ctx context.Context, cl *kgo.Client, name string) error {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name}
	for _, o := range g.Offsets {
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			Partition: o.GetPartition(), StartOffset: o.GetOffset(),
		})
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID, req.Topics = g.Name, []kmsg.AlterShareGroupOffsetsRequestTopic{topic}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	err = client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, client.KafkaError(p.ErrorCode, p.ErrorMessage))
		}
	}
	if errors.Is(err, kerr.NonEmptyGroup) {
		return ErrActiveGroup
	}
	return err
}
