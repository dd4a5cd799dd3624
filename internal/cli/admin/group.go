package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
)

// GroupCommand makes the command for consumer groups.
func GroupCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "List, describe, reset and delete consumer groups"}
	c := &client{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.groupList(), c.groupDescribe(), c.groupReset(), c.groupOffsetDelete(), c.groupDelete())
}

// groupRow is a group in lists.
type groupRow struct {
	Name         string `json:"name"`
	State        string `json:"state"`
	ProtocolType string `json:"protocolType"`
	Coordinator  int32  `json:"coordinator"`
}

// groupStates are the states of groups in Kafka; this broker has the first five.
var groupStates = []string{"Empty", "Stable", "PreparingRebalance", "CompletingRebalance", "Dead", "Assigning", "Reconciling", "NotReady", "Unknown"}

// checkStates refuses what is no state, because no group would be in it, and puts the others as the broker spells them.
func checkStates(states []string) error {
	for i, s := range states {
		at := slices.IndexFunc(groupStates, func(known string) bool { return strings.EqualFold(known, strings.TrimSpace(s)) })
		if at < 0 {
			return command.Usagef("--state %s: must be one of %s", s, strings.Join(groupStates[:5], ", "))
		}
		states[i] = groupStates[at]
	}
	return nil
}

func (c *client) groupList() *cobra.Command {
	var states []string
	cmd := &cobra.Command{Use: "list", Short: "List consumer groups", Args: command.NoArgs}
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only groups in these `states`: "+strings.Join(groupStates[:5], ", "))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkStates(states); err != nil {
			return err
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			groups, err := c.Admin.ListGroups(ctx, states...)
			var missing error
			if err != nil {
				if err = c.AllowPartial(err, "list the groups"); err != nil {
					return err
				}
				missing = command.ErrReported
			}
			switch complete, err := c.noteMissingGroups(ctx); {
			case err != nil:
				return err
			case !complete:
				missing = command.ErrReported
			}
			rows := []groupRow{}
			for _, g := range groups.Sorted() {
				rows = append(rows, groupRow{g.Group, g.State, g.ProtocolType, g.Coordinator})
			}
			return errors.Join(c.Print(command.Result{Value: rows, Names: groups.Groups(), Table: func(t *command.Table) {
				if len(rows) == 0 {
					t.Line("no groups")
					return
				}
				t.Head("NAME", "STATE", "PROTOCOL", "COORDINATOR")
				for _, r := range rows {
					t.Row(r.Name, r.State, command.OrDash(r.ProtocolType), r.Coordinator)
				}
			}}), missing)
		})
	}
	return cmd
}

// noteMissingGroups tells the user, and returns false, if groups cannot be listed because no live node coordinates them: metadata names live nodes only, so no request to
// the others fails.
func (c *client) noteMissingGroups(ctx context.Context) (complete bool, err error) {
	topics, err := c.Admin.ListTopicsWithInternal(ctx, group.Topic)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return true, nil // who may see groups need not see that topic
	}
	if err != nil {
		return false, err
	}
	if t := topics[group.Topic]; t.Err == nil {
		if n := withoutLeader(t.Partitions); n > 0 {
			c.Notef("chronik-server: %d of %d partitions of %s have no leader, so their groups are not listed; 'chronik-server cluster status' shows which node is down", n, len(t.Partitions), group.Topic)
			return false, nil
		}
	}
	return true, nil
}

func withoutLeader(partitions kadm.PartitionDetails) (n int) {
	for _, p := range partitions {
		if p.Leader < 0 {
			n++
		}
	}
	return n
}

// groupDescription is a described group.
type groupDescription struct {
	groupRow
	Protocol   string           `json:"protocol"`
	Lag        int64            `json:"lag"`        // of the partitions where it is known
	LagSeconds *float64         `json:"lagSeconds"` // the greatest of the partitions where it is known
	Members    []memberRow      `json:"members"`
	Partitions []groupPartition `json:"partitions"`
}

type memberRow struct {
	MemberID   string             `json:"memberId"`
	InstanceID string             `json:"instanceId,omitempty"`
	ClientID   string             `json:"clientId"`
	Host       string             `json:"host"`
	Assigned   map[string][]int32 `json:"assigned"`
}

type groupPartition struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Committed  *int64   `json:"committed"` // null: nothing committed
	End        *int64   `json:"end"`       // null: not known
	Lag        *int64   `json:"lag"`
	LagSeconds *float64 `json:"lagSeconds"` // age of the next batch to consume; null: not known
	MemberID   string   `json:"memberId,omitempty"`
	ClientID   string   `json:"clientId,omitempty"`
}

