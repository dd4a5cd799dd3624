package txn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// description is a transactional id with its current or last transaction.
type description struct {
	listed
	ProducerEpoch int16              `json:"producerEpoch"`
	TimeoutMillis int32              `json:"timeoutMs"`
	Started       *time.Time         `json:"started"` // null unless the transaction is open
	Partitions    map[string][]int32 `json:"partitions"`
}

func (c *connection) describe() *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe TRANSACTIONAL-ID...", Short: "Show the state, age and partitions of transactions",
		Args: command.RangeArgs(1, 0, "a transactional id"), ValidArgsFunction: c.CompleteArgs(transactionalIDs),
	}
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		return c.Run(cmd, false, func(ctx context.Context) error {
			described, err := c.describeAll(ctx, ids...)
			if err != nil {
				return err
			}
			var list []description
			for _, id := range ids {
				list = append(list, newDescription(described[id]))
			}
			return c.Print(command.Result{Value: list, Names: ids, Table: func(t *command.Table) { describeTable(t, list) }})
		})
	}
	return cmd
}

// describeAll returns an error unless every id exists.
func (c *connection) describeAll(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	for _, id := range ids {
		if id == "" {
			return nil, command.Usagef("the transactional id is empty")
		}
	}
	described, err := c.Admin.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		switch d, ok := described[id]; {
		case !ok || errors.Is(d.Err, kerr.TransactionalIDNotFound):
			known, _ := transactionalIDs(ctx, c.Admin)
			return nil, command.NotFoundf("transactional id %q does not exist%s", id, command.Suggest(id, known))
		case d.Err != nil:
			return nil, d.Err
		}
	}
	return described, nil
}

func newDescription(t kadm.DescribedTransaction) description {
	d := description{
		listed:        listed{t.TxnID, t.State, t.ProducerID, t.Coordinator},
		ProducerEpoch: t.ProducerEpoch, TimeoutMillis: t.TimeoutMillis, Partitions: map[string][]int32{},
	}
	if client.IsOpenTransaction(t.State) && t.StartTimestamp >= 0 {
		d.Started = new(time.UnixMilli(t.StartTimestamp).UTC())
	}
	for _, topic := range t.Topics.Sorted() {
		d.Partitions[topic.Topic] = topic.Partitions
	}
	return d
}

func describeTable(t *command.Table, list []description) {
	t.Head("TRANSACTIONAL-ID", "STATE", "PRODUCER-ID", "EPOCH", "COORDINATOR", "TIMEOUT", "AGE", "PARTITIONS")
	for _, d := range list {
		open := "-"
		if d.Started != nil {
			open = age(*d.Started).String()
		}
		var partitions []string
		for _, topic := range slices.Sorted(maps.Keys(d.Partitions)) {
			partitions = append(partitions, fmt.Sprintf("%s:%s", topic, client.IDs(d.Partitions[topic])))
		}
		timeout := time.Duration(d.TimeoutMillis) * time.Millisecond
		t.Row(d.ID, d.State, d.ProducerID, d.ProducerEpoch, d.Coordinator, timeout, open, command.OrDash(strings.Join(partitions, " ")))
	}
}

// age returns the whole seconds since a time of the cluster, whose clock may be ahead of this host's.
func age(since time.Time) time.Duration { return max(0, time.Since(since)).Truncate(time.Second) }
