package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/config"
)

// ConfigCommands makes the commands under config that talk to a cluster.
func ConfigCommands(g *command.Globals) []*cobra.Command {
	var list []*cobra.Command
	for _, build := range []func(*connection) *cobra.Command{(*connection).configGet, (*connection).configList, (*connection).configSet, (*connection).configUnset} {
		c := &connection{&command.Client{Globals: g}}
		cmd := build(c)
		c.AddFlags(cmd)
		list = append(list, cmd)
	}
	return list
}

func (c *connection) configGet() *cobra.Command {
	var f entityFlags
	cmd := &cobra.Command{
		Use:   "get NAME...",
		Short: "Print configurations of a topic, a broker, the cluster or a group, with their sources",
		Long: "Prints configurations of a running cluster. Each has its source and its synonyms: the values that would apply if\n" +
			"it were unset. A configuration that is not set cluster-wide is shown with the value that the nodes use.",
		Example: "  chronik-server config get num.partitions\n  chronik-server config get retention.ms --topic orders\n  chronik-server config get log.retention.ms --broker 1",
		Args:    command.RangeArgs(1, 0, "a configuration name"),
	}
	f.add(c, cmd)
	cmd.ValidArgsFunction = completeConfigNames
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		return c.runOn(cmd, &f, func(ctx context.Context, e entity) error {
			list, err := c.findConfigs(ctx, e, names)
			if err != nil {
				return err
			}
			return c.Print(configResult(list, true))
		})
	}
	return cmd
}

func (c *connection) configList() *cobra.Command {
	var f entityFlags
	var changed, synonyms bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the configurations of a topic, a broker, the cluster or a group",
		Example: "  chronik-server config list --topic orders --changed",
		Args:    command.NoArgs,
	}
	f.add(c, cmd)
	cmd.Flags().BoolVar(&changed, "changed", false, "omit default values")
	cmd.Flags().BoolVar(&synonyms, "synonyms", false, "show the synonyms of each configuration in the table")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.runOn(cmd, &f, func(ctx context.Context, e entity) error {
			list, err := c.describeConfigs(ctx, e, nil)
			if err != nil {
				return err
			}
			if len(list) == 0 && e.isDefault() {
				c.Notef("chronik-server: no configuration is set cluster-wide; use --broker to list the effective values of a node")
			}
			if changed {
				list = slices.DeleteFunc(list, func(k client.ConfigEntry) bool { return k.Source == kmsg.ConfigSourceDefaultConfig.String() })
			}
			return c.Print(configResult(list, synonyms))
		})
	}
	return cmd
}

func configResult(list []client.ConfigEntry, synonyms bool) command.Result {
	r := command.Result{Value: list, Table: func(t *command.Table) { configTable(t, list, synonyms) }}
	for _, k := range list {
		r.Names = append(r.Names, k.Name)
	}
	return r
}

func configTable(t *command.Table, list []client.ConfigEntry, synonyms bool) {
	if len(list) == 0 {
		t.Line("nothing is set")
		return
	}
	columns := []string{"NAME", "VALUE", "SOURCE", "ACCESS"}
	if synonyms {
		columns = append(columns, "BEHIND IT")
	}
	t.Head(columns...)
	for _, k := range list {
		access := "dynamic"
		if k.ReadOnly {
			access = "read-only"
		}
		cells := []any{k.Name, valueText(k), k.Source, access}
		if synonyms {
			cells = append(cells, command.OrDash(synonymText(k)))
		}
		t.Row(cells...)
	}
}

// synonymText lists the values that would be in force without those before them.
func synonymText(k client.ConfigEntry) string {
	var text []string
	for i, s := range k.Synonyms {
		if i == 0 && s.Source == k.Source {
			continue // the value itself
		}
		text = append(text, fmt.Sprintf("%s=%s (%s)", s.Name, pointed(s.Value), s.Source))
	}
	return strings.Join(text, ", ")
}

func (c *connection) configSet() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set NAME=VALUE...",
		Short: "Set configurations of a topic, a broker, the cluster or a group",
		Long: "Sets configurations in a running cluster, either all of them or none. For a list, NAME+=VALUE appends elements\n" +
			"and NAME-=VALUE removes them.\n\n" +
			"If the change lowers retention or durability, the command asks on a terminal and warns without one.",
		Example: "  chronik-server config set retention.ms=3600000 --topic orders\n  chronik-server config set log.retention.ms=86400000",
		Args:    command.RangeArgs(1, 0, "name=value"),
	}
	c.alterOn(cmd, "validate the values without applying them", parseSets)
	return cmd
}

func (c *connection) configUnset() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "unset NAME...",
		Short:   "Unset configurations, so that their defaults apply",
		Example: "  chronik-server config unset retention.ms --topic orders",
		Args:    command.RangeArgs(1, 0, "a configuration name"),
	}
	c.alterOn(cmd, "validate the change without applying it", func(names []string) ([]client.ConfigChange, error) { return unsets(names), nil })
	return cmd
}

// runOn runs a command for the entity that its flags name.
func (c *connection) runOn(cmd *cobra.Command, f *entityFlags, do func(context.Context, entity) error) error {
	e, err := f.entity(cmd)
	if err != nil {
		return err
	}
	return c.Run(cmd, false, func(ctx context.Context) error { return do(ctx, e) })
}

// alterOn makes cmd change configurations of an entity: parse returns the changes for the arguments.
func (c *connection) alterOn(cmd *cobra.Command, dryRunUsage string, parse func(args []string) ([]client.ConfigChange, error)) {
	var f entityFlags
	var agreed consent
	f.add(c, cmd)
	agreed.add(cmd, dryRunUsage)
	cmd.ValidArgsFunction = completeConfigNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, err := f.entity(cmd)
		if err != nil {
			return err
		}
		changes, err := parse(args)
		if err != nil {
			return err
		}
		return c.runAlterConfigs(cmd, agreed, []entity{e}, changes)
	}
}

// completeConfigNames completes the names of the selected entity's configurations.
func completeConfigNames(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	properties := config.Properties()
	topic, group := cmd.Flags().Lookup("topic"), cmd.Flags().Lookup("group")
	switch {
	case topic == nil || topic.Changed:
		properties = config.KindTopic.Properties()
	case group.Changed:
		properties = config.KindGroup.Properties()
	case cmd.Flags().Changed("client-metrics"):
		properties = config.KindClientMetrics.Properties()
	}
	var names []string
	for _, p := range properties {
		names = append(names, p.Name)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, prefix) })
	return names, cobra.ShellCompDirectiveNoFileComp
}
