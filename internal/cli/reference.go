package cli

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

//go:generate go test -count=1 -run TestReferenceIsUpToDate . -update

// Commands returns the command tree, for generating documentation.
func Commands() *cobra.Command { return (&Program{}).root() }

// WriteReference writes docs/reference/cli.md: every command with its flags, as Markdown.
func WriteReference(w io.Writer) error {
	root := Commands()
	var b bytes.Buffer
	b.WriteString("# Commands\n\n<!-- Generated from internal/cli: go generate ./internal/cli -->\n\n" +
		"Results go to standard output in the format of `--format`: `table` for people, `json` and `yaml` for programs, `name` for\n" +
		"scripts. Everything else goes to standard error.\n\n" +
		"Commands prompt only on a terminal. Without one, a command that deletes data needs `--yes`, and a change that lowers\n" +
		"redundancy or retention is applied with a warning.\n\n" +
		"Exit codes: 0 success; 1 failure; 2 usage error; 3 unhealthy, not found, or denied by `acl test`; 78 a node cannot start with\n" +
		"its flags or configuration.\n\n" +
		"Commands connect to the nodes in `-b host:port,...` or `CHRONIK_BOOTSTRAP_SERVER`. The node flags `--kafka-port`, `--bind-addr`,\n" +
		"`--advertised-addr` and `--config` also select the bootstrap node, and take precedence over the environment. The default is\n" +
		"the local port in `CHRONIK_KAFKA_PORT` or `CHRONIK_CONFIG`, or else localhost:9092. For TLS and authentication, see\n" +
		"[Security details](security.md#client-properties).\n\n" +
		"Shell completion includes the names of topics, groups and configurations: `source <(chronik-server completion bash)`. It also\n" +
		"supports `zsh`, `fish` and `powershell`.\n")
	for _, group := range root.Groups() {
		fmt.Fprintf(&b, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID && cmd.IsAvailableCommand() && cmd.Name() != "completion" && cmd.Name() != "help" {
				describeCommand(&b, cmd)
			}
		}
	}
	b.WriteString("\n## Global flags\n\n")
	describeFlags(&b, root.PersistentFlags())
	_, err := w.Write(b.Bytes())
	return err
}

// describeCommand writes a command and those below it.
func describeCommand(b *bytes.Buffer, cmd *cobra.Command) {
	fmt.Fprintf(b, "\n### %s\n\n", command.Path(cmd))
	text := cmd.Long
	if text == "" {
		text = cmd.Short + "."
	}
	b.WriteString(text + "\n")
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(b, "\nAliases: %s.\n", strings.Join(cmd.Aliases, ", "))
	}
	if !cmd.HasAvailableSubCommands() {
		usage, example := strings.TrimSuffix(cmd.UseLine(), " [flags]"), ""
		if cmd.Example != "" {
			example = "\n\n" + strings.ReplaceAll(strings.TrimPrefix(cmd.Example, "  "), "\n  ", "\n")
		}
		fmt.Fprintf(b, "\n```\n%s%s\n```\n", usage, example)
	}
	own := cmd.NonInheritedFlags()
	if own.HasAvailableFlags() {
		b.WriteString("\n")
		describeFlags(b, own)
	}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			describeCommand(b, sub)
		}
	}
}

// describeFlags writes a table of flags.
func describeFlags(b *bytes.Buffer, flags *pflag.FlagSet) {
	b.WriteString("| flag | description |\n|---|---|\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == "help" || f.Hidden {
			return
		}
		what, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if what != "" {
			name += " " + what
		}
		if f.NoOptDefVal != "" && f.Value.Type() != "bool" {
			name += "[=" + f.NoOptDefVal + "]"
		}
		if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" && f.DefValue != "0s" && f.DefValue != "[]" && f.DefValue != "-1" {
			usage += " (default `" + f.DefValue + "`)"
		}
		escape := strings.NewReplacer("|", `\|`, "<", "&lt;").Replace
		fmt.Fprintf(b, "| `%s` | %s |\n", escape(name), escape(usage))
	})
}
