package admin

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// resetting has the flags of group reset. The first eight exclude each other.
type resetting struct {
	toEarliest, toLatest, toCurrent bool
	toDatetime, fromFile            string
	byDuration                      time.Duration
	shiftBy, toOffset               int64

	topics          []string
	execute, dryRun bool
	export, share   bool

	way    string // the name of the flag that is given
	scopes []scope
	reset  groups.Reset
}

func (c *connection) groupReset() *cobra.Command {
	var r resetting
	cmd := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Set the committed offsets of a consumer group",
		Long: "Sets the offsets at which a consumer group resumes. Without --execute it only shows the new offsets. The group\n" +
			"must be empty, so stop its consumers first. Without --topic it resets every partition that has a committed\n" +
			"offset. In a share group it sets the start offsets, and discards all acknowledgements and delivery counts.",
		Example: "  chronik-server group reset billing --to-earliest\n" +
			"  chronik-server group reset billing --to-datetime 2026-01-02T15:04:05Z --topic orders --execute\n" +
			"  chronik-server group reset billing --shift-by -10 --topic orders:0,2 --execute\n" +
			"  chronik-server group reset billing --to-current --export > offsets.csv\n" +
			"  chronik-server group reset billing --from-file offsets.csv --execute",
		Args:              command.RangeArgs(1, 1, "a group name"),
		ValidArgsFunction: c.CompleteArgs(command.GroupNames),
	}
	flags := cmd.Flags()
	flags.BoolVar(&r.toEarliest, "to-earliest", false, "reset to the log start offset")
	flags.BoolVar(&r.toLatest, "to-latest", false, "reset to the end offset")
	flags.BoolVar(&r.toCurrent, "to-current", false, "keep the committed offsets; use with --export to save them")
	command.TextVar(flags, &r.toDatetime, "to-datetime", "", "time", "reset to the first record at or after this time: 2026-01-02T15:04:05Z, or milliseconds")
	command.SpanVar(flags, &r.byDuration, "by-duration", "reset to the first record that is not older than this `duration`, such as 1h30m or 7d")
	flags.Int64Var(&r.shiftBy, "shift-by", 0, "move the committed offsets forward by `n`, or back if n is negative")
	flags.Int64Var(&r.toOffset, "to-offset", 0, "reset to this `offset`")
	command.TextVar(flags, &r.fromFile, "from-file", "", "file", "read topic,partition,offset lines from this file; - is standard input")
	topicScopeVar(flags, &r.topics, "reset only this `topic` or topic:partition,...; repeatable")
	flags.BoolVar(&r.share, "share", false, "if the group does not exist, create it as a share group")
	flags.BoolVar(&r.execute, "execute", false, "commit the new offsets")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only show the new offsets (the default)")
	flags.BoolVar(&r.export, "export", false, "print the new offsets as CSV for --from-file")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := r.check(cmd, time.Now())
		if err == nil && r.way == "from-file" { // before the time for answers begins: it may come from a person or another command
			r.reset.Offsets, err = c.readOffsets(r.fromFile)
		}
		if err != nil {
			return err
		}
		return c.Run(cmd, false, func(ctx context.Context) error { return c.resetGroup(ctx, args[0], &r) })
	}
	return cmd
}

var resetWays = []string{"to-earliest", "to-latest", "to-current", "to-datetime", "by-duration", "shift-by", "to-offset", "from-file"}

// check checks the flags, and finds which of the first eight is given.
func (r *resetting) check(cmd *cobra.Command, now time.Time) error {
	for _, way := range resetWays {
		if !cmd.Flags().Changed(way) {
			continue
		}
		if r.way != "" {
			return command.Usagef("--%s and --%s are mutually exclusive", r.way, way)
		}
		r.way = way
	}
	if r.way == "" {
		return command.Usagef("group reset needs one of --to-earliest, --to-latest, --to-datetime, --by-duration, --shift-by, --to-offset, --from-file, --to-current")
	}
	if r.execute && (r.dryRun || r.export) {
		return command.Usagef("--execute cannot be combined with --dry-run or --export")
	}
	var err error
	switch r.way {
	case "to-earliest":
		r.reset.Mode = groups.ToEarliest
	case "to-latest":
		r.reset.Mode = groups.ToLatest
	case "to-current", "shift-by":
		r.reset = groups.Reset{Mode: groups.ShiftBy, N: r.shiftBy}
	case "to-datetime":
		r.reset.Mode = groups.ToTime
		if r.reset.N, err = client.ParseTime("--to-datetime", r.toDatetime, now); err != nil {
			return err
		}
	case "by-duration":
		if r.byDuration < 0 {
			return command.Usagef("--by-duration %v: must not be negative; it already counts back from now", r.byDuration)
		}
		r.reset = groups.Reset{Mode: groups.ToTime, N: now.Add(-r.byDuration).UnixMilli()}
	case "to-offset":
		if r.toOffset < 0 {
			return command.Usagef("--to-offset %d: must be 0 or more; use --shift-by for a relative offset", r.toOffset)
		}
		r.reset = groups.Reset{Mode: groups.ToOffset, N: r.toOffset}
	case "from-file":
		r.reset.Mode = groups.ToOffsets
		if len(r.topics) > 0 {
			return command.Usagef("--from-file and --topic are mutually exclusive: the file lists the partitions")
		}
	}
	r.reset.Share = r.share
	r.scopes, err = parseScopes("--topic ", r.topics)
	return err
}

