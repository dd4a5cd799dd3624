package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// reversal is the result of mirror reverse.
type reversal struct {
	Name            string            `json:"name"`
	SourceClusterID string            `json:"sourceClusterId"`
	Settings        mirrors.Settings  `json:"settings"`
	Accepted        bool              `json:"accepted"`
	Topics          []string          `json:"topics"`
	Partitions      []mirrors.Discard `json:"partitions"`
	AlreadyReversed []string          `json:"alreadyReversed"`
	Skipped         map[string]string `json:"skipped"` // the reason, by topic
}

func (c *connection) reverse() *cobra.Command {
	var accept bool
	cmd := &cobra.Command{
		Use:   "reverse NAME [TOPIC...]",
		Short: "Make the former source a copy of the cluster that took over",
		Long: "Starts a failback between two Chronik clusters. Run it against the former source, whose nodes need the properties\n" +
			"file NAME for the other cluster. It makes the topics read-only, discards their records after the other cluster's\n" +
			"cutover point, and mirrors from there. Without topics, it reverses all that were cut over.\n\n" +
			"Without --accept, it only shows what would be discarded. With it, the command waits until every replica has\n" +
			"truncated its log. It can be repeated after an interruption.\n\n" +
			"A new mirror selects the same topics and groups as the other cluster's, unless flags select others. An existing\n" +
			"mirror keeps its settings. The exit code is 3 if a topic cannot be reversed.",
		Example: "  chronik-server mirror reverse standby\n  chronik-server mirror reverse standby --accept",
		Args:    nameTopicsArgs,
	}
	settings := addSettingsFlags(cmd)
	cmd.Flags().BoolVar(&accept, "accept", false, "discard the records and start to mirror")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: args[0]}, Topics: args[1:]}
		if err := settings.apply(req.Mirror); err != nil {
			return err
		}
		c.Alters = true
		return c.run(cmd, true, func(ctx context.Context) error {
			r, err := c.previewReversal(ctx, req)
			if err != nil {
				return err
			}
			if accept && len(r.Topics) > 0 {
				req.Topics, req.Accept = r.Topics, true // no topic that the preview lacks
				err = c.request(ctx, func(ctx context.Context) error {
					_, err := mirrors.Reverse(ctx, c.Kafka, req)
					return err
				})
				if err != nil {
					c.Notef("chronik-server: some topics may already be reversed; repeat the command to continue")
					return err
				}
				r.Accepted = true
			}
			if err := c.Print(command.Result{Value: r, Names: r.Topics, Table: r.table}); err != nil {
				return err
			}
			if reversed := slices.Concat(r.Topics, r.AlreadyReversed); accept && len(reversed) > 0 {
				ctx, cancel := c.Limit(ctx, cmd)
				defer cancel()
				if _, err := c.await(ctx, r.Name, reversed, func(mirrors.Mirror) {}, mirrors.Truncating); err != nil {
					return err
				}
			}
			if len(r.Skipped) > 0 {
				return command.Exit(command.ExitUnhealthy)
			}
			return nil
		})
	}
	return cmd
}

func (c *connection) previewReversal(ctx context.Context, req *adminv1.ReverseMirrorRequest) (*reversal, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	plan, err := mirrors.Reverse(ctx, c.Kafka, req)
	if err != nil {
		return nil, err
	}
	r := &reversal{
		Name: req.GetMirror().GetName(), SourceClusterID: plan.GetMirror().GetSourceClusterId(), Settings: mirrors.SettingsOf(plan.GetMirror()),
		Topics: []string{}, AlreadyReversed: client.NonNil(plan.GetReversed()), Skipped: map[string]string{},
	}
	if plan.GetMirror().GetPaused() {
		c.Warn(fmt.Sprintf("mirror %s is paused, and copies nothing until 'chronik-server mirror resume'", r.Name))
	}
	maps.Copy(r.Skipped, plan.GetSkipped())
	for _, t := range plan.GetTopics() {
		r.Topics = append(r.Topics, t.GetName())
	}
	r.Partitions, err = mirrors.Discards(ctx, c.Admin, plan.GetTopics())
	return r, err
}

func (r *reversal) table(t *command.Table) {
	var total int64
	if len(r.Topics) > 0 {
		t.Line("mirror %s of cluster %s", r.Name, r.SourceClusterID)
		settingsLines(t, r.Settings)
		t.Head("PARTITION", "CUT AT", "END", "DISCARDED", "NOTE")
	}
	for _, d := range r.Partitions {
		note := "-"
		if d.Recopied {
			note = "compacted, so it is copied from the start"
		} else if d.Expired {
			note = "the other cluster has deleted the next records, so the topic will need 'mirror resync'"
		}
		t.Row(fmt.Sprintf("%s-%d", d.Topic, d.Partition), d.Cut, d.End, d.Offsets, note)
		total += d.Offsets
	}
	if len(r.AlreadyReversed) > 0 {
		t.Line("already reversed: %s", client.Some(r.AlreadyReversed))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Skipped)) {
		t.Line("topic %s is not reversed: %s", name, r.Skipped[name])
	}
	switch topics, offsets := client.Plural(len(r.Topics), "topic"), client.Plural(total, "offset"); {
	case r.Accepted:
		t.Line("reversed %s, discarding %s", topics, offsets)
	case len(r.Topics) > 0:
		t.Line("Nothing was changed. With --accept, this reverses %s and discards %s for good.", topics, offsets)
	}
}

func (c *connection) resync() *cobra.Command {
	var accept bool
	cmd := &cobra.Command{
		Use:   "resync NAME TOPIC...",
		Short: "Delete stopped topics and copy them again",
		Long: "Replaces stopped topics with new copies of the source's. Records that the source no longer has are lost, and\n" +
			"consumers see a recreated topic. To keep the records instead, use 'mirror failover'.\n\n" +
			"Without --accept, the command only checks that the source has the topics, and shows why they have stopped.",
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
	m, err := c.state(ctx, name, topics)
	if err != nil {
		return err
	}
	resync := func(topic string, accept bool) error {
		return c.request(ctx, func(ctx context.Context) error { return mirrors.Resync(ctx, c.Kafka, name, topic, accept) })
	}
	names := topicNames(m.Topics)
	for _, topic := range names {
		if err := resync(topic, false); err != nil {
			return err
		}
	}
	for i := 0; accept && i < len(names); i++ {
		if err := resync(names[i], true); err != nil {
			if i > 0 {
				c.Notef("chronik-server: already replaced: %s", client.Some(names[:i]))
			}
			return err
		}
	}
	result := map[string]any{"name": name, "accepted": accept, "topics": m.Topics}
	return c.Print(command.Result{Value: result, Names: names, Table: func(t *command.Table) {
		for _, topic := range m.Topics {
			if accept {
				t.Line("deleted topic %s; it is being copied again", topic.Name)
			} else {
				t.Line("topic %s has stopped: %s", topic.Name, topic.Reason)
			}
		}
		if !accept {
			t.Line("Nothing was changed. With --accept, this deletes %s, including records that the source no longer has.", client.Plural(len(names), "topic"))
		}
	}})
}
