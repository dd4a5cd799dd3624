package admin

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (c *connection) clusterBalance() *cobra.Command {
	var f moveFlags
	var unpin []string
	var cancel bool
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Spread replicas and leaders evenly over racks and nodes",
		Long: "Shows the load of each node before and after, and moves partitions to improve, in this order: rack spread, free disk\n" +
			"space, replicas per node, and leaders per node and topic. Partitions that were assigned or moved by hand are pinned\n" +
			"and stay where they are.\n" + waitingHelp + "--cancel stops the rebalance.",
		Example: "  chronik-server cluster balance --dry-run\n  chronik-server cluster balance --unpin orders",
		Args:    command.NoArgs,
	}
	f.add(cmd)
	cmd.Flags().StringSliceVar(&unpin, "unpin", nil, "let the balancer move the pinned partitions of these `topics` again; * for all")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "stop the rebalance and cancel its moves in progress")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		change := func(action clusterv1.SetRebalancing_Action) *clusterv1.BalanceChange {
			return &clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Rebalancing{
				Rebalancing: &clusterv1.SetRebalancing{Action: action, Unpin: unpin},
			}}
		}
		if !cancel {
			return c.runMoves(cmd, f, moveJob{
				change: change(clusterv1.SetRebalancing_ACTION_START), name: "rebalance", cancel: "cluster balance --cancel",
				outcome: "the rebalance has ended", work: (*clusterv1.BalanceStatus).GetAll,
				finished: func(s *clusterv1.BalanceStatus) (bool, error) { return !s.GetRebalancing(), nil },
			})
		}
		if f.dryRun || len(unpin) > 0 {
			return command.Usagef("--cancel cannot be combined with --dry-run or --unpin")
		}
		c.Alters = true
		return c.Run(cmd, false, func(ctx context.Context) error {
			if _, err := c.changeBalance(ctx, change(clusterv1.SetRebalancing_ACTION_CANCEL), false); err != nil {
				return err
			}
			return c.Print(command.Result{
				Value: map[string]bool{"rebalancing": false}, Table: func(t *command.Table) { t.Line("the rebalance is canceled") },
			})
		})
	}
	return cmd
}
