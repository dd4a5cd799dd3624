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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/ops/topicops"
)

// resetting has the flags of group reset. The first eight exclude each other.
type resetting struct {
	toEarliest, toLatest, toCurrent bool
	toDatetime, fromFile            string
	byDuration                      time.Duration
	shiftBy, toOffset               int64

	topics          []string
	execute, dryRun bool
	export          bool

	way    string // the name of the flag that is given
	millis int64  // of to-datetime and by-duration
	scopes []scope
	wanted kadm.Offsets // of from-file
}

// reset is the change of one partition's committed offset.
type reset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // null: nothing
	New       int64  `json:"new"`
}

func (c *client) groupReset() *cobra.Command {
	var r resetting
	cmd := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Set the committed offsets of a consumer group",
		Long: "Sets the offsets at which a consumer group resumes. Without --execute it only shows the new offsets. The group\n" +
			"must be empty, so stop its consumers first. Without --topic it resets every partition that has a committed\n" +
			"offset.",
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
	flags.BoolVar(&r.execute, "execute", false, "commit the new offsets")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only show the new offsets (the default)")
	flags.BoolVar(&r.export, "export", false, "print the new offsets as CSV for --from-file")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := r.check(cmd, time.Now())
		if err == nil && r.way == "from-file" { // before the time for answers begins: it may come from a person or another command
			r.wanted, err = c.readOffsets(r.fromFile)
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
	case "to-datetime":
		if r.millis, err = command.ParseTime("--to-datetime", r.toDatetime, now); err != nil {
			return err
		}
	case "by-duration":
		if r.byDuration < 0 {
			return command.Usagef("--by-duration %v: must not be negative; it already counts back from now", r.byDuration)
		}
		r.millis = now.Add(-r.byDuration).UnixMilli()
	case "to-offset":
		if r.toOffset < 0 {
			return command.Usagef("--to-offset %d: must be 0 or more; use --shift-by for a relative offset", r.toOffset)
		}
	case "from-file":
		if len(r.topics) > 0 {
			return command.Usagef("--from-file and --topic are mutually exclusive: the file lists the partitions")
		}
	}
	r.scopes, err = parseScopes("--topic ", r.topics)
	return err
}

func (c *client) resetGroup(ctx context.Context, group string, r *resetting) error {
	if err := c.groupIsEmpty(ctx, group); err != nil {
		return err
	}
	plan, notes, err := c.planReset(ctx, group, r)
	if err != nil {
		return err
	}
	for _, note := range notes {
		c.Notef("chronik-server: %s", note)
	}
	if r.export {
		w := csv.NewWriter(c.Out)
		for _, p := range plan {
			_ = w.Write([]string{p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)})
		}
		w.Flush()
		return w.Error()
	}
	if !r.execute {
		if err := c.Print(resetResult(group, plan)); err != nil {
			return err
		}
		c.Notef("chronik-server: nothing was changed; add --execute to commit these offsets")
		return nil
	}
	var offsets kadm.Offsets
	for _, p := range plan {
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.New, LeaderEpoch: -1})
	}
	answers, err := c.Admin.CommitOffsets(ctx, group, offsets)
	if err != nil {
		return c.groupChangeError("set the offsets of", group, err)
	}
	var failed error
	plan = slices.DeleteFunc(plan, func(p reset) bool {
		a, ok := answers.Lookup(p.Topic, p.Partition)
		if ok && a.Err != nil {
			failed = c.Failf("%v for %s-%d", c.groupChangeError("set the offset of", group, a.Err), p.Topic, p.Partition)
		}
		return !ok || a.Err != nil
	})
	return errors.Join(c.Print(resetResult(group, plan)), failed)
}

