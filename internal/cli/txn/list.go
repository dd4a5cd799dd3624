package txn

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// states are Kafka's names of the transaction states. The first three are those of an open transaction.
var states = []string{"Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Empty"}

// listed is a transactional id in a list.
type listed struct {
	ID          string `json:"transactionalId"`
	State       string `json:"state"`
	ProducerID  int64  `json:"producerId"`
	Coordinator int32  `json:"coordinator"`
}

func (c *connection) list() *cobra.Command {
	var wanted []string
	var producers []int64
	cmd := &cobra.Command{
		Use: "list", Short: "List transactional ids and their states", Args: command.NoArgs,
		Example: "  chronik-server txn list --state ongoing",
	}
	cmd.Flags().StringSliceVar(&wanted, "state", nil, "list only transactions in these `states`: "+strings.Join(states, ", "))
	cmd.Flags().Int64SliceVar(&producers, "producer-id", nil, "list only transactions of these producer `ids`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for i, s := range wanted {
			at := slices.IndexFunc(states, func(known string) bool { return strings.EqualFold(known, strings.TrimSpace(s)) })
			if at < 0 {
				return command.Usagef("--state %s: must be one of %s", s, strings.Join(states, ", "))
			}
			wanted[i] = states[at]
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			found, incomplete := c.Admin.ListTransactions(ctx, producers, wanted)
			if incomplete != nil {
				if err := c.AllowPartial(incomplete, "list its transactions"); err != nil {
					return err
				}
				incomplete = command.ErrReported
			} else {
				incomplete = client.CheckCoordinators(ctx, c.Admin)
			}
			rows := []listed{}
			for _, t := range found.Sorted() {
				rows = append(rows, listed{t.TxnID, t.State, t.ProducerID, t.Coordinator})
			}
			return errors.Join(c.Print(listResult(rows)), incomplete)
		})
	}
	return cmd
}

func listResult(rows []listed) command.Result {
	r := command.Result{Value: rows, Table: func(t *command.Table) {
		if len(rows) == 0 {
			t.Line("no transactions")
			return
		}
		t.Head("TRANSACTIONAL-ID", "STATE", "PRODUCER-ID", "COORDINATOR")
		for _, row := range rows {
			t.Row(row.ID, row.State, row.ProducerID, row.Coordinator)
		}
	}}
	for _, row := range rows {
		r.Names = append(r.Names, row.ID)
	}
	return r
}
