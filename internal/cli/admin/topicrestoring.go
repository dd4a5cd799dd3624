package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// A partition whose restore has stopped at lost records is closed, so it cannot be truncated. If the truncation gives
// up all of them anyway, topic truncate first lets the restore finish without them.

// stalledBelow returns the closed partitions among the selected ones that have lost only records below an offset. An
// error means that there may be more. It must not prevent the truncation of open partitions.
func (c *connection) stalledBelow(ctx context.Context, names []string, partitions []int32, spec client.OffsetSpec) ([]restores.Stalled, error) {
	if spec.Kind != client.AtOffset {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := restores.Describe(ctx, c.Kafka)
	if errors.Is(err, client.ErrUnsupported) || errors.Is(err, kerr.UnsupportedVersion) { // such a broker restores nothing
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(topics, func(t *adminv1.TopicRestore) bool { return !slices.Contains(names, t.GetTopic()) })
	kept := func(r *adminv1.LostRange) bool { return r.GetTopic() != "" || r.GetEnd() > spec.N }
	return slices.DeleteFunc(restores.StalledIn(topics...), func(s restores.Stalled) bool {
		selected := len(partitions) == 0 || slices.Contains(partitions, s.GetPartition())
		closed := slices.Contains(s.Topic.GetPending(), s.PartitionRestore)
		return !selected || !closed || spec.N > s.GetEnd() || slices.ContainsFunc(s.GetLost(), kept)
	}), restores.Unreported(topics...)
}

func stalledTruncations(stalled []restores.Stalled, before int64) (plan []client.Truncation) {
	for _, s := range stalled {
		plan = append(plan, client.Truncation{Topic: s.Topic.GetTopic(), Partition: s.GetPartition(), Start: s.GetStart(), NewStart: before})
	}
	return plan
}

// finishRestores skips the lost records of partitions, and waits until they are open.
func (c *connection) finishRestores(ctx context.Context, stalled []restores.Stalled, yes bool) error {
	if !yes {
		question := fmt.Sprintf("the restore of %s has stopped at lost records that this truncation deletes; continue it without them?",
			client.Plural(len(stalled), "partition"))
		if err := c.Confirm(ctx, question); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if err := restores.SkipLost(ctx, c.Kafka, stalled); err != nil {
		return err
	}
	for clock.Sleep(ctx, 250*time.Millisecond) == nil {
		topics, err := restores.Describe(ctx, c.Kafka)
		if err == nil && !slices.ContainsFunc(stalled, func(s restores.Stalled) bool { return isClosed(topics, s) }) {
			return nil
		}
	}
	return errors.New("the restore continues without the lost records, but nothing is truncated yet; " +
		"run this command again when 'chronik-server backup status' shows that the topic is restored")
}

func isClosed(topics []*adminv1.TopicRestore, s restores.Stalled) bool {
	same := func(p *adminv1.PartitionRestore) bool { return p.GetPartition() == s.GetPartition() }
	return slices.ContainsFunc(topics, func(t *adminv1.TopicRestore) bool {
		return t.GetTopic() == s.Topic.GetTopic() && slices.ContainsFunc(t.GetPending(), same)
	})
}
