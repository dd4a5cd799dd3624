package kafka

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/health"
)

func finishCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "Remove Kafka's original files from all nodes",
		Long: "Makes every node of a running, imported cluster remove Kafka's original files, so that retention can free their\n" +
			"space. A node that is down removes them at its next start. Afterward, 'kafka undo' is no longer possible.",
		Example: "  chronik-server kafka finish --bootstrap-server localhost:9092",
		Args:    command.NoArgs,
	}
	c := command.NewClient(g, cmd)
	c.Alters = true
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !*yes {
			if err := c.Confirm(cmd.Context(), "Remove Kafka's original files from all nodes? The import can then no longer be undone."); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			if err := health.FinishImport(ctx, c.Kafka); err != nil {
				return err
			}
			return c.Print(command.Result{Value: map[string]bool{"finished": true}, Table: func(t *command.Table) {
				t.Line("the nodes are removing Kafka's original files; 'chronik-server cluster status' lists running nodes that still have them")
			}})
		})
	}
	return cmd
}
