// Package cli is the command line of chronik-server. It builds the command tree and implements the commands that start
// a node or inspect its configuration. Subpackages implement the Kafka client commands, the offline tools and the demo.
//
// All commands follow these rules:
//
//   - An error is one line that states what failed, why, and what to do next.
//   - A command prompts only on a terminal.
//   - Results go to standard output in the format of --format. Everything else goes to standard error.
//   - The exit code is 0 for success, 1 for a failure, 2 for a usage error, 3 for unhealthy, not found or denied by
//     acl test, and 78 for a node that cannot start with its configuration.
//
// Each call of Program.Main builds a separate command tree and runs the command on the caller's goroutine. Another
// goroutine handles signals.
package cli

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli/admin"
	"github.com/chronik-stream/chronik/internal/cli/backup"
	"github.com/chronik-stream/chronik/internal/cli/bench"
	"github.com/chronik-stream/chronik/internal/cli/cert"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/console"
	"github.com/chronik-stream/chronik/internal/cli/demo"
	"github.com/chronik-stream/chronik/internal/cli/kafka"
	"github.com/chronik-stream/chronik/internal/cli/mirror"
	"github.com/chronik-stream/chronik/internal/cli/offline"
	"github.com/chronik-stream/chronik/internal/cli/records"
	"github.com/chronik-stream/chronik/internal/cli/schemas"
	"github.com/chronik-stream/chronik/internal/cli/txn"
	"github.com/chronik-stream/chronik/internal/config"
)

// Program is the command line with everything it reaches outside of itself.
type Program struct {
	command.Env
	// Serve runs a node until ctx ends and returns when all of it has stopped: node.Run.
	Serve Serve

	log     atomic.Pointer[slog.Logger] // of a node that runs and logs JSON; else nil
	serving atomic.Bool                 // the command runs a node
}

// Serve runs a node until ctx ends.
type Serve func(ctx context.Context, cfg *config.Config, logger *slog.Logger, on Events) error

// Events reports the progress of a node's start. Each function is called at most once.
type Events struct {
	Ready    func() // the node serves clients
	NoQuorum func() // the start waits for other nodes
}

// Main runs one command line, without the program's name, and returns the exit code.
func (p *Program) Main(ctx context.Context, args []string) int {
	ctx, stop := p.untilSignal(ctx)
	defer stop()
	root := p.root()
	if isCompletionRequest(args) {
		completeValues(root)
	}
	cmd, code := p.Execute(ctx, root, args)
	if code == command.ExitUsage && startsNode(cmd) {
		return command.ExitConfig
	}
	return code
}

// globals are the global flags, with the program that they are given to.
type globals struct {
	*command.Globals
	program *Program
}

