package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
)

// GroupCommand makes the command for consumer groups.
func GroupCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "List, describe, reset and delete consumer groups"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.groupList(), c.groupDescribe(), c.groupReset(), c.groupOffsetDelete(), c.groupDelete())
}

func (c *connection) groupOps() groups.Client {
	return groups.Client{Kafka: c.Kafka, Admin: c.Admin, AllowPartial: c.AllowPartial}
}

var (
	groupStates = []string{"Empty", "Stable", "PreparingRebalance", "CompletingRebalance", "Dead", "Assigning", "Reconciling", "NotReady", "Unknown"}
	groupTypes  = []string{groups.Classic, groups.Consumer, groups.Streams, groups.Share}
)

// normalize spells the values of a flag as the broker does. It rejects unknown values, which would match nothing.
func normalize(flag string, values, known []string) error {
	for i, v := range values {
		at := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, strings.TrimSpace(v)) })
		if at < 0 {
			return command.Usagef("%s %s: must be one of %s", flag, v, strings.Join(known, ", "))
		}
		values[i] = known[at]
	}
	return nil
}

func (c *connection) groupList() *cobra.Command {
	var f groups.Filter
	cmd := &cobra.Command{Use: "list", Short: "List consumer groups", Args: command.NoArgs}
	cmd.Flags().StringSliceVar(&f.States, "state", nil, "list only groups in these `states`, such as Empty, Stable, PreparingRebalance or Reconciling")
	cmd.Flags().StringSliceVar(&f.Types, "type", nil, "list only groups of these `types`: "+strings.Join(groupTypes, ", "))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := errors.Join(normalize("--state", f.States, groupStates), normalize("--type", f.Types, groupTypes)); err != nil {
			return err
		}
		return c.Run(cmd, false, func(ctx context.Context) error { return c.listGroups(ctx, f) }, c.BriefOffsetRetries())
	}
	return cmd
}

// listGroups prints an incomplete list too, but then fails, so that a script notices.
func (c *connection) listGroups(ctx context.Context, f groups.Filter) error {
	var incomplete error
	cl := c.groupOps()
	cl.AllowPartial = func(err error, what string) error {
		if err != nil {
			incomplete = command.ErrReported
		}
		return c.AllowPartial(err, what)
	}
	rows, err := cl.List(ctx, f)
	if err != nil {
		return err
	}
	leaderless, total, err := cl.Leaderless(ctx)
	if err != nil {
		return err
	}
	if leaderless > 0 {
		incomplete = c.Failf("%d of %d partitions of %s have no leader, so their groups are not listed; 'chronik-server cluster status' shows which node is down",
			leaderless, total, group.Topic)
	}
	result := command.Result{Value: rows, Table: func(t *command.Table) {
		if len(rows) == 0 {
			t.Line("no groups")
			return
		}
		t.Head("NAME", "STATE", "PROTOCOL", "COORDINATOR", "TYPE")
		for _, r := range rows {
			t.Row(r.Name, r.State, command.OrDash(r.ProtocolType), r.Coordinator, r.Type)
		}
	}}
	for _, r := range rows {
		result.Names = append(result.Names, r.Name)
	}
	return errors.Join(c.Print(result), incomplete)
}

func (c *connection) groupDescribe() *cobra.Command {
	var members bool
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show the members, committed offsets and lag of consumer groups",
		Long: "Shows the members, committed offsets and lag of consumer groups. The lag covers every partition of the topics that\n" +
			"a group subscribes to or has committed offsets for; a partition without a committed offset counts in full.\n" +
			"The changelogs of Quix Streams and Faust are omitted unless the group has committed offsets for them.\n" +
			"LAG-SECONDS is the age of the next batch to consume, by its record timestamps. For groups of type consumer and\n" +
			"streams it also shows the epochs, and the members that have not yet released revoked partitions. In a share\n" +
			"group, START is the first record that is not settled, and LAG counts the unsettled records from there on. With\n" +
			"a backoff or a delay, WAITING is the part of the lag that is not due yet.",
		Args:              command.RangeArgs(1, 0, "a group name"),
		ValidArgsFunction: c.CompleteArgs(command.GroupNames),
	}
	cmd.Flags().BoolVar(&members, "members", false, "show the members and their assignments in the table, instead of the partitions")
	w.Add(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, there bool, err error) {
			list, err := c.describeGroups(ctx, names)
			return command.Result{Value: list, Names: names, Table: func(t *command.Table) { groupTable(t, list, members) }}, true, err
		})
	}
	return cmd
}

