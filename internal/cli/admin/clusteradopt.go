package admin

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/health"
)

func (c *connection) clusterAdoptStore() *cobra.Command {
	var yes bool
	var adoption health.Adoption
	cmd := &cobra.Command{
		Use:   "adopt-store",
		Short: "Resume tiered storage after the cluster was restored or moved",
		Long: "A cluster stops uploads and deletions if its object store belongs to another copy of it. That happens after a\n" +
			"restore from an offline backup, or when all addresses change. This command makes the cluster the owner. Run it\n" +
			"before producers resume, and only if the other copy is stopped permanently. To run both, use 'fork-cluster'.\n\n" +
			"The command recovers no topic from a restore point. If the store has points that this cluster has not written,\n" +
			"it changes nothing, because they would expire. To recover them, start empty nodes with restore.from.\n\n" +
			"A cluster that was exported to Kafka and imported again continues its earlier points, and keeps the newest.\n\n" +
			"Each partition resumes from its newest manifest. If that would discard records, the partition keeps both\n" +
			"histories, and 'cluster status' reports the conflict. Then run the command again with --prefer.\n\n" +
			"If an unforked copy was started by mistake, stop it, and run the command on the original with --prefer local.",
		Example: "  chronik-server cluster adopt-store\n  chronik-server cluster adopt-store --prefer store",
		Args:    command.NoArgs,
	}
	cmd.Flags().StringVar(&adoption.Prefer, "prefer", "", "the `history` to keep: store (discards conflicting local records) or local (discards what other copies uploaded)")
	cmd.Flags().BoolVar(&adoption.DeleteUnknown, "delete-unknown", false, "delete partitions that are not tiered in this cluster, and let restore points that it has not written expire")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		loss, known := map[string]string{
			"":      "",
			"store": ", and conflicting partitions lose their local records",
			"local": ", and the records that they uploaded are deleted",
		}[adoption.Prefer]
		if !known {
			return command.Usagef("invalid --prefer %q; use store or local", adoption.Prefer)
		}
		if adoption.DeleteUnknown {
			loss += "; their restore points expire, and partitions that this cluster lacks are deleted"
		}
		if !yes {
			question := "adopt the object store? Other copies of this cluster lose their tiered records" + loss
			if err := c.Confirm(cmd.Context(), question); err != nil {
				return err
			}
		}
		c.Alters = true
		return c.Run(cmd, false, func(ctx context.Context) error {
			adopted, err := health.AdoptStore(ctx, c.Kafka, adoption)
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
