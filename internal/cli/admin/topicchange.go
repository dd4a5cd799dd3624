package admin

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

func (c *connection) topicAlter() *cobra.Command {
	var set, remove []string
	var factor int
	var all bool
	var f consent
	cmd := &cobra.Command{
		Use:   "alter NAME...",
		Short: "Change the configuration or replication factor of topics",
		Long: "Changes the configuration or the replication factor of topics. Topics stay available while replicas are added;\n" +
			"'chronik-server partition list' shows the progress.\n\n" +
			"If the change lowers the replication factor, retention or durability, the command asks on a terminal and warns\n" +
			"without one.",
		Example: "  chronik-server topic alter orders -c retention.ms=3600000 -c cleanup.policy=compact\n" +
			"  chronik-server topic alter orders --delete-config retention.ms\n" +
			"  chronik-server topic alter --all --replication-factor 3 --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().StringArrayVarP(&set, "topic-config", "c", nil, "set a configuration, as `key=value`; repeatable")
	cmd.Flags().StringSliceVar(&remove, "delete-config", nil, "unset these `keys`, so that the cluster's defaults apply")
	cmd.Flags().IntVarP(&factor, "replication-factor", "r", 0, "new `number` of replicas per partition")
	cmd.Flags().BoolVar(&all, "all", false, "apply --replication-factor to all topics, including internal topics")
	f.add(cmd, "validate the values, or show the new replicas, without applying the change")
	_ = cmd.RegisterFlagCompletionFunc("delete-config", completeConfigNames)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		replicas := cmd.Flags().Changed("replication-factor")
		switch {
		case len(set)+len(remove) == 0 && !replicas:
			return command.Usagef("topic alter needs -c key=value, --delete-config key or --replication-factor")
		case replicas && (len(set)+len(remove) > 0 || factor < 1):
			return command.Usagef("--replication-factor %d: must be 1 or more, and cannot be combined with configuration changes", factor)
		case replicas:
			return c.setReplicationFactor(cmd, names, all, factor, f)
		case all || len(names) == 0:
			return command.Usagef("topic alter needs a topic name: %s", cmd.UseLine())
		}
		changes, err := parseSets(set)
		if err != nil {
			return err
		}
		changes = append(changes, unsets(remove)...)
		var topics []entity
		for _, name := range names {
			topics = append(topics, entity{kmsg.ConfigResourceTypeTopic, name})
		}
		return c.runAlterConfigs(cmd, f, topics, changes)
	}
	return cmd
}

func (c *connection) topicAddPartitions() *cobra.Command {
	var to, add int
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "add-partitions NAME...",
		Short: "Add partitions to topics",
		Long: "Adds partitions to topics. Existing records stay in their partitions, so a key may map to a different partition\n" +
			"afterward. Partitions cannot be removed.",
		Example:           "  chronik-server topic add-partitions orders --to 12",
		Args:              command.RangeArgs(1, 0, "a topic name"),
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().IntVar(&to, "to", 0, "new total `number` of partitions")
	cmd.Flags().IntVar(&add, "add", 0, "`number` of partitions to add")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change without applying it")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if (to > 0) == (add > 0) || to < 0 || add < 0 {
			return command.Usagef("topic add-partitions needs either --to or --add, with a value of 1 or more")
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			topics, err := c.FindTopics(ctx, names)
			if err != nil {
				return err
			}
			return c.addPartitions(ctx, topics, names, to, add, dryRun)
		})
	}
	return cmd
}

func (c *connection) addPartitions(ctx context.Context, topics kadm.TopicDetails, names []string, to, add int, dryRun bool) error {
	request := map[bool]func(context.Context, int, ...string) (kadm.CreatePartitionsResponses, error){
		false: c.Admin.UpdatePartitions, true: c.Admin.ValidateUpdatePartitions,
	}[dryRun]
	var rows []topicRow
	var failed error
	t := &command.Table{}
	for _, name := range names {
		had := len(topics[name].Partitions)
		want := to
		if add > 0 {
			want = had + add
		}
		answers, err := request(ctx, want, name)
		if err != nil && len(rows) > 0 { // what is done cannot be taken back
			c.Notef("chronik-server: stopped at %s, which may have %s or %d", name, client.Plural(want, "partition"), had)
			failed = err
			break
		}
		if err != nil {
			return err
		}
		a, err := answers.On(name, nil)
		if err == nil {
			err = a.Err
		}
		if err != nil {
			failed = c.Failf("cannot expand %s to %s from %d: %s", name, client.Plural(want, "partition"), had, c.KafkaErrorText(err, a.ErrMessage))
			continue
		}
		row := describeRow(topics[name])
		row.Partitions = want
		rows = append(rows, row)
		if dryRun {
			t.Line("dry run: %s would have %s instead of %d", name, client.Plural(want, "partition"), had)
		} else {
			t.Line("%s now has %s (previously %d)", name, client.Plural(want, "partition"), had)
		}
	}
	r := command.Result{Value: client.NonNil(rows), Table: func(out *command.Table) { *out = *t }}
	for _, row := range rows {
		r.Names = append(r.Names, row.Name)
	}
	return errors.Join(c.Print(r), failed)
}
