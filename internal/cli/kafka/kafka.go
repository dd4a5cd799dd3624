// Package kafka implements the commands that move data directories between Apache Kafka and Chronik.
package kafka

import (
	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// Command creates the command group.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kafka",
		Short: "Migrate data directories from and to Apache Kafka",
		Long: "To import a Kafka cluster (KRaft, 3.3 to 4.4), run 'kafka check' on each node, stop Kafka, and start Chronik with the\n" +
			"same configuration and kafka.import=true. Kafka's files are kept for 'kafka undo' until you run 'kafka finish'.",
	}
	return command.WithSubcommands(cmd,
		checkCommand(g),
		secureCommand(g),
		undoCommand(g),
		finishCommand(g),
		exportCommand(g),
	)
}