func (c *connection) resetGroup(ctx context.Context, group string, r *resetting) error {
	if len(r.scopes) > 0 {
		var err error
		if r.reset.Partitions, err = c.expand(ctx, r.scopes); err != nil {
			return err
		}
	}
	plan, err := c.groupOps().PlanReset(ctx, group, r.reset)
	if err != nil {
		return c.resetError(ctx, group, err)
	}
	for _, note := range plan.Notes {
		c.Notef("chronik-server: %s", note)
	}
	if r.export {
		w := csv.NewWriter(c.Out)
		for _, p := range plan.Changes {
			_ = w.Write([]string{p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)})
		}
		w.Flush()
		return w.Error()
	}
	if !r.execute {
		if err := c.Print(resetResult(group, plan.Changes)); err != nil {
			return err
		}
		c.Notef("chronik-server: nothing was changed; add --execute to commit these offsets")
		return nil
	}
	if err := c.groupOps().ApplyReset(ctx, group, plan); err != nil {
		return c.groupChangeError("set the offsets of", group, err)
	}
	var failed error
	applied := slices.DeleteFunc(plan.Changes, func(p groups.Change) bool {
		if p.Err != nil {
			failed = c.Failf("%v for %s-%d", c.groupChangeError("set the offset of", group, p.Err), p.Topic, p.Partition)
		}
		return p.Err != nil
	})
	return errors.Join(c.Print(resetResult(group, applied)), failed)
}

// resetError adds the remedy and the exit code to an error of PlanReset.
func (c *connection) resetError(ctx context.Context, group string, err error) error {
	var missing *groups.MissingError
	switch {
	case errors.Is(err, groups.ErrNoOffsets):
		return command.NotFoundf("group %s has no committed offsets; specify the topics with --topic", group)
	case errors.As(err, new(*groups.ActiveError)):
		return fmt.Errorf("%w; 'chronik-server group describe %s --members' lists them", err, text.ShellWord(group))
	case errors.As(err, &missing):
		if _, err := c.FindTopics(ctx, []string{missing.Topic}); err != nil {
			return err // suggests a name, or reports a missing permission
		}
		return command.NotFoundf("%v", err)
	}
	return err
}

// groupChangeError says why a group could not be changed, and how to mend it.
func (c *connection) groupChangeError(do, group string, err error) error {
	message := fmt.Sprintf("cannot %s group %s: %s", do, group, c.KafkaErrorText(err, ""))
	switch {
	case errors.Is(err, kerr.NonEmptyGroup), errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.GroupSubscribedToTopic), errors.Is(err, kerr.RebalanceInProgress):
		return fmt.Errorf("%s; stop its members first; 'chronik-server group describe %s --members' lists them", message, text.ShellWord(group))
	case errors.Is(err, kerr.GroupIDNotFound):
		return command.NotFoundf("%s; 'chronik-server group list' lists the groups", message)
	}
	return errors.New(message)
}

func resetResult(group string, plan []groups.Change) command.Result {
	r := command.Result{Value: plan, Table: func(t *command.Table) {
		t.Head("GROUP", "TOPIC", "PARTITION", "COMMITTED", "NEW")
		for _, p := range plan {
			t.Row(group, p.Topic, p.Partition, orUnknown(p.Committed), p.New)
		}
	}}
	for _, p := range plan {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
	}
	return r
}

