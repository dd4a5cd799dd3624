// Package kafkatools stands in for the Kafka tools that compose files call in health checks and init steps:
// kafka-topics, kafka-broker-api-versions and kafka-cluster. Scripts parse their output, so it has Kafka's format.
// Any option beyond that use fails with the name of the chronik-server command to run instead.
package kafkatools

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// timeout is default.api.timeout.ms of Kafka's admin client. Init steps rely on it to wait for the broker.
const timeout = time.Minute

// Command returns the tool that the program at path is named after, with or without ".sh", or nil.
func Command(g *command.Globals, path string) *cobra.Command {
	switch name := strings.TrimSuffix(filepath.Base(path), ".sh"); name {
	case "kafka-topics":
		return topicsCommand(newTool(g, name, "topic"))
	case "kafka-broker-api-versions":
		return apiVersionsCommand(newTool(g, name, "cluster api-versions"))
	case "kafka-cluster":
		return clusterCommand(newTool(g, name, "cluster"))
	}
	return nil
}

// tool is what all tools share: the connection flags, and the error for everything that is not supported.
type tool struct {
	*command.Client
	cmd         *cobra.Command
	counterpart string // the command of chronik-server that covers the rest
}

func newTool(g *command.Globals, name, counterpart string) *tool {
	cmd := &cobra.Command{Use: name, Version: g.Version, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true}}
	t := &tool{Client: command.NewClient(g, cmd), cmd: cmd, counterpart: counterpart}
	cmd.Long = "Chronik's replacement for the common uses of " + name + ". For more, run 'chronik-server " + counterpart + " --help'."
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return t.unsupported(err.Error()) })
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return t.unsupported("unexpected argument " + args[0])
		}
		return nil
	}
	flags := cmd.PersistentFlags()
	t.Timeout, flags.Lookup("timeout").DefValue = timeout, timeout.String()
	flags.Lookup("bootstrap-server").Usage = "bootstrap servers (required)"
	flags.Lookup("format").Hidden = true
	return t
}

func (t *tool) unsupported(problem string) error {
	return command.Usagef("%s: %s; this is Chronik's replacement, with only the options in '%[1]s --help'; use 'chronik-server %[3]s' instead",
		t.cmd.Name(), problem, t.counterpart)
}

// run connects to the cluster and calls do.
func (t *tool) run(do func(ctx context.Context) error) error {
	switch flags := t.cmd.Flags(); {
	case flags.Changed("format"):
		return t.unsupported("unknown flag: --format")
	case !flags.Changed("bootstrap-server"):
		return command.Usagef("%s needs --bootstrap-server, such as --bootstrap-server localhost:9092", t.cmd.Name())
	}
	return t.RunWhenReachable(t.cmd, do)
}
