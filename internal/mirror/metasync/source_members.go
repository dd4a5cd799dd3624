package metasync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// subscriptions has the topics that the members of each group consume. It lacks the groups for which they are unknown.
type subscriptions map[string][]string

// activeGroups returns the groups whose members consume each topic. If the source does not reveal a group's topics, as
// during a rebalance, they are those of its offsets.
func (p *pass) activeGroups(ctx context.Context, groups *sourceGroups) (map[string][]string, error) {
	active := slices.DeleteFunc(groups.sorted(), func(g *sourceGroup) bool { return !g.mayBeActive })
	known, err := p.readSubscriptions(ctx, active)
	if err != nil {
		return nil, err
	}
	byTopic := map[string][]string{}
	for _, g := range active {
		topics, ok := known[g.id]
		if !ok {
			topics = slices.Collect(maps.Keys(g.offsets))
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			byTopic[topic] = append(byTopic[topic], g.id)
		}
	}
	return byTopic, nil
}

func (p *pass) readSubscriptions(ctx context.Context, active []*sourceGroup) (subscriptions, error) {
	type route struct {
		broker int32
		typ    string
	}
	routes := map[route][]string{}
	for _, g := range active {
		routes[route{g.coordinator, g.typ}] = append(routes[route{g.coordinator, g.typ}], g.id)
	}
	known := subscriptions{}
	for r, ids := range routes {
		describe := known.describeClassic
		switch r.typ {
		case typeConsumer:
			describe = known.describeConsumer
		case typeShare:
			describe = known.describeShare
		case typeStreams:
			describe = known.describeStreams
		}
		for batch := range slices.Chunk(ids, batchSize) {
			if err := describe(ctx, p.client.Retrying(r.broker), batch); err != nil {
				return nil, fmt.Errorf("cannot describe the groups of the source's broker %d: %w", r.broker, p.client.Attribute(err))
			}
		}
	}
	return known, nil
}

func (s subscriptions) describeClassic(ctx context.Context, broker kmsg.Requestor, ids []string) error {
	resp, err := call[*kmsg.DescribeGroupsResponse](ctx, broker, &kmsg.DescribeGroupsRequest{Groups: ids})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if topics, ok := classicTopics(g); ok {
			s[g.Group] = topics
		}
	}
	return nil
}

func classicTopics(g kmsg.DescribeGroupsResponseGroup) (topics []string, ok bool) {
	for _, m := range g.Members {
		// Later versions only add fields after the topics, so an error among those does not matter.
		var subscription kmsg.ConsumerMemberMetadata
		if err := subscription.ReadFrom(m.ProtocolMetadata); g.ProtocolType != "consumer" || err != nil && len(subscription.Topics) == 0 {
			return nil, false
		}
		topics = append(topics, subscription.Topics...)
	}
	// Before version 6, a group of another type is "Dead". A gateway can hide that type in the listing.
	return topics, g.ErrorCode == 0 && g.State != "Dead"
}

func (s subscriptions) describeConsumer(ctx context.Context, broker kmsg.Requestor, ids []string) error {
	resp, err := call[*kmsg.ConsumerGroupDescribeResponse](ctx, broker, &kmsg.ConsumerGroupDescribeRequest{Groups: ids})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		var topics []string
		for _, m := range g.Members {
			topics = append(topics, m.SubscribedTopics...)
			for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) { // for patterns
				topics = append(topics, t.Topic)
			}
		}
		if g.ErrorCode == 0 {
			s[g.Group] = topics
		}
	}
	return nil
}

func (s subscriptions) describeShare(ctx context.Context, broker kmsg.Requestor, ids []string) error {
	resp, err := call[*kmsg.ShareGroupDescribeResponse](ctx, broker, &kmsg.ShareGroupDescribeRequest{GroupIDs: ids})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		var topics []string
		for _, m := range g.Members {
			topics = append(topics, m.SubscribedTopicNames...)
		}
		if g.ErrorCode == 0 {
			s[g.GroupID] = topics
		}
	}
	return nil
}

func (s subscriptions) describeStreams(ctx context.Context, broker kmsg.Requestor, ids []string) error {
	resp, err := call[*kmsg.StreamsGroupDescribeResponse](ctx, broker, &kmsg.StreamsGroupDescribeRequest{Groups: ids})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		var topics []string
		for _, sub := range cmp.Or(g.Topology, &kmsg.StreamsGroupDescribeResponseGroupTopology{}).Subtopologies {
			topics = append(topics, sub.SourceTopics...)
			for _, t := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
				topics = append(topics, t.Topic)
			}
		}
		if g.ErrorCode == 0 && len(topics) > 0 {
			s[g.Group] = topics
		}
	}
	return nil
}
