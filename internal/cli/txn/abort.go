package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// abortion is a checked request to abort a transaction.
type abortion struct {
	risk string
	run  func(context.Context) (command.Result, error)
}

func (c *connection) abort() *cobra.Command {
	var target hanging
	var yes bool
	cmd := &cobra.Command{
		Use:   "abort [TRANSACTIONAL-ID]",
		Short: "Abort an open or hanging transaction",
		Long: "With a transactional id, fences its producer and aborts its open transaction on all partitions.\n\n" +
			"With --topic, --partition and --start-offset, aborts a hanging transaction on that partition, as reported by\n" +
			"'chronik-server txn find-hanging'. It refuses a transaction that a coordinator still manages, because aborting\n" +
			"one partition of it would break its atomicity.",
		Example: "  chronik-server txn abort billing-1\n" +
			"  chronik-server txn abort --topic orders --partition 0 --start-offset 1042",
		Args: command.RangeArgs(0, 1, "a transactional id"), ValidArgsFunction: c.CompleteArgs(transactionalIDs),
	}
	flags := cmd.Flags()
	command.TextVar(flags, &target.Topic, "topic", "", "topic", "topic of a hanging transaction")
	flags.Int32Var(&target.Partition, "partition", -1, "partition `number` of a hanging transaction")
	flags.Int64Var(&target.StartOffset, "start-offset", -1, "first `offset` of a hanging transaction")
	flags.BoolVarP(&yes, "yes", "y", false, "do not ask or warn")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		plan := func(ctx context.Context) (abortion, error) { return c.planHanging(ctx, target) }
		switch {
		case len(args) == 1 && (flags.Changed("topic") || flags.Changed("partition") || flags.Changed("start-offset")):
			return command.Usagef("a transactional id cannot be combined with --topic, --partition or --start-offset")
		case len(args) == 1:
			plan = func(ctx context.Context) (abortion, error) { return c.planFencing(ctx, args[0]) }
		case target.Topic == "" || target.Partition < 0 || target.StartOffset < 0:
			return command.Usagef("specify a transactional id, or --topic, --partition and --start-offset")
		}
		return c.Run(cmd, true, func(untimed context.Context) error {
			ctx, cancel := context.WithTimeout(untimed, c.Timeout)
			defer cancel()
			a, err := plan(ctx)
			if err == nil && !yes {
				err = c.Caution(untimed, a.risk)
			}
			if err != nil {
				return err
			}
			ctx, cancel = context.WithTimeout(untimed, c.Timeout)
			defer cancel()
			result, err := a.run(ctx)
			if err != nil {
				return err
			}
			return c.Print(result)
		})
	}
	return cmd
}

// planFencing checks that an id has a transaction to abort.
func (c *connection) planFencing(ctx context.Context, id string) (abortion, error) {
	described, err := c.describeAll(ctx, id)
	if err != nil {
		return abortion{}, err
	}
	t := described[id]
	if t.State != "Ongoing" {
		return abortion{}, fmt.Errorf("transactional id %q has no transaction to abort; its state is %s", id, t.State)
	}
	return abortion{
		risk: fmt.Sprintf("this discards the open transaction of %q and fences its producer, which must then be restarted", id),
		run: func(ctx context.Context) (command.Result, error) {
			return command.Result{
				Value: map[string]string{"transactionalId": id}, Names: []string{id},
				Table: func(t *command.Table) { t.Line("fenced the producer of %s; no transaction is open", id) },
			}, client.FenceProducer(ctx, c.Kafka, t)
		},
	}, nil
}

// planHanging checks that a hanging transaction starts at the target's offset.
func (c *connection) planHanging(ctx context.Context, target hanging) (abortion, error) {
	topics, err := c.FindTopics(ctx, []string{target.Topic})
	if err == nil {
		err = command.CheckPartitions(topics, []string{target.Topic}, []int32{target.Partition})
	}
	if err != nil {
		return abortion{}, err
	}
	var partition kadm.TopicsSet
	partition.Add(target.Topic, target.Partition)
	open, err := c.openTransactions(ctx, partition)
	if err != nil {
		return abortion{}, err
	}
	where := fmt.Sprintf("offset %d of %s-%d", target.StartOffset, target.Topic, target.Partition)
	i := slices.IndexFunc(open, func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset == target.StartOffset })
	if i < 0 {
		return abortion{}, command.NotFoundf("no open transaction starts at %s; run 'chronik-server txn find-hanging'", where)
	}
	p := open[i]
	owners, err := c.owners(ctx, open[i:i+1])
	if err != nil {
		return abortion{}, err
	}
	t, known := owners[p.ProducerID]
	if !known && c.mayHideTransactions(ctx) {
		return abortion{}, fmt.Errorf("cannot check that the transaction at %s is hanging: %s", where, hiddenTransactions)
	}
	if owns(t, p) {
		return abortion{}, fmt.Errorf("the transaction at %s is not hanging: it belongs to transactional id %q in state %s; "+
			"pass that id to abort it on all partitions", where, t.TxnID, t.State)
	}
	return abortion{
		risk: fmt.Sprintf("this discards the records of producer %d from %s", p.ProducerID, where),
		run: func(ctx context.Context) (command.Result, error) {
			return command.Result{
				Value: newHanging(p), Names: []string{fmt.Sprintf("%s-%d@%d", p.Topic, p.Partition, p.CurrentTxnStartOffset)},
				Table: func(t *command.Table) { t.Line("aborted the transaction at %s", where) },
			}, c.writeAbortMarker(ctx, p, partition)
		},
	}, nil
}

// writeAbortMarker aborts a producer's transaction on one partition, unless that transaction has ended meanwhile.
func (c *connection) writeAbortMarker(ctx context.Context, p kadm.DescribedProducer, partition kadm.TopicsSet) error {
	open, err := c.openTransactions(ctx, partition)
	if err != nil {
		return err
	}
	if !slices.Contains(open, p) { // the marker could hit the producer's next transaction
		return errors.New("the transaction has changed since it was checked; nothing was aborted")
	}
	results, err := c.Admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0), Topics: partition,
	})
	if err != nil {
		return err
	}
	result, ok := results[p.ProducerID].Topics[p.Topic].Partitions[p.Partition]
	if !ok {
		return errors.New("the leader's response does not mention the partition")
	}
	return result.Err
}
