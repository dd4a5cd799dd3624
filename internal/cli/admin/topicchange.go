package admin

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

func (c *client) topicAlter() *cobra.Command {
	var set, remove []string
	var factor int
	var all bool
	var f consent
	cmd := &cobra.Command{
		Use:   "alter NAME...",
		Short: "Change the configurations of topics, or their replication factor",
		Long: "Changes the configurations of topics, or their replication factor. Topics are written to and read while replicas are added;\n" +
			"'chronik-server partition list' shows how far these are.",
		Example: "  chronik-server topic alter orders -c retention.ms=3600000 -c cleanup.policy=compact\n" +
			"  chronik-server topic alter orders --delete-config retention.ms\n" +
			"  chronik-server topic alter --all --replication-factor 3 --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().StringArrayVarP(&set, "topic-config", "c", nil, "set a configuration, as `key=value`; may be given again")
	cmd.Flags().StringSliceVar(&remove, "delete-config", nil, "take what was set for these `keys` away, so that the cluster's default is in force again")
	cmd.Flags().IntVarP(&factor, "replication-factor", "r", 0, "`number` of replicas that each partition is to have")
	cmd.Flags().BoolVar(&all, "all", false, "with --replication-factor: all topics, internal ones too")
	f.add(cmd, "validate the values, or show the new replicas, without applying the change")
	_ = cmd.RegisterFlagCompletionFunc("delete-config", completeConfigNames)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		replicas := cmd.Flags().Changed("replication-factor")
		switch {
		case len(set)+len(remove) == 0 && !replicas:
			return command.Usagef("topic alter needs what to change: give -c key=value or --delete-config key, or --replication-factor")
		case replicas && (len(set)+len(remove) > 0 || factor < 1):
			return command.Usagef("--replication-factor %d: must be 1 or more, and changes nothing else at the same time", factor)
		case replicas:
			return c.setReplicationFactor(cmd, names, all, factor, f)
		case all || len(names) == 0:
			return command.Usagef("topic alter needs the name of a topic: %s", cmd.UseLine())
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

func (c *client) topicAddPartitions() *cobra.Command {
	var to, add int
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "add-partitions NAME...",
		Short: "Give topics more partitions",
		Long: "Gives topics more partitions. Records stay where they are, so from then on a key may go to another partition than before;\n" +
			"partitions cannot be taken away again.",
		Example:           "  chronik-server topic add-partitions orders --to 12",
		Args:              command.RangeArgs(1, 0, "the name of a topic"),
		ValidArgsFunction: c.CompleteArgs(command.TopicNames),
	}
	cmd.Flags().IntVar(&to, "to", 0, "`number` of partitions each topic is to have in the end")
	cmd.Flags().IntVar(&add, "add", 0, "`number` of partitions each topic is to get in addition")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "let the cluster check it, and change nothing")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if (to > 0) == (add > 0) || to < 0 || add < 0 {
			return command.Usagef("topic add-partitions needs either --to or --add, with 1 or more")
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

func (c *client) addPartitions(ctx context.Context, topics kadm.TopicDetails, names []string, to, add int, dryRun bool) error {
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
			c.Notef("chronik-server: stopped at %s, which may have %s or %d", name, command.Plural(want, "partition"), had)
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
			failed = c.Failf("cannot give %s %s, it has %d: %s", name, command.Plural(want, "partition"), had, c.KafkaErrorText(err, a.ErrMessage))
			continue
		}
		row := describeRow(topics[name])
		row.Partitions = want
		rows = append(rows, row)
		if dryRun {
			t.Line("%s could have %s instead of %d; nothing was changed, because of --dry-run", name, command.Plural(want, "partition"), had)
		} else {
			t.Line("%s has %s now, it had %d", name, command.Plural(want, "partition"), had)
		}
	}
	r := command.Result{Value: command.NonNil(rows), Table: func(out *command.Table) { *out = *t }}
	for _, row := range rows {
		r.Names = append(r.Names, row.Name)
	}
	return errors.Join(c.Print(r), failed)
}
