package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

func (c *connection) clusterUnregister() *cobra.Command {
	var f consent
	cmd := &cobra.Command{
		Use:   "unregister ID",
		Short: "Unregister a dead or decommissioned node",
		Long: "Permanently removes a stopped node from the cluster. The node must have no replicas: reassign them first with\n" +
			"'chronik-server partition move --all --from ID'. In a cluster of two nodes, run this command while the node is\n" +
			"still running; it reports when you can stop the node.",
		Example: "  chronik-server cluster unregister 3",
		Args:    command.RangeArgs(1, 1, "a node ID"),
	}
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask or warn")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 0 {
			return command.Usagef("invalid node ID %q; 'chronik-server cluster status' lists the nodes", args[0])
		}
		c.Alters = true
		return c.runRisky(cmd, f, func(ctx context.Context) (risks []string, _ error) {
			for _, n := range c.allNodes(ctx) {
				if n.ID == int32(id) {
					risks = append(risks, fmt.Sprintf("unregistering node %d is permanent, and the cluster may then tolerate fewer failures", id))
				}
			}
			return risks, nil
		}, func(ctx context.Context) error { return c.unregister(ctx, int32(id)) })
	}
	return cmd
}

func (c *connection) unregister(ctx context.Context, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(ctx, c.Kafka)
	if err != nil {
		return err
	}
	if err := client.KafkaError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	return c.Print(command.Result{
		Value: map[string]int32{"id": id}, Names: []string{fmt.Sprint(id)},
		Table: func(t *command.Table) { t.Line("node %d is no longer a member", id) },
	})
}
