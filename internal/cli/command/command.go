// Package command provides what the commands of chronik-server share: global flags, the cluster connection, output
// formats, prompts, errors with exit codes, and shell completion.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/chronik-stream/chronik/internal/config"
)

// Env is the environment of the program.
type Env struct {
	// Version is the release number.
	Version string

	In       io.Reader
	Out, Err io.Writer
	Environ  []string

	terminal *term.Terminal // where a person was asked for a password
}

// Getenv reads the environment the program was given.
func (e *Env) Getenv(name string) string {
	for i := len(e.Environ) - 1; i >= 0; i-- {
		if value, ok := strings.CutPrefix(e.Environ[i], name+"="); ok {
			return value
		}
	}
	return ""
}

// Execute runs a command line on a tree of commands. It reports an error, and returns the command that ran and its exit code.
func (e *Env) Execute(ctx context.Context, root *cobra.Command, args []string) (*cobra.Command, int) {
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetArgs(args)
	root.SetIn(e.In)
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && !errors.Is(err, ErrReported) {
		fmt.Fprintf(e.Err, "chronik-server: %s\n", OneLine(err))
	}
	return cmd, ExitCode(err)
}

// NoArgs refuses arguments. One in the place of a subcommand is reported as an unknown command.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if !cmd.HasAvailableSubCommands() {
		return Usagef("%s accepts no arguments, but got %q", Path(cmd), args[0])
	}
	text := fmt.Sprintf("unknown command %q", strings.TrimSpace(Path(cmd)+" "+args[0]))
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(append(names, sub.Name()), sub.Aliases...)
	}
	if near := config.Nearest(args[0], names); near != "" {
		text += "; did you mean " + near + "?"
	}
	return Usagef("%s ('%s --help' lists the commands)", text, cmd.CommandPath())
}

// Path is a command's path without the program, whose name stands before every error; "" for the program itself.
func Path(cmd *cobra.Command) string {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return name
}

// WithSubcommands is a command that only holds others.
func WithSubcommands(cmd *cobra.Command, children ...*cobra.Command) *cobra.Command {
	cmd.Args = NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(children...)
	return cmd
}

// RangeArgs requires low to high arguments; high 0 stands for any number. what describes them in errors.
func RangeArgs(low, high int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < low:
			return Usagef("%s needs %s: %s", Path(cmd), what, cmd.UseLine())
		case high > 0 && len(args) > high:
			return Usagef("%s accepts only %s, but also got %q: %s", Path(cmd), what, args[high], cmd.UseLine())
		}
		return nil
	}
}