func (c *client) groupDescribe() *cobra.Command {
	var members bool
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show the members, committed offsets and lag of consumer groups",
		Long: "Shows the members, committed offsets and lag of consumer groups. The lag covers every partition of the topics that\n" +
			"a group subscribes to or has committed offsets for; a partition without a committed offset counts in full.\n" +
			"LAG-SECONDS is the age of the next batch to consume, by its record timestamps.",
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
func (c *client) describeGroups(ctx context.Context, names []string) ([]groupDescription, error) {
	described, err := c.Admin.DescribeGroups(ctx, names...) // the library asks about unknown groups by a request that not every cluster serves
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if errors.Is(described[name].Err, kerr.GroupIDNotFound) {
			return nil, c.noGroup(ctx, name)
		}
	}
	lags, err := c.Admin.Lag(ctx, slices.Clone(names)...)
	if err != nil {
		return nil, err
	}
	list := []groupDescription{}
	for _, name := range names {
		l, ok := lags[name]
		switch {
		case !ok || errors.Is(l.DescribeErr, kerr.GroupIDNotFound) || l.Error() == nil && l.State == "Dead" && len(l.Lag) == 0:
			return nil, c.noGroup(ctx, name)
		case l.Error() != nil:
			return nil, fmt.Errorf("cannot describe group %s: %w", name, c.Explain(l.Error()))
		}
		d := describeGroup(l)
		c.addLagSeconds(ctx, &d)
		list = append(list, d)
	}
	return list, nil
}

func (c *client) noGroup(ctx context.Context, name string) error {
	known, _ := command.GroupNames(ctx, c.Admin)
	return command.NotFoundf("group %q does not exist%s", name, command.Suggest(name, known))
}

func describeGroup(l kadm.DescribedGroupLag) groupDescription {
	d := groupDescription{
		groupRow: groupRow{l.Group, l.State, l.ProtocolType, l.Coordinator.NodeID}, Protocol: l.Protocol,
		Members: []memberRow{}, Partitions: []groupPartition{},
	}
	for _, m := range l.Members {
		row := memberRow{MemberID: m.MemberID, ClientID: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"), Assigned: map[string][]int32{}}
		if m.InstanceID != nil {
			row.InstanceID = *m.InstanceID
		}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				row.Assigned[t.Topic] = slices.Sorted(slices.Values(t.Partitions))
			}
		}
		d.Members = append(d.Members, row)
	}
	for _, p := range l.Lag.Sorted() {
		row := groupPartition{Topic: p.Topic, Partition: p.Partition}
		if p.Commit.At >= 0 {
			row.Committed = &p.Commit.At
		}
		if p.End.Err == nil {
			row.End = &p.End.Offset
		}
		if p.Err == nil && p.Lag >= 0 {
			row.Lag = &p.Lag
			d.Lag += p.Lag
		}
		if p.Member != nil {
			row.MemberID, row.ClientID = p.Member.MemberID, p.Member.ClientID
		}
		d.Partitions = append(d.Partitions, row)
	}
	return d
}

func groupTable(t *command.Table, list []groupDescription, members bool) {
	text := func(n *int64) string {
		if n == nil {
			return "-"
		}
		return fmt.Sprint(*n)
	}
	for i, d := range list {
		if i > 0 {
			t.Line("")
		}
		t.Line("%s: %s, %s, lag %d, coordinator %d, assignor %s, lag in seconds %s",
			d.Name, d.State, command.Plural(len(d.Members), "member"), d.Lag, d.Coordinator, command.OrDash(d.Protocol), secondsText(d.LagSeconds))
		if members {
			t.Head("CLIENT", "HOST", "INSTANCE", "ASSIGNED", "MEMBER")
			for _, m := range d.Members {
				t.Row(command.OrDash(m.ClientID), command.OrDash(m.Host), command.OrDash(m.InstanceID), command.OrDash(assignedText(m.Assigned)), m.MemberID)
			}
			continue
		}
		t.Head("TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "CLIENT", "LAG-SECONDS")
		for _, p := range d.Partitions {
			t.Row(p.Topic, p.Partition, text(p.Committed), text(p.End), text(p.Lag), command.OrDash(p.ClientID), secondsText(p.LagSeconds))
		}
	}
}

// assignedText writes an assignment as orders[0,1] clicks[3].
func assignedText(assigned map[string][]int32) string {
	var parts []string
	for topic, partitions := range assigned {
		parts = append(parts, fmt.Sprintf("%s[%s]", topic, command.IDs(partitions)))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}
