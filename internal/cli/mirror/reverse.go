package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const reversalHelp = "--save writes the lost records to DIR/TOPIC/lost-PARTITION.jsonl, and those that the other cluster has deleted or lost to\n" +
	"deleted-PARTITION.jsonl and removed-PARTITION.jsonl. With it, --accept discards nothing if a topic receives records meanwhile.\n\n" +
	"--timeout applies to each request. The request that starts the truncation gets it once more for every 100 partitions."

func (c *connection) reverse() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reverse NAME [TOPIC...]",
		Short: "Make the former source a copy of the cluster that took over",
		Long: "Starts a failback between two Chronik clusters. Run it against the former source, whose nodes need the properties\n" +
			"file NAME for the other cluster. It makes the topics read-only, discards their records after the other cluster's\n" +
			"cutover point, and mirrors from there. Without topics, it reverses the selected ones that were cut over.\n\n" +
			"Without --accept, it only shows the records that would be lost or revived, also those of topics that it skips.\n" +
			"With it, the command waits until every replica has truncated its log. It can be repeated after an interruption.\n\n" +
			reversalHelp + "\n\n" +
			"A new mirror selects the same topics and groups as the other cluster's, unless flags select others. An existing\n" +
			"mirror keeps its settings. The exit code is 3 if a topic cannot be reversed.",
		Example: "  chronik-server mirror reverse standby\n  chronik-server mirror reverse standby --save lost --accept",
		Args:    nameTopicsArgs,
	}
	settings := addSettingsFlags(cmd)
	r := &reverser{connection: c}
	r.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		m := &clusterv1.Mirror{Name: args[0]}
		if err := settings.apply(m); err != nil {
			return err
		}
		planned := false // the first plan has the settings of an existing mirror
		r.send = func(ctx context.Context, to kmsg.Requestor, topics []string, accept bool) (*adminv1.ReverseMirrorResponse, error) {
			plan, err := mirrors.Reverse(ctx, to, &adminv1.ReverseMirrorRequest{Mirror: m, Topics: topics, Accept: accept, Saved: r.saved})
			if ignored := settings.ignored(mirrors.SettingsOf(plan.GetMirror()), m); plan.GetMirror() != nil && !planned && len(ignored) > 0 {
				c.Warn(fmt.Sprintf("mirror %s already exists, and keeps its settings; apply %s with 'chronik-server mirror alter'",
					args[0], strings.Join(ignored, " and ")))
			}
			planned = true
			return plan, err
		}
		return r.execute(cmd, args[0], args[1:])
	}
	return cmd
}

func (c *connection) resync() *cobra.Command {
	var accept bool
	cmd := &cobra.Command{
		Use:   "resync NAME TOPIC...",
		Short: "Delete stopped topics and copy them again",
		Long: "Replaces stopped topics with new copies of the source's. Records that the source no longer has are lost, and\n" +
			"consumers see a recreated topic. To keep the records instead, use 'mirror failover'. The command also copies a topic\n" +
			"that you have deleted after its cutover, or that a closed mirror lacks. That reopens the mirror.\n\n" +
			"Without --accept, the command only checks that the source has the topics, and shows why they have stopped\n" +
			"and which schemas change.",
		Example: "  chronik-server mirror resync legacy orders --accept",
		Args:    command.RangeArgs(2, 0, "the name of a mirror and its stopped topics"),
	}
	cmd.Flags().BoolVar(&accept, "accept", false, "delete the copies")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c.Alters = true
		return c.run(cmd, true, func(ctx context.Context) error { return c.resyncTopics(ctx, args[0], args[1:], accept) })
	}
	return cmd
}

func (c *connection) resyncTopics(ctx context.Context, name string, topics []string, accept bool) error {
	m, err := c.state(ctx, name, nil)
	if err != nil {
		return err
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t mirrors.Topic) bool { return !slices.Contains(topics, t.Name) })
	existing := topicNames(m.Topics)
	resync := func(topic string, accept bool) error {
		return c.request(ctx, func(ctx context.Context) error { return mirrors.Resync(ctx, c.Kafka, name, topic, accept) })
	}
	names := slices.Compact(slices.Sorted(slices.Values(topics)))
	for _, topic := range names {
		if err := resync(topic, false); err != nil {
			return err
		}
	}
	if err := c.checkReopening(ctx, name, names, accept); err != nil {
		return err
	}
	var schemaChanges []string
	err = c.request(ctx, func(ctx context.Context) (err error) {
		schemaChanges, err = mirrors.PreviewResync(ctx, c.Kafka, name, names)
		return err
	})
	if err != nil {
		return err
	}
	if m.State == mirrors.Paused {
		c.warnOfPause(name)
	}
	reopened := false
	for i := 0; accept && i < len(names); i++ {
		absent := !slices.Contains(existing, names[i])
		err := resync(names[i], true)
		// The first topic reopens a closed mirror, which then copies the others that it has left out.
		if err != nil && reopened && absent && (errors.Is(err, kerr.ResourceNotFound) || c.hasCopy(ctx, name, names[i])) {
			continue
		}
		reopened = reopened || absent
		if err != nil {
			if i > 0 {
				c.Notef("chronik-server: already replaced: %s", client.Some(names[:i]))
			}
			return err
		}
	}
	result := map[string]any{"name": name, "accepted": accept, "topics": m.Topics, "schemaChanges": schemaChanges}
	return c.Print(command.Result{Value: result, Names: names, Table: func(t *command.Table) {
		for _, topic := range m.Topics {
			if accept {
				t.Line("deleted topic %s; it is being copied again", topic.Name)
			} else {
				t.Line("topic %s has stopped: %s", topic.Name, topic.Reason)
			}
		}
		for _, topic := range names {
			switch {
			case slices.Contains(existing, topic):
			case accept:
				t.Line("topic %s is being copied again", topic)
			case m.Deleted(topic):
				t.Line("topic %s was deleted after its cutover; --accept copies the source's topic again", topic)
			default:
				t.Line("topic %s has no copy; --accept reopens the mirror, and copies the source's topic", topic)
			}
		}
		for _, line := range schemaChanges {
			t.Line("schemas: %s", line)
		}
		if !accept && len(m.Topics) > 0 {
			t.Line("Nothing was changed. With --accept, this deletes %s, including records that the source no longer has.", client.Plural(len(m.Topics), "topic"))
		}
	}})
}

func (c *connection) hasCopy(ctx context.Context, mirror, topic string) bool {
	m, err := c.state(ctx, mirror, nil)
	return err == nil && slices.Contains(copies(m), topic)
}

func (c *connection) warnOfPause(name string) {
	c.Warn(fmt.Sprintf("mirror %s is paused, and copies nothing until 'chronik-server mirror resume'", name))
}
