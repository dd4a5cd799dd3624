package command

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
)

// FindTopics returns the topics of the given names, or which of them is not there.
func (c *Client) FindTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	topics, err := c.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !topics.Has(name) {
			return nil, c.NoTopic(ctx, name, topics)
		}
	}
	return topics, nil
}

// WithoutAddingReplicas prepares topics for the display of their replication factors.
func (c *Client) WithoutAddingReplicas(ctx context.Context, topics kadm.TopicDetails) kadm.TopicDetails {
	return c.ReassignmentsOf(ctx, topics).WithoutAdding(topics)
}

// ReassignmentsOf is client.ReassignmentsOf, but prints its error as a note.
func (c *Client) ReassignmentsOf(ctx context.Context, topics kadm.TopicDetails) client.Reassignments {
	moves, err := client.ReassignmentsOf(ctx, c.Kafka, topics)
	if err != nil && !client.Unserved(err) {
		c.Notef("cannot list the reassignments, so replication factors may include replicas that are being added: %s", c.KafkaErrorText(err, ""))
	}
	return moves
}

// WarnOfHiddenTopics keeps an action on all topics from skipping some silently.
func (c *Client) WarnOfHiddenTopics(ctx context.Context, action string) {
	ctx, cancel := context.WithTimeout(ctx, min(2*time.Second, c.Timeout/2))
	defer cancel()
	switch n, err := client.HiddenTopics(ctx, c.Kafka); {
	case err != nil:
		c.Warn(fmt.Sprintf("cannot check whether %s skips topics on which you lack DESCRIBE permission: %s", action, OneLine(err)))
	case n > 0:
		c.Warn(fmt.Sprintf("%s skips %s on which you lack DESCRIBE permission; get that permission, and repeat the command",
			action, client.Plural(n, "topic")))
	}
}

// NoTopic returns the error for a topic that is not among those of the cluster. Lists leave out what the user may not see.
func (c *Client) NoTopic(ctx context.Context, name string, topics kadm.TopicDetails) error {
	if err := c.CheckVisible(ctx, name); err != nil {
		return err
	}
	return NotFoundf("topic %q does not exist%s", name, Suggest(name, topics.Names()))
}

// CheckVisible returns an error if the user may not describe a topic, which explains its absence from a listing.
func (c *Client) CheckVisible(ctx context.Context, topic string) error {
	if _, err := c.Admin.ListTopics(ctx, topic); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("cannot describe topic %s: %s", topic, c.KafkaErrorText(err, ""))
	}
	return nil
}

// CheckPartitions refuses partitions that a topic does not have.
func CheckPartitions(topics kadm.TopicDetails, names []string, partitions []int32) error {
	for _, name := range names {
		for _, p := range partitions {
			if _, ok := topics[name].Partitions[p]; !ok {
				return NotFoundf("topic %s has no partition %d; it has %s", name, p, client.Plural(len(topics[name].Partitions), "partition"))
			}
		}
	}
	return nil
}