// root builds the tree of commands.
func (p *Program) root() *cobra.Command {
	shared := &command.Globals{Env: &p.Env}
	g := &globals{shared, p}
	root := &cobra.Command{
		Use:   "chronik-server",
		Short: "A Kafka-compatible broker cluster in one binary",
		Long: "chronik-server is a Kafka-compatible broker. Without a command it runs a single node on loopback; connect any\n" +
			"Kafka client to localhost:9092. If the configuration names peers or voters, it runs a node of that cluster.\n\n" +
			"Flags take precedence over CHRONIK_<NAME> environment variables, which take precedence over the --config file.\n" +
			"'chronik-server config reference' describes all properties.",
		Args:              command.NoArgs,
		DisableAutoGenTag: true,
		Version:           p.Version,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return g.serve(cmd, config.ByPeers)
		},
	}
	root.SetFlagErrorFunc(flagError)
	root.SetVersionTemplate(g.versionInfo().String() + "\n")
	help := wrapHelp(root.HelpFunc())
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		hideNodeFlags(cmd)
		help(cmd, args)
	})
	root.AddGroup(
		&cobra.Group{ID: "run", Title: "Run a node:"},
		&cobra.Group{ID: "use", Title: "Use a cluster:"},
		&cobra.Group{ID: "look", Title: "Maintain a node:"},
	)
	root.SetHelpCommandGroupID("look")
	root.SetCompletionCommandGroupID("look")
	g.Register(root)
	command.PropertyFlag(root, "replace.disk") // errors advise it, also to a member that starts without raft-cluster
	for _, cmd := range []*cobra.Command{g.standalone(), g.raftCluster(), demo.Command(shared)} {
		cmd.GroupID = "run"
		root.AddCommand(cmd)
	}
	for _, cmd := range []*cobra.Command{
		admin.TopicCommand(shared), admin.PartitionCommand(shared), records.ProduceCommand(shared), records.ConsumeCommand(shared), admin.GroupCommand(shared),
		records.ReplayCommand(shared), schemas.Command(shared), txn.Command(shared), admin.QuotaCommand(shared), admin.UserCommand(shared), admin.ACLCommand(shared), admin.ClusterCommand(shared),
		admin.NodeCommand(shared), backup.Command(shared), mirror.Command(shared), bench.Command(shared), console.Command(shared),
	} {
		cmd.GroupID = "use"
		root.AddCommand(cmd)
	}
	for _, cmd := range []*cobra.Command{
		g.config(), cert.Command(shared), g.health(), kafka.Command(shared),
		offline.DumpLogCommand(shared), offline.RepairLogCommand(shared), offline.RecoverClusterCommand(shared), offline.ForkClusterCommand(shared), g.version(),
	} {
		cmd.GroupID = "look"
		root.AddCommand(cmd)
	}
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	addNameFlags(root)
	for _, path := range [][]string{{"dump-log"}, {"config", "validate"}, {"cert", "show"}} {
		if cmd, _, err := root.Find(path); err == nil {
			cmd.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveDefault) // their arguments are files
		}
	}
	return root
}

// flagError words pflag's complaints as usage errors, an unknown flag with the nearest known one.
func flagError(cmd *cobra.Command, err error) error {
	text := err.Error()
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		name := "--" + unknown.GetSpecifiedName()
		if unknown.GetSpecifiedShortnames() != "" {
			name = "-" + unknown.GetSpecifiedName()
		}
		text = "unknown flag " + name
		if instead := records.KcatCounterpart(cmd, strings.TrimLeft(name, "-")); instead != "" {
			text += "; for kcat's flag, " + instead
		} else if near := config.Nearest(unknown.GetSpecifiedName(), flagNames(cmd)); near != "" && strings.HasPrefix(name, "--") {
			text += "; did you mean --" + near + "?"
		}
	}
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		text = strings.TrimSuffix(text, invalid.Unwrap().Error()) + valueReason(invalid)
	}
	return command.Usagef("%s ('%s --help' lists the flags)", text, cmd.CommandPath())
}

// valueReason says which values a flag accepts. pflag would name the Go function that has refused the value.
func valueReason(e *pflag.InvalidValueError) string {
	switch kind := e.GetFlag().Value.Type(); {
	case strings.HasPrefix(kind, "int") && errors.Is(e.Unwrap(), strconv.ErrRange), strings.HasPrefix(kind, "uint") && errors.Is(e.Unwrap(), strconv.ErrRange):
		return "is out of range"
	case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"):
		return "must be an integer"
	case strings.HasPrefix(kind, "float"):
		return "must be a number"
	case kind == "duration":
		return "must be a duration with a unit, such as 500ms, 10s or 1h30m"
	case kind == "bool":
		return "must be true or false"
	}
	return e.Unwrap().Error()
}

func flagNames(cmd *cobra.Command) []string {
	var names []string
	add := func(f *pflag.Flag) { names = append(names, f.Name) }
	cmd.Flags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return names
}

// Process returns the program of this process: its arguments, streams and environment are the operating system's.
func Process(version string, serve Serve) *Program {
	return &Program{Env: command.Env{Version: version, In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Environ: os.Environ()}, Serve: serve}
}