func (c *connection) groupDelete() *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:               "delete GROUP...",
		Short:             "Delete consumer groups and their committed offsets",
		Long:              "Deletes consumer groups and all their committed offsets. A group must be empty, so stop its consumers first.",
		Args:              command.RangeArgs(1, 0, "a group name"),
		ValidArgsFunction: c.CompleteArgs(command.GroupNames),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted or rejected without deleting it")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if !yes && !dryRun {
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete %s and all committed offsets?", client.Plural(len(names), "group"))); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			return c.deleteGroups(ctx, names, dryRun)
		})
	}
	return cmd
}

func (c *connection) deleteGroups(ctx context.Context, names []string, dryRun bool) error {
	rejected, err := c.groupOps().Delete(ctx, names, dryRun)
	if err != nil {
		return err
	}
	deleted := []string{}
	var failed error
	t := &command.Table{}
	for _, name := range names {
		if err := rejected[name]; err != nil {
			err = c.groupChangeError("delete", name, err)
			_ = c.Failf("%v", err)
			failed = command.Exit(command.ExitCode(err))
			continue
		}
		deleted = append(deleted, name)
		if dryRun {
			committed, _ := c.groupOps().Offsets(ctx, name)
			t.Line("%s would be deleted, with its committed offsets for %s", name, client.Plural(len(committed.Sorted()), "partition"))
		} else {
			t.Line("deleted %s", name)
		}
	}
	return errors.Join(c.Print(command.Result{Value: deleted, Names: deleted, Table: func(out *command.Table) { *out = *t }}), failed)
}

func (c *connection) groupOffsetDelete() *cobra.Command {
	var yes, dryRun bool
	var topics []string
	cmd := &cobra.Command{
		Use:   "offset-delete GROUP",
		Short: "Delete the committed offsets of a consumer group for topics",
		Long: "Deletes the committed offsets of a consumer group for the given topics. No member may be subscribed to them.\n" +
			"A share group must be empty, and its offsets are deleted for whole topics.",
		Example:           "  chronik-server group offset-delete billing --topic orders --topic clicks:0,1",
		Args:              command.RangeArgs(1, 1, "a group name"),
		ValidArgsFunction: c.CompleteArgs(command.GroupNames),
	}
	topicScopeVar(cmd.Flags(), &topics, "delete the offsets for this `topic` or topic:partition,...; repeatable")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted or rejected without deleting it")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scopes, err := parseScopes("--topic ", topics)
		if err != nil {
			return err
		}
		if len(scopes) == 0 {
			return command.Usagef("group offset-delete needs --topic, such as --topic orders or --topic orders:0,2")
		}
		if !yes && !dryRun {
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete the committed offsets of group %s for %s?", args[0], client.Plural(len(scopes), "topic"))); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error { return c.deleteOffsets(ctx, args[0], scopes, dryRun) })
	}
	return cmd
}

func (c *connection) deleteOffsets(ctx context.Context, group string, scopes []scope, dryRun bool) error {
	// Offsets can also be deleted if their topic does not exist. The committed offsets name the partitions.
	committed, err := c.groupOps().Offsets(ctx, group)
	if err != nil {
		return c.groupChangeError("read the offsets of", group, err)
	}
	var set kadm.TopicsSet
	for _, s := range scopes {
		for _, p := range committed[s.topic] {
			if p.At >= 0 && (len(s.partitions) == 0 || slices.Contains(s.partitions, p.Partition)) {
				set.Add(s.topic, p.Partition)
			}
		}
		if _, some := set[s.topic]; !some {
			if err := c.CheckVisible(ctx, s.topic); err != nil {
				return err
			}
			return command.NotFoundf("group %s has no committed offsets for %s", group, s.topic)
		}
	}
	text := "deleted the offset of %s"
	if dryRun {
		text = "the offset of %s would be deleted"
	}
	answers, err := c.groupOps().DeleteOffsets(ctx, group, set, dryRun)
	if err != nil {
		return c.groupChangeError("delete offsets of", group, err)
	}
	deleted := []string{}
	var failed error
	for _, t := range set.Sorted() {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Topic, p)
			if err, ok := answers.Lookup(t.Topic, p); ok && err != nil {
				failed = c.Failf("%s: %v", name, c.groupChangeError("delete the offset of", group, err))
				continue
			}
			deleted = append(deleted, name)
		}
	}
	return errors.Join(c.Print(command.Result{Value: deleted, Names: deleted, Table: func(t *command.Table) {
		for _, name := range deleted {
			t.Line(text, name)
		}
	}}), failed)
}