// groupIsEmpty returns an error if the group has members. They would go on from their own positions, and commit over the new offsets.
func (c *client) groupIsEmpty(ctx context.Context, group string) error {
	described, err := c.Admin.DescribeGroups(ctx, group)
	if err != nil {
		return err
	}
	g := described[group]
	switch {
	case errors.Is(g.Err, kerr.GroupIDNotFound):
		return nil // it begins with its first commit
	case g.Err != nil:
		return fmt.Errorf("cannot describe group %s: %w", group, c.Explain(g.Err))
	case g.State == "Empty" || g.State == "Dead" || g.State == "":
		return nil
	}
	return fmt.Errorf("group %s has %s (%s); stop them first, or they overwrite the new offsets; 'chronik-server group describe %s --members' lists them",
		group, command.Plural(len(g.Members), "member"), g.State, group)
}

// groupChangeError says why a group could not be changed, and how to mend it.
func (c *client) groupChangeError(do, group string, err error) error {
	text := fmt.Sprintf("cannot %s group %s: %s", do, group, c.KafkaErrorText(err, ""))
	switch {
	case errors.Is(err, kerr.NonEmptyGroup), errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.GroupSubscribedToTopic), errors.Is(err, kerr.RebalanceInProgress):
		return fmt.Errorf("%s; stop its members first; 'chronik-server group describe %s --members' lists them", text, group)
	case errors.Is(err, kerr.GroupIDNotFound):
		return command.NotFoundf("%s; 'chronik-server group list' lists the groups", text)
	}
	return errors.New(text)
}

// planReset finds the new offset of every partition, and adds notes for the user.
func (c *client) planReset(ctx context.Context, group string, r *resetting) (plan []reset, notes []string, err error) {
	committed, err := c.Admin.FetchOffsets(ctx, group)
	if err == nil {
		err = committed.Error()
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil, err
	}
	var set kadm.TopicsSet
	switch {
	case r.way == "from-file":
		set = r.wanted.TopicsSet()
	case len(r.scopes) > 0:
		if set, err = c.expand(ctx, r.scopes); err != nil {
			return nil, nil, err
		}
	default:
		set = committed.Offsets().TopicsSet()
		if len(set) == 0 {
			return nil, nil, command.NotFoundf("group %s has no committed offsets; specify the topics with --topic", group)
		}
	}
	names := sortedTopics(set)
	topics, err := c.FindTopics(ctx, names)
	if err != nil {
		return nil, nil, err
	}
	millis := int64(-1)
	if r.way == "to-datetime" || r.way == "by-duration" {
		millis = r.millis
	}
	list, err := c.topicOps().Offsets(ctx, topics, names, nil, millis)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range list {
		if _, asked := set[o.Topic][o.Partition]; !asked {
			continue
		}
		p, note, err := r.one(o, committed)
		if err != nil {
			return nil, nil, err
		}
		if note != "" {
			notes = append(notes, note)
		}
		if p != nil {
			plan = append(plan, *p)
		}
	}
	for _, name := range names {
		for p := range set[name] {
			if _, ok := topics[name].Partitions[p]; !ok {
				return nil, nil, command.NotFoundf("topic %s has no partition %d; it has %s", name, p, command.Plural(len(topics[name].Partitions), "partition"))
			}
		}
	}
	return command.NonNil(plan), notes, nil
}

// one finds the new offset of one partition; nil if there is nothing to set it from.
func (r *resetting) one(o topicops.Offsets, committed kadm.OffsetResponses) (p *reset, note string, err error) {
	if o.Start == nil || o.End == nil {
		return nil, "", fmt.Errorf("cannot list the offsets of %s-%d: it has no leader; 'chronik-server cluster status' shows which node is down", o.Topic, o.Partition)
	}
	p = &reset{Topic: o.Topic, Partition: o.Partition}
	if at, ok := committed.Lookup(o.Topic, o.Partition); ok && at.At >= 0 {
		p.Committed = &at.At
	}
	switch r.way {
	case "to-earliest":
		p.New = *o.Start
	case "to-latest":
		p.New = *o.End
	case "to-datetime", "by-duration":
		if o.At == nil || *o.At < 0 {
			return nil, "", fmt.Errorf("cannot look up the timestamp in %s-%d: it has no leader", o.Topic, o.Partition)
		}
		p.New = min(*o.At, *o.End) // where no record is that late, it is the end, looked up a moment later: there may have been one since
	case "to-current", "shift-by":
		if p.Committed == nil {
			return nil, fmt.Sprintf("skipping %s-%d: the group has no committed offset for it", o.Topic, o.Partition), nil
		}
		p.New, note = within(o.Topic, o.Partition, *p.Committed+r.shiftBy, *o.Start, *o.End)
	case "to-offset":
		p.New, note = within(o.Topic, o.Partition, r.toOffset, *o.Start, *o.End)
	case "from-file":
		at, _ := r.wanted.Lookup(o.Topic, o.Partition)
		p.New, note = within(o.Topic, o.Partition, at.At, *o.Start, *o.End)
	}
	return p, note, nil
}

