package backup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
)

func (c *connection) keep() *cobra.Command {
	return &cobra.Command{
		Use:   "keep POINT...",
		Short: "Exempt restore points from expiry",
		Long: "Exempts restore points of this cluster from thinning and from backup.retention.ms, until 'backup release'.\n" +
			"Their records stay in the store, also those that the cluster deletes. 'backup create --keep' writes such a point.",
		Example: "  chronik-server backup keep 42",
		Args:    command.RangeArgs(1, 0, "the IDs of restore points"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := parseIDs(args)
			if err != nil {
				return err
			}
			c.Alters = true
			return c.Run(cmd, true, func(ctx context.Context) error { return c.changePoints(ctx, ids, "kept", backups.Keep) })
		},
	}
}

func (c *connection) release() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "release POINT...",
		Short: "Let kept restore points expire",
		Long: "Ends the exemption of 'backup keep' and 'backup create --keep'. If a point would have expired by now, the next\n" +
			"sweeps delete it.",
		Example: "  chronik-server backup release 42",
		Args:    command.RangeArgs(1, 0, "the IDs of restore points"),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := parseIDs(args)
		if err != nil {
			return err
		}
		if !yes {
			question := fmt.Sprintf("release %s? A point that is older than a day may expire immediately", client.Plural(len(ids), "restore point"))
			if err := c.Confirm(cmd.Context(), question); err != nil {
				return err
			}
		}
		c.Alters = true
		return c.Run(cmd, true, func(ctx context.Context) error { return c.changePoints(ctx, ids, "released", backups.Release) })
	}
	return cmd
}
