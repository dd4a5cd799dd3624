package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// maxTopicCreations bounds the streams groups whose internal topics are created concurrently.
const maxTopicCreations = 64

// streamsTopology translates, validates and authorizes the topology of a joining member.
func (s *session) streamsTopology(rt *kmsg.StreamsGroupHeartbeatRequestTopology) (*streams.Topology, error) {
	for i := range rt.Subtopologies {
		if len(rt.Subtopologies[i].SourceTopicRegex) > 0 {
			return nil, fmt.Errorf("%w: streams groups do not support source topic patterns; "+
				"name the topics, or use group.protocol=classic", group.ErrInvalidRequest)
		}
	}
	t, err := streams.NewTopology(rt.Epoch, convert(rt.Subtopologies, subtopology))
	if err != nil {
		return nil, err
	}
	img := s.broker.ctl.Image()
	for _, topic := range t.Topics() {
		switch {
		case !validTopicName(topic):
			return nil, fmt.Errorf("%w: %.255q is not a valid topic name", streams.ErrInvalidTopology, topic)
		case img.IsInternalTopic(topic):
			return nil, fmt.Errorf("%w: topic %s is reserved for the broker", streams.ErrInvalidTopology, topic)
		}
	}
	return t, s.authorizeDescribeTopics(t.Topics())
}

func subtopology(rs kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) streams.Subtopology {
	s := streams.Subtopology{
		ID: rs.SubtopologyID, Sources: rs.SourceTopics, RepartitionSinks: rs.RepartitionSinkTopics,
		Changelogs: convert(rs.StateChangelogTopics, streamsTopic), RepartitionSources: convert(rs.RepartitionSourceTopics, streamsTopic),
	}
	for _, c := range rs.CopartitionGroups {
		s.Copartitions = append(s.Copartitions, streams.Copartition{Sources: c.SourceTopics, RepartitionSources: c.RepartitionSourceTopics})
	}
	return s
}

func streamsTopic(rt kmsg.TopicInfo) streams.InternalTopic {
	t := streams.InternalTopic{Name: rt.Topic, Partitions: rt.NumPartitions, ReplicationFactor: rt.ReplicationFactor}
	for _, e := range rt.Configs {
		t.Configs = append(t.Configs, streams.KeyValue{Key: e.Key, Value: e.Value})
	}
	return t
}

// startTopicCreation creates a streams group's internal topics in the background, with the permissions of the
// client of c, which must come from call.detach, and reports the outcome to the group. It does not block.
func (b *Broker) startTopicCreation(c *call, groupID string, topics []streams.InternalTopic) {
	report := func(err error) {
		if err != nil && b.ctx.Err() == nil {
			b.warnLimited("cannot create internal topics of streams group", "group", groupID, "error", err)
		}
		b.opts.Groups.Submit(groupID, func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.InternalTopicsCreated(now, groupID, err)
		}, func(error) {}) // without a report, the group retries after CreationTimeout
	}
	if !b.topicCreations.TryAcquire(1) {
		report(errors.New("too many groups are creating topics"))
		return
	}
	go func() {
		defer b.topicCreations.Release(1)
		ctx, cancel := context.WithTimeout(b.ctx, group.CreationTimeout)
		defer cancel()
		report(c.createStreamsTopics(ctx, topics))
	}()
}

// createStreamsTopics creates a streams group's internal topics, and returns the first failure. It creates
// nothing unless the client may create every topic.
func (c *call) createStreamsTopics(ctx context.Context, topics []streams.InternalTopic) error {
	const clusterDefault = -1
	cmd := &clusterv1.CreateTopics{}
	for _, t := range topics {
		if err := c.session.authorizeCreation(t.Name); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
		cmd.Topics = append(cmd.Topics, &clusterv1.CreateTopics_Topic{
			Name: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(int32(t.ReplicationFactor), clusterDefault),
			Configs: convert(t.Configs, func(e streams.KeyValue) *clusterv1.ConfigEntry {
				return &clusterv1.ConfigEntry{Name: text(e.Key), Value: text(e.Value)}
			}),
		})
	}
	c.repeats = true
	response, err := c.submit(ctx, &clusterv1.Command{StrictQuota: true, Kind: &clusterv1.Command_CreateTopics{CreateTopics: cmd}})
	for _, t := range response.GetCreateTopics().GetTopics() {
		if code := int16(t.GetCode()); code != codeNone && code != codeTopicAlreadyExists {
			return fmt.Errorf("%s: %s", t.GetName(), metadata.Clip(t.GetMessage()))
		}
	}
	return err
}
