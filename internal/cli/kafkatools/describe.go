package kafkatools

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func (t *topics) describeTopics(ctx context.Context, names []string) error {
	described, err := t.partitionsOf(ctx, names)
	if err != nil {
		return err
	}
	configs, err := t.Admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}
	moves := t.ReassignmentsOf(ctx, replicasOf(described))
	for _, name := range names {
		topic := described[name]
		config, err := configs.On(name, func(c *kadm.ResourceConfig) error { return c.Err })
		if err != nil {
			return fmt.Errorf("cannot describe topic %s: %w", name, err)
		}
		if len(topic.Partitions) == 0 {
			continue // deleted meanwhile
		}
		factor := len(client.Without(topic.Partitions[0].Replicas, moves[name][0].AddingReplicas))
		fmt.Fprintf(t.Out, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
			name, metadata.FormatID(topic.TopicID), len(topic.Partitions), factor, overrides(config))
		for _, p := range topic.Partitions {
			fmt.Fprintln(t.Out, partitionLine(name, p, moves))
		}
	}
	return nil
}

func partitionLine(topic string, p kmsg.DescribeTopicPartitionsResponseTopicPartition, moves client.Reassignments) string {
	leader := "none"
	if p.LeaderID >= 0 {
		leader = strconv.Itoa(int(p.LeaderID))
	}
	line := fmt.Sprintf("\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s", topic, p.Partition, leader, ids(p.Replicas), ids(p.ISR))
	if move, found := moves[topic][p.Partition]; found {
		line += fmt.Sprintf("\tAdding Replicas: %s\tRemoving Replicas: %s", ids(move.AddingReplicas), ids(move.RemovingReplicas))
	}
	return line + fmt.Sprintf("\tElr: %s\tLastKnownElr: %s", ids(p.EligibleLeaderReplicas), ids(p.LastKnownELR))
}

func replicasOf(described map[string]kmsg.DescribeTopicPartitionsResponseTopic) kadm.TopicDetails {
	details := kadm.TopicDetails{}
	for name, topic := range described {
		partitions := kadm.PartitionDetails{}
		for _, p := range topic.Partitions {
			partitions[p.Partition] = kadm.PartitionDetail{Replicas: p.Replicas, ISR: p.ISR}
		}
		details[name] = kadm.TopicDetail{Partitions: partitions}
	}
	return details
}

// partitionsOf returns the topics by name, each with the partitions of all pages of the response.
func (t *topics) partitionsOf(ctx context.Context, names []string) (map[string]kmsg.DescribeTopicPartitionsResponseTopic, error) {
	described := map[string]kmsg.DescribeTopicPartitionsResponseTopic{}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	for {
		resp, err := req.RequestWith(ctx, t.Kafka)
		if err != nil {
			return nil, err
		}
		for _, topic := range resp.Topics {
			if err := client.KafkaError(topic.ErrorCode, nil); err != nil {
				return nil, err
			}
			if topic.Topic != nil {
				topic.Partitions = append(described[*topic.Topic].Partitions, topic.Partitions...)
				described[*topic.Topic] = topic
			}
		}
		if resp.NextCursor == nil {
			return described, nil
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
	}
}

// overrides lists the configurations that do not have their built-in default.
func overrides(config kadm.ResourceConfig) string {
	var pairs []string
	for _, c := range config.Configs {
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			pairs = append(pairs, c.Key+"="+c.MaybeValue())
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

func ids(nodes []int32) string {
	texts := make([]string, len(nodes))
	for i, id := range nodes {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, ",")
}
