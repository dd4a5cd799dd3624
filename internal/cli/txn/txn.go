// Package txn implements the txn command, which lists, describes and aborts transactions.
package txn

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

type connection struct{ *command.Client }

// Command returns the txn command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "txn", Short: "List, describe and abort transactions"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.list(), c.describe(), c.findHanging(), c.abort())
}

// transactionalIDs lists the ids for shell completion.
func transactionalIDs(ctx context.Context, adm *kadm.Client) ([]string, error) {
	listed, err := adm.ListTransactions(ctx, nil, nil)
	return listed.TransactionalIDs(), err
}