func resetResult(group string, plan []reset) command.Result {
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

func (c *client) groupDelete() *cobra.Command {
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
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete %s and all committed offsets?", command.Plural(len(names), "group"))); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			return c.deleteGroups(ctx, names, dryRun)
		})
	}
	return cmd
}

func (c *client) deleteGroups(ctx context.Context, names []string, dryRun bool) error {
	request := c.Admin.DeleteGroups
	if dryRun {
		request = c.tryDeleteGroups
	}
	answers, err := request(ctx, names...)
	unasked := unaskedGroups(err)
	if err = c.AllowPartial(err, "delete groups"); err != nil {
		return err
	}
	deleted := []string{}
	var failed error
	t := &command.Table{}
	for _, name := range names {
		a, err := answers.On(name, nil)
		if err == nil {
			err = a.Err
		} else if unasked[name] != nil {
			err = unasked[name]
		}
		if err != nil {
			err = c.groupChangeError("delete", name, err)
			_ = c.Failf("%v", err)
			failed = command.Exit(command.ExitCode(err))
			continue
		}
		deleted = append(deleted, name)
		if dryRun {
			committed, _ := c.Admin.FetchOffsets(ctx, name)
			t.Line("%s would be deleted, with its committed offsets for %s", name, command.Plural(len(committed.Sorted()), "partition"))
		} else {
			t.Line("deleted %s", name)
		}
	}
	return errors.Join(c.Print(command.Result{Value: deleted, Names: deleted, Table: func(out *command.Table) { *out = *t }}), failed)
}

// unaskedGroups returns the groups whose coordinators could not be asked to describe or delete them, and why.
func unaskedGroups(err error) map[string]error {
	unasked := map[string]error{}
	var shards *kadm.ShardErrors
	if !errors.As(err, &shards) {
		return unasked
	}
	for _, s := range shards.Errs {
		var groups []string
		switch r := s.Req.(type) {
		case *kmsg.DeleteGroupsRequest:
			groups = r.Groups
		case *kmsg.DescribeGroupsRequest:
			groups = r.Groups
		}
		for _, g := range groups {
			unasked[g] = s.Err
		}
	}
	return unasked
}

func (c *client) groupOffsetDelete() *cobra.Command {
	var yes, dryRun bool
	var topics []string
	cmd := &cobra.Command{
		Use:               "offset-delete GROUP",
		Short:             "Delete the committed offsets of a consumer group for topics",
		Long:              "Deletes the committed offsets of a consumer group for the given topics. No member may be subscribed to them.",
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
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete the committed offsets of group %s for %s?", args[0], command.Plural(len(scopes), "topic"))); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error { return c.deleteOffsets(ctx, args[0], scopes, dryRun) })
	}
	return cmd
}

func (c *client) deleteOffsets(ctx context.Context, group string, scopes []scope, dryRun bool) error {
	// Offsets can also be deleted if their topic does not exist. The committed offsets name the partitions.
	committed, err := c.Admin.FetchOffsets(ctx, group)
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
			return command.NotFoundf("group %s has no committed offsets for %s", group, s.topic)
		}
	}
	request, text := c.Admin.DeleteOffsets, "deleted the offset of %s"
	if dryRun {
		request, text = c.tryDeleteOffsets, "the offset of %s would be deleted"
	}
	answers, err := request(ctx, group, set)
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
