package admin

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/ops/health"
)

func (c *client) clusterAdoptStore() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "adopt-store",
		Short: "Resume tiered storage after the cluster was restored or moved",
		Long: "A cluster stops uploads and deletions if its object store belongs to another copy of it. That happens after a\n" +
			"restore from a backup, or when all addresses change. This command makes the cluster the owner. Run it before\n" +
			"producers resume, and only if the other copy is stopped permanently. To run both, use 'fork-cluster' instead.\n\n" +
			"Where the store is ahead of a partition, the partition continues at the end of the store, and loses the records\n" +
			"produced since the restore. The objects of topics that are not tiered in this cluster are deleted.",
		Example: "  chronik-server cluster adopt-store",
		Args:    command.NoArgs,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !yes {
			const question = "adopt the object store? Other copies of this cluster lose their tiered records, " +
				"and the store may replace records produced since a restore"
			if err := c.Confirm(cmd.Context(), question); err != nil {
				return err
			}
		}
		c.Alters = true
		return c.Run(cmd, false, func(ctx context.Context) error {
			adopted, err := health.AdoptStore(ctx, c.Kafka)
			if err != nil {
				return err
			}
			return c.Print(command.Result{Value: map[string]bool{"adopted": adopted}, Table: func(t *command.Table) {
				if adopted {
					t.Line("adopted the object store; resume producers when 'cluster status' is healthy")
				} else {
					t.Line("this cluster already owns its object store; nothing changed")
				}
			}})
		})
	}
	return cmd
}
