package records

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

const (
	batchBytes    = 1_000_012 // the client library's limit of a batch, which every topic takes that has Kafka's defaults
	minBatchBytes = 512       // the least limit that the library accepts
	requestBytes  = 100 << 20 // the greatest request, by the default of socket.request.max.bytes
	requestRest   = 1 << 10   // more than the bytes of a request beside its only record
)

// BatchLimit returns up to which size records are gathered in a batch for a topic. The client library does not split a batch that a broker
// refuses, so the topic's max.message.bytes has to be known before. Where it cannot be learned the library's own limit stands, and
// whatever is wrong shows when records are written.
func BatchLimit(ctx context.Context, c *command.Client, topic string) int {
	return min(topicLimit(ctx, c, topic), batchBytes)
}

// topicLimit returns the largest batch that a topic accepts, or batchBytes if that is unknown.
func topicLimit(ctx context.Context, c *command.Client, topic string) int {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	// Asking without the right would be a refused request in the broker's audit log.
	topics, err := c.Admin.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil || !slices.Contains(topics[topic].AuthorizedOperations, kmsg.ACLOperationDescribeConfigs) {
		return batchBytes
	}
	described, err := c.Admin.DescribeTopicConfigs(ctx, topic)
	if err != nil || len(described) == 0 {
		return batchBytes
	}
	for _, config := range described[0].Configs {
		if limit, err := strconv.Atoi(config.MaybeValue()); err == nil && config.Key == "max.message.bytes" {
			return min(max(limit, minBatchBytes), requestBytes-requestRest)
		}
	}
	return batchBytes
}

// FitBatch raises the limit of a batch, if need be, so that one record of the given size fits.
func FitBatch(limit, size int) int32 {
	const framing = 128 // more than the headers of a batch and of a record
	return int32(min(max(limit, size+framing), requestBytes))
}