// describeGroups describes groups with their lag. A group that does not exist is an error.
func (c *connection) describeGroups(ctx context.Context, names []string) ([]groups.Description, error) {
	cl := c.groupOps()
	list, err := cl.Describe(ctx, names...)
	if err != nil {
		return nil, err
	}
	if err := cl.AddLag(ctx, list); err != nil {
		return nil, err
	}
	for i, d := range list {
		switch {
		case errors.Is(d.Err, kerr.GroupIDNotFound):
			return nil, c.noGroup(ctx, d.Name)
		case d.Err != nil:
			return nil, fmt.Errorf("cannot describe group %s: %w", d.Name, c.Explain(d.Err))
		}
		ctx, cancel := context.WithTimeout(ctx, c.patience())
		cl.AddDivergence(ctx, &list[i])
		cl.AddLagSeconds(ctx, &list[i])
		cancel()
	}
	return list, nil
}

func (c *connection) noGroup(ctx context.Context, name string) error {
	known, _ := command.GroupNames(ctx, c.Admin)
	return command.NotFoundf("group %q does not exist%s", name, command.Suggest(name, known))
}

func groupTable(t *command.Table, list []groups.Description, members bool) {
	for i, d := range list {
		if i > 0 {
			t.Line("")
		}
		t.Line("%s: %s, %s, lag %s, coordinator %d, assignor %s, lag in seconds %s",
			d.Name, d.State, client.Plural(len(d.Members), "member"), lagText(d), d.Coordinator, command.OrDash(d.Protocol), secondsText(d.LagSeconds))
		if d.Type != groups.Classic {
			t.Line("type %s, group epoch %d, assignment epoch %d", d.Type, *d.GroupEpoch, *d.AssignmentEpoch)
		}
		for _, m := range d.Members {
			if len(m.Releasing) > 0 {
				t.Line("member %s (client %s on %s, epoch %d) has not released %s", m.MemberID, command.OrDash(m.ClientID), m.Host, *m.Epoch, m.Releasing.String())
			}
		}
		notes := d.Notes(groups.PastEnd, groups.Diverged, groups.BeforeStart, groups.OpenTransaction, groups.NoRecords)
		for _, note := range append(notes, d.Waiting.Notes()...) {
			t.Line("%s", note)
		}
		if len(d.Partitions) == 0 && len(d.Members) == 0 { // the coordinator omits hidden topics without an error
			t.Line("the group has no offsets, or you lack DESCRIBE permission on its topics")
		}
		if members {
			memberTable(t, d)
		} else {
			lagTable(t, d)
		}
	}
}

func lagText(d groups.Description) string {
	switch {
	case d.UnknownLags == 0:
		return fmt.Sprint(d.Lag)
	case d.Lag == 0:
		return "unknown"
	}
	return fmt.Sprint("at least ", d.Lag)
}

func lagTable(t *command.Table, d groups.Description) {
	offset, consumers := "COMMITTED", "CLIENT"
	if d.Type == groups.Share {
		offset, consumers = "START", "MEMBERS"
	}
	head := []string{"TOPIC", "PARTITION", offset, "END", "LAG", consumers, "LAG-SECONDS"}
	if d.Waiting != nil {
		head = append(head, "WAITING", "NEXT-DUE")
	}
	t.Head(head...)
	for _, p := range d.Partitions {
		var consumer any = command.OrDash(p.ClientID)
		if d.Type == groups.Share {
			consumer = p.Members
		}
		cells := []any{p.Topic, p.Partition, orUnknown(p.Committed), orUnknown(p.End), orUnknown(p.Lag), consumer, secondsText(p.LagSeconds)}
		switch {
		case d.Waiting == nil:
		case p.Waiting == nil:
			cells = append(cells, "-", "-")
		case p.Waiting.Records == 0:
			cells = append(cells, 0, "-")
		default:
			cells = append(cells, p.Waiting.Records, p.Waiting.NextDue.Format(time.RFC3339))
		}
		t.Row(cells...)
	}
}

func memberTable(t *command.Table, d groups.Description) {
	text := func(a groups.Assignment) string { return command.OrDash(a.String()) }
	head := []string{"CLIENT", "HOST", "INSTANCE", "ASSIGNED", "MEMBER"}
	switch d.Type {
	case groups.Consumer:
		head = append(head, "EPOCH", "AWAITING", "TYPE")
	case groups.Streams:
		head = append(head, "EPOCH", "AWAITING", "ACTIVE-TASKS", "STANDBY-TASKS")
	}
	t.Head(head...)
	for _, m := range d.Members {
		cells := []any{command.OrDash(m.ClientID), command.OrDash(m.Host), command.OrDash(m.InstanceID), text(m.Assigned), m.MemberID}
		switch d.Type {
		case groups.Consumer:
			cells = append(cells, *m.Epoch, text(m.Awaiting), m.Type)
		case groups.Streams:
			cells = append(cells, *m.Epoch, text(m.Awaiting), text(m.ActiveTasks), text(m.StandbyTasks))
		}
		t.Row(cells...)
	}
}

func secondsText(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f", *seconds)
}
