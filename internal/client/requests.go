package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// MillisLeft returns a request timeout that expires shortly before ctx, so that the broker's reason arrives in time.
func MillisLeft(ctx context.Context) int32 {
	deadline, _ := ctx.Deadline()
	return int32(min(max(time.Until(deadline).Milliseconds()*9/10, 1), math.MaxInt32))
}

// Partial decides whether an operation continues when a request to several brokers has failed. It returns nil to
// continue. what completes the sentence "node 1 did not ...".
type Partial func(err error, what string) error

// AllowPartial is the Partial that continues if any broker has responded.
func AllowPartial(err error, _ string) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && !shards.AllFailed {
		return nil
	}
	return err
}

// IgnoreFailures is the Partial that always continues.
func IgnoreFailures(error, string) error { return nil }

// DescribeTopic returns the metadata of one topic, or kerr.UnknownTopicOrPartition.
func DescribeTopic(ctx context.Context, cl *kgo.Client, name string) (kadm.TopicDetail, error) {
	topics, err := kadm.NewClient(cl).ListTopicsWithInternal(ctx, name)
	topic, ok := topics[name]
	if err == nil && (!ok || errors.Is(topic.Err, kerr.UnknownTopicOrPartition)) {
		err = WithMessage(kerr.UnknownTopicOrPartition, fmt.Sprintf("topic %q does not exist", name))
	}
	return topic, cmp.Or(err, topic.Err)
}
