package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/admin"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func (g *globals) config() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Inspect a node's configuration, or change that of a running cluster",
		Long: "show, validate and reference inspect the static configuration that a node starts with. get, list, set and unset\n" +
			"read and change the dynamic configuration of a topic, a broker, all brokers or a group in a running cluster.",
	}
	return command.WithSubcommands(cmd, append(admin.ConfigCommands(g.Globals), g.configShow(), g.configValidate(), g.configReference())...)
}

// configRow is a property as config show prints it.
type configRow struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Origin string `json:"origin"`
}

func (g *globals) configShow() *cobra.Command {
	var origin, changed bool
	var format string
	cmd := &cobra.Command{
		Use:   "show [PROPERTY...]",
		Short: "Print the effective static configuration",
		Long: "Prints the value that each property would have in a node started with the same flags, environment and file. The\n" +
			"mode is raft-cluster if peers are set, and standalone otherwise. Kafka properties that have no effect are\n" +
			"omitted unless they are set or named.",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.FixedCompletions(propertyNames(), cobra.ShellCompDirectiveNoFileComp),
	}
	cmd.Flags().BoolVar(&origin, "origin", false, "show the source of each value")
	cmd.Flags().BoolVar(&changed, "changed", false, "omit default values")
	command.FormatVar(cmd.Flags(), &format)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		for i, name := range names {
			p := config.Lookup(name)
			if p == nil {
				return command.Usagef("unknown property %q%s", name, command.Suggest(name, propertyNames()))
			}
			names[i] = p.Name // with the name of a listener in lower case
		}
		cfg, err := g.Load(cmd, config.ByPeers)
		if err != nil {
			return err
		}
		rows := []configRow{}
		var r command.Result
		for _, v := range cfg.Values() {
			name := v.Property.Name
			isDefault := v.Origin.Kind == config.FromDefault
			if len(names) > 0 && !slices.Contains(names, name) || changed && isDefault || len(names) == 0 && isDefault && v.Property.Kept() {
				continue
			}
			rows = append(rows, configRow{name, v.Shown(), v.Origin.String()})
			r.Names = append(r.Names, name)
		}
		r.Value = rows
		r.Table = func(t *command.Table) {
			if origin {
				t.Head("PROPERTY", "VALUE", "ORIGIN")
			} else {
				t.Head("PROPERTY", "VALUE")
			}
			for _, row := range rows {
				if origin {
					t.Row(row.Name, command.OrDash(row.Value), row.Origin)
				} else {
					t.Row(row.Name, command.OrDash(row.Value))
				}
			}
		}
		return r.Print(g.Out, format)
	}
	return cmd
}

func propertyNames() []string {
	var names []string
	for _, p := range config.Properties() {
		names = append(names, p.Name)
	}
	return names
}

func (g *globals) configValidate() *cobra.Command {
	return &cobra.Command{
		Use:   "validate [FILE]",
		Short: "Validate the configuration without starting a node",
		Long: "Validates a configuration file together with the flags and the environment. Prints one line per error. For a\n" +
			"server.properties file and with --kafka-env, it lists which settings are applied, translated and ignored.",
		Args: command.RangeArgs(0, 1, "one file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if g.File = args[0]; g.File == "" {
					return command.Usagef("the file name is empty; specify a file or omit the argument")
				}
			}
			src, err := g.Sources(cmd, config.ByPeers)
			if err != nil {
				return err
			}
			cfg, err := config.Load(src)
			var all config.Errors
			if err == nil {
				all = node.CheckTLS(cfg)
				if err := node.CheckKerberos(cfg); err != nil {
					all = append(all, err)
				}
				if err := checkStores(cfg); err != nil {
					all = append(all, err)
				}
				all = append(all, checkDirectories(cfg)...)
				if err := checkDataDirListed(cfg, g.Getenv("CHRONIK_DATA_DIR")); err != nil {
					all = append(all, err)
				}
			}
			if len(all) > 0 || errors.As(err, &all) {
				for _, e := range all {
					fmt.Fprintln(g.Err, e)
				}
				return command.Exit(command.ExitUsage)
			}
			if err != nil {
				return err
			}
			if unread := g.unreadVariables(cmd, cfg); len(unread) > 0 {
				fmt.Fprintf(g.Err, "warning: ignored without --kafka-env: %s\n", strings.Join(unread, ", "))
			}
			return printValid(g.Out, cfg)
		},
	}
}

// checkDirectories returns the errors for which a node would reject its data directories.
func checkDirectories(cfg *config.Config) (errs []error) {
	if _, err := datadir.Survey(vfs.OS{}, cfg.MetadataDir, cfg.LogDirs, cfg.DiskStallTimeout); err != nil {
		return []error{err}
	}
	for _, dir := range cfg.LogDirs {
		if err := datadir.CheckNotKafka(vfs.OS{}, dir); err != nil && !cfg.KafkaImport {
			errs = append(errs, err)
		}
	}
	return errs
}

// printValid prints the outcome of each Kafka setting, and then the verdict.
func printValid(out io.Writer, cfg *config.Config) error {
	if notes := cfg.Notes(); len(notes) > 0 {
		r := command.Result{Table: func(t *command.Table) {
			t.Head("OUTCOME", "SETTING", "ORIGIN", "DETAIL")
			for _, n := range notes {
				t.Row(n.Outcome.String(), n.Name, n.Origin.String(), command.OrDash(n.Detail))
			}
		}}
		if err := r.Print(out, "table"); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(out, "valid: node %d, %s\n", cfg.NodeID, cfg.Mode())
	return err
}

func (g *globals) configReference() *cobra.Command {
	return &cobra.Command{
		Use:   "reference",
		Short: "Print the reference of all properties as Markdown",
		Args:  command.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return config.WriteReference(g.Out)
		},
	}
}

// checkStores opens the node's object stores, which reads their CA file and connects to nothing.
func checkStores(cfg *config.Config) error {
	tiering, _ := cfg.Tiering.Store() // the URL stays empty if there is no usable store
	for _, store := range []objectstore.Options{tiering, cfg.RelayStore()} {
		if store.URL == "" {
			continue
		}
		if _, err := objectstore.Open(store, vfs.OS{}); err != nil {
			return err
		}
	}
	return nil
}
