package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// transaction has the flags that make produce write its whole input in one transaction.
type transaction struct {
	id      string
	timeout time.Duration
}

func (t *transaction) addFlags(cmd *cobra.Command) {
	command.TextVar(cmd.Flags(), &t.id, "transactional-id", "", "id", "write all records in one transaction, which is aborted on any error or interrupt")
	cmd.Flags().DurationVar(&t.timeout, "transaction-timeout", time.Minute, "time after which the cluster aborts the transaction")
}

// options checks the flags and returns the client's options.
func (t *transaction) options(cmd *cobra.Command, acks string) ([]kgo.Opt, error) {
	switch err := command.Filled(cmd, "transactional-id"); {
	case err != nil:
		return nil, err
	case t.id == "" && cmd.Flags().Changed("transaction-timeout"):
		return nil, command.Usagef("--transaction-timeout needs --transactional-id")
	case t.id == "":
		return nil, nil
	case acks != "all":
		return nil, command.Usagef("--transactional-id needs --acks all")
	case t.timeout < time.Millisecond || t.timeout.Milliseconds() > 1<<31-1:
		return nil, command.Usagef("--transaction-timeout %v: must be between 1ms and the cluster's transaction.max.timeout.ms", t.timeout)
	}
	return []kgo.Opt{kgo.TransactionalID(t.id), kgo.TransactionTimeout(t.timeout)}, nil
}

// begin fences earlier producers of the id and starts the transaction.
func (t *transaction) begin(ctx context.Context, c *connection) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	_, _, err := c.Kafka.ProducerID(ctx)
	if errors.Is(err, kerr.InvalidTransactionTimeout) {
		return command.Usagef("--transaction-timeout %v: exceeds the cluster's transaction.max.timeout.ms", t.timeout)
	}
	if err != nil {
		return err
	}
	return c.Kafka.BeginTransaction()
}

// end commits the transaction, or aborts it if there was a failure, which it then returns.
func (t *transaction) end(ctx context.Context, c *connection, failure error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout)
	defer cancel()
	if failure != nil {
		_ = c.Kafka.EndTransaction(ctx, kgo.TryAbort) // otherwise the cluster aborts it at its timeout
		c.Notef("chronik-server: the transaction was not committed; read_committed consumers will see none of its records")
		return failure
	}
	switch err := c.Kafka.EndTransaction(ctx, kgo.TryCommit); {
	case err == nil:
		return nil
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return fmt.Errorf("cannot commit: the transaction has exceeded --transaction-timeout, or another producer has taken over id %q", t.id)
	default:
		return fmt.Errorf("the commit was not confirmed: %s; 'chronik-server txn describe' shows the state of id %q", c.KafkaErrorText(err, ""), t.id)
	}
}
