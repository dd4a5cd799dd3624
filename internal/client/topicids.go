package client

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicIDs identifies the topics of a preview. Its offsets must not apply to a later topic with the same name.
type TopicIDs map[string][16]byte

// LookUpTopicIDs bypasses the client's metadata cache. It omits topics without a known ID.
func LookUpTopicIDs(ctx context.Context, broker kmsg.Requestor, names []string) (TopicIDs, error) {
	ids := TopicIDs{}
	if len(names) == 0 {
		return ids, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.TopicID != [16]byte{} {
			ids[*t.Topic] = t.TopicID
		}
	}
	return ids, nil
}

// Check returns an error if one of the topics has been deleted and created again.
func (ids TopicIDs) Check(ctx context.Context, broker kmsg.Requestor) error {
	now, err := LookUpTopicIDs(ctx, broker, slices.Collect(maps.Keys(ids)))
	for name, id := range now {
		if id != ids[name] {
			return Invalidf("topic %q was deleted and created again before you confirmed; nothing was changed", name)
		}
	}
	return err
}
