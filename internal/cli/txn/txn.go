// Package txn implements the txn command, which lists, describes and aborts transactions.
package txn

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/metadata"
)

type client struct{ *command.Client }

// Command returns the txn command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "txn", Short: "List, describe and abort transactions"}
	c := &client{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.list(), c.describe(), c.findHanging(), c.abort())
}

// transactionalIDs lists the ids for shell completion.
func transactionalIDs(ctx context.Context, adm *kadm.Client) ([]string, error) {
	listed, err := adm.ListTransactions(ctx, nil, nil)
	return listed.TransactionalIDs(), err
}

// checkCoordinators returns an error if some transactions have no coordinator. Requests go to live brokers only, so a
// list would omit those transactions silently.
func (c *client) checkCoordinators(ctx context.Context) error {
	topics, err := c.Admin.ListTopicsWithInternal(ctx, metadata.TransactionStateTopic)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil // describing transactions needs no permission on that topic
	}
	if err != nil {
		return err
	}
	partitions, offline := topics[metadata.TransactionStateTopic].Partitions, 0
	for _, p := range partitions {
		if p.Leader < 0 {
			offline++
		}
	}
	if offline > 0 {
		return fmt.Errorf("%d of %d partitions of %s have no leader, so their transactions are unknown; check 'chronik-server cluster status'",
			offline, len(partitions), metadata.TransactionStateTopic)
	}
	return nil
}
