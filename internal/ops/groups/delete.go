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
// coordinator's response.
func (c Client) DeleteOffsets(ctx context.Context, group string, set kadm.TopicsSet, dryRun bool) (kadm.DeleteOffsetsResponses, error) {
	if !dryRun {
		return c.Admin.DeleteOffsets(ctx, group, set)
	}
	d, err := c.describeOne(ctx, group)
	if err != nil {
		return nil, err
	}
	if d.active() && d.Type == Classic && d.ProtocolType != "consumer" {
		return nil, kerr.NonEmptyGroup
	}
	responses := kadm.DeleteOffsetsResponses{}
	for topic, partitions := range set {
		var err error
		if _, subscribed := d.subscribed[topic]; subscribed {
			err = kerr.GroupSubscribedToTopic
		}
		responses[topic] = map[int32]error{}
		for p := range partitions {
			responses[topic][p] = err
		}
	}
	return responses, nil
}
