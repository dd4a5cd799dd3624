package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Delete deletes empty groups with their offsets, and returns the error for each group that it could not delete. Kafka
// has no dry run for this, so with dryRun the errors are predicted from the state of the groups.
func (c Client) Delete(ctx context.Context, names []string, dryRun bool) (map[string]error, error) {
	if dryRun {
		return c.predictDelete(ctx, names)
	}
	responses, err := c.Admin.DeleteGroups(ctx, names...)
	failed := unreached(err)
	if err = c.AllowPartial(err, "delete groups"); err != nil {
		return nil, err
	}
	for _, name := range names {
		if r, ok := responses[name]; r.Err != nil {
			failed[name] = r.Err
		} else if !ok && failed[name] == nil {
			failed[name] = kerr.GroupIDNotFound
		}
	}
	return failed, nil
}

func (c Client) predictDelete(ctx context.Context, names []string) (map[string]error, error) {
	list, err := c.Describe(ctx, names...)
	failed := map[string]error{}
	for _, d := range list {
		if d.Err != nil {
			failed[d.Name] = d.Err
		} else if d.active() {
			failed[d.Name] = kerr.NonEmptyGroup
		}
	}
	return failed, err
}

// DeleteOffsets deletes the committed offsets of topics that no member subscribes to. With dryRun it predicts the
// coordinator's response. A share group must be empty.
func (c Client) DeleteOffsets(ctx context.Context, group string, set kadm.TopicsSet, dryRun bool) (kadm.DeleteOffsetsResponses, error) {
	d, err := c.describeOne(ctx, group)
	switch {
	case d.Type == Share && d.active():
		return nil, kerr.NonEmptyGroup
	case d.Type == Share:
		return c.deleteShareOffsets(ctx, group, set, dryRun)
	case !dryRun:
		return c.Admin.DeleteOffsets(ctx, group, set)
	case err != nil:
		return nil, err
	case d.active() && d.Type == Classic && d.ProtocolType != "consumer":
		return nil, kerr.NonEmptyGroup
	}
	failed := map[string]error{}
	for topic := range d.subscribed {
		failed[topic] = kerr.GroupSubscribedToTopic
	}
	return perPartition(set, failed), nil
}

// perPartition gives each partition of set the error of its topic.
func perPartition(set kadm.TopicsSet, failed map[string]error) kadm.DeleteOffsetsResponses {
	responses := kadm.DeleteOffsetsResponses{}
	for topic, partitions := range set {
		responses[topic] = map[int32]error{}
		for p := range partitions {
			responses[topic][p] = failed[topic]
		}
	}
	return responses
}
