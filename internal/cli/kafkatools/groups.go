package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// consumerGroups is kafka-consumer-groups with its options.
type consumerGroups struct {
	*tool
	names, topics []string
	states        string
	client        groups.Client
}

// anyState is the value of --state without an argument.
const anyState = "all"

func groupsCommand(base *tool) *cobra.Command {
	t := &consumerGroups{tool: base}
	flags := t.cmd.Flags()
	flags.Bool("list", false, "list consumer groups")
	flags.Bool("describe", false, "describe groups")
	flags.Bool("delete", false, "delete groups")
	flags.Bool("reset-offsets", false, "set the committed offsets of groups")
	flags.StringArrayVar(&t.names, "group", nil, "the group's `name`; repeatable")
	flags.Bool("all-groups", false, "select all consumer groups")
	flags.Bool("offsets", false, "describe the offsets and the lag (the default)")
	flags.Bool("members", false, "describe the members")
	flags.StringVar(&t.states, "state", "", "describe the state, or list the groups in these `states`")
	flags.Lookup("state").NoOptDefVal = anyState
	t.addResetFlags()
	t.cmd.RunE = func(*cobra.Command, []string) error {
		action, err := t.action()
		if err != nil {
			return err
		}
		return t.run(func(ctx context.Context) error {
			t.client = groups.Client{Kafka: t.Kafka, Admin: t.Admin, AllowPartial: t.AllowPartial}
			if t.given("all-groups") {
				all, err := t.find(ctx, groups.Filter{})
				if err != nil || len(all) == 0 {
					return err
				}
				for _, g := range all {
					t.names = append(t.names, g.Name)
				}
			}
			return action(ctx)
		})
	}
	return t.cmd
}

// action checks the options, and returns what they request.
func (t *consumerGroups) action() (func(context.Context) error, error) {
	action, err := t.oneOf("list", "describe", "delete", "reset-offsets")
	if err == nil && action != "list" {
		_, err = t.oneOf("group", "all-groups")
	}
	if err := cmp.Or(err,
		t.needs("topic", "reset-offsets"), t.needs("dry-run", "reset-offsets"), t.needs("state", "list", "describe"),
		t.needs("members", "describe"), t.excludes("members", "state", "offsets"), t.excludes("state", "offsets"),
	); err != nil {
		return nil, err
	}
	switch action {
	case "list":
		return t.list, nil
	case "describe":
		return t.describe, nil
	case "delete":
		return t.remove, nil
	}
	reset, err := t.parseReset(time.Now())
	return func(ctx context.Context) error { return t.reset(ctx, reset) }, err
}

// find lists consumer groups. Kafka has other tools for the groups of Connect, Streams and queues.
func (t *consumerGroups) find(ctx context.Context, filter groups.Filter) ([]groups.Summary, error) {
	filter.Types = []string{groups.Classic, groups.Consumer}
	all, err := t.client.List(ctx, filter)
	return slices.DeleteFunc(all, func(g groups.Summary) bool { return g.ProtocolType != "" && g.ProtocolType != "consumer" }), err
}

func (t *consumerGroups) list(ctx context.Context) error {
	var filter groups.Filter
	if t.states != anyState {
		filter.States = config.Items(t.states)
	}
	all, err := t.find(ctx, filter)
	if err != nil {
		return err
	}
	if !t.given("state") {
		for _, g := range all {
			fmt.Fprintln(t.Out, g.Name)
		}
		return nil
	}
	width := 15
	for _, g := range all {
		width = max(width, len(g.Name))
	}
	for _, g := range slices.Insert(all, 0, groups.Summary{Name: "GROUP", State: "STATE"}) {
		fmt.Fprintf(t.Out, "%-*s %-20s\n", width+10, g.Name, g.State)
	}
	return nil
}

func (t *consumerGroups) describe(ctx context.Context) error {
	described, err := t.client.Describe(ctx, t.names...)
	if err != nil {
		return err
	}
	var brokers kadm.BrokerDetails
	if t.given("state") {
		brokers, err = t.Admin.ListBrokers(ctx)
	} else if !t.given("members") {
		err = t.client.AddLag(ctx, described)
	}
	if err != nil {
		return err
	}
	for _, g := range described {
		if g.Err == nil && len(g.Members) == 0 {
			t.Notef("\nConsumer group '%s' has no active members.", g.Name)
		}
		switch {
		case g.Err != nil:
			err = t.Failf("cannot describe group %s: %s", g.Name, t.KafkaErrorText(g.Err, ""))
		case t.given("state"):
			t.printState(g, brokers)
		case t.given("members"):
			t.printMembers(g)
		default:
			t.printOffsets(g)
		}
	}
	return err
}

func (t *consumerGroups) printState(g groups.Description, brokers kadm.BrokerDetails) {
	var coordinator string
	for _, b := range brokers {
		if b.NodeID == g.Coordinator {
			coordinator = fmt.Sprintf("%s:%d  (%d)", b.Host, b.Port, b.NodeID)
		}
	}
	t.printTable([]int{15, 25, 20, 20}, [][]any{
		{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"},
		{g.Name, coordinator, g.Protocol, g.State, len(g.Members)},
	})
}

func (t *consumerGroups) printMembers(g groups.Description) {
	rows := [][]any{{"GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS"}}
	for _, m := range g.Members {
		count := 0
		for _, partitions := range m.Assigned {
			count += len(partitions)
		}
		rows = append(rows, []any{g.Name, m.MemberID, m.Host, m.ClientID, count})
	}
	t.printTable([]int{15, 15, 15, 15, 15}, rows)
}

func (t *consumerGroups) printOffsets(g groups.Description) {
	hosts := map[string]string{}
	for _, m := range g.Members {
		hosts[m.MemberID] = m.Host
	}
	rows := [][]any{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	for _, p := range g.Partitions {
		if p.Committed == nil && p.MemberID == "" {
			continue
		}
		var lag *int64 // Kafka's definition, which scripts may check against the other columns
		if p.Committed != nil && p.End != nil {
			lag = new(*p.End - *p.Committed)
		}
		rows = append(rows, []any{g.Name, p.Topic, p.Partition, known(p.Committed), known(p.End), known(lag), p.MemberID, hosts[p.MemberID], p.ClientID})
	}
	if len(rows) > 1 {
		t.printTable([]int{15, 15, 10, 15, 15, 15, 15, 15}, rows)
	}
}

func known(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}

// printTable pads the leading columns to at least their widths. An empty cell appears as a dash.
func (t *consumerGroups) printTable(widths []int, rows [][]any) {
	cell := func(value any) string { return command.OrDash(text.Printable(fmt.Sprint(value))) }
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], len(cell(row[i])))
		}
	}
	var table strings.Builder
	for _, row := range rows {
		table.WriteByte('\n')
		for i, value := range row {
			if i < len(widths) {
				fmt.Fprintf(&table, "%-*s ", widths[i], cell(value))
			} else {
				table.WriteString(cell(value))
			}
		}
	}
	fmt.Fprintln(t.Out, table.String())
}

func (t *consumerGroups) remove(ctx context.Context) error {
	rejected, err := t.client.Delete(ctx, t.names, false)
	if err != nil {
		return err
	}
	for _, name := range t.names {
		if rejected[name] != nil {
			err = t.Failf("cannot delete group %s: %s", name, t.KafkaErrorText(rejected[name], ""))
		}
	}
	if err == nil {
		_, err = fmt.Fprintf(t.Out, "Deletion of requested consumer groups ('%s') was successful.\n", strings.Join(t.names, "', '"))
	}
	return err
}
