package txn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// hanging is a transaction that is open on a partition, and that no coordinator will end.
type hanging struct {
	Topic         string    `json:"topic"`
	Partition     int32     `json:"partition"`
	StartOffset   int64     `json:"startOffset"`
	ProducerID    int64     `json:"producerId"`
	ProducerEpoch int16     `json:"producerEpoch"`
	LastWrite     time.Time `json:"lastWrite"`
}

func (c *connection) findHanging() *cobra.Command {
	var topics []string
	var minAge time.Duration
	cmd := &cobra.Command{
		Use:   "find-hanging",
		Short: "Find open transactions that no coordinator will end",
		Long: "Finds transactions that are open on a partition but unknown to their coordinator. Such a transaction blocks\n" +
			"read_committed consumers and compaction until you abort it. The command exits with 1 if it finds any.\n\n" +
			"Run it with DESCRIBE on all transactional ids: a transaction that you cannot describe looks hanging.",
		Args: command.NoArgs,
	}
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "search only these `topics`; the default is all, including internal ones")
	cmd.Flags().DurationVar(&minAge, "min-age", 15*time.Minute, "ignore transactions whose last write is more recent")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if minAge < 0 {
			return command.Usagef("--min-age %v: must be 0 or more", minAge)
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			details, err := c.FindTopics(ctx, topics)
			if err != nil {
				return err
			}
			if len(topics) > 0 {
				maps.DeleteFunc(details, func(name string, _ kadm.TopicDetail) bool { return !slices.Contains(topics, name) })
			} else {
				c.WarnOfHiddenTopics(ctx, "the search")
			}
			found, err := c.hangingIn(ctx, details.TopicsSet(), minAge)
			if len(found) > 0 && c.mayHideTransactions(ctx) {
				c.Warn("these transactions may be healthy, because " + hiddenTransactions)
			}
			if err == nil {
				err = c.Print(hangingResult(found, minAge))
			}
			if err == nil && len(found) > 0 {
				err = command.ErrReported
			}
			return err
		})
	}
	return cmd
}

// hangingIn returns the hanging transactions of partitions. It reads the partitions again after the coordinators,
// because a healthy transaction may end between the first two reads.
func (c *connection) hangingIn(ctx context.Context, partitions kadm.TopicsSet, minAge time.Duration) ([]hanging, error) {
	open, err := c.openTransactions(ctx, partitions)
	if err != nil {
		return nil, err
	}
	open = slices.DeleteFunc(open, func(p kadm.DescribedProducer) bool { return age(time.UnixMilli(p.LastTimestamp)) < minAge })
	owners, err := c.owners(ctx, open)
	if err != nil {
		return nil, err
	}
	var again kadm.TopicsSet
	suspects := map[hanging]bool{}
	for _, p := range open {
		if !owns(owners[p.ProducerID], p) {
			again.Add(p.Topic, p.Partition)
			suspects[newHanging(p)] = true
		}
	}
	open, err = c.openTransactions(ctx, again)
	found := []hanging{}
	for _, p := range open {
		if h := newHanging(p); suspects[h] {
			found = append(found, h)
		}
	}
	return found, err
}

func newHanging(p kadm.DescribedProducer) hanging {
	return hanging{p.Topic, p.Partition, p.CurrentTxnStartOffset, p.ProducerID, p.ProducerEpoch, time.UnixMilli(p.LastTimestamp).UTC()}
}

// openTransactions returns the producers that have an open transaction on the partitions, in order.
func (c *connection) openTransactions(ctx context.Context, partitions kadm.TopicsSet) (open []kadm.DescribedProducer, _ error) {
	if len(partitions) == 0 {
		return nil, nil // kadm would describe all partitions
	}
	described, err := c.Admin.DescribeProducers(ctx, partitions)
	if err != nil {
		return nil, err
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			return nil, fmt.Errorf("cannot describe the producers of %s-%d: %s", p.Topic, p.Partition, c.KafkaErrorText(p.Err, p.ErrMessage))
		}
		for _, producer := range p.ActiveProducers.Sorted() {
			if producer.CurrentTxnStartOffset >= 0 {
				open = append(open, producer)
			}
		}
	}
	return open, nil
}

// owners returns what the coordinators know about the producers, by producer id. It fails unless all coordinators
// respond, because a missing response would make healthy transactions look hanging.
func (c *connection) owners(ctx context.Context, producers []kadm.DescribedProducer) (map[int64]kadm.DescribedTransaction, error) {
	if len(producers) == 0 {
		return nil, nil
	}
	var ids []int64
	for _, p := range producers {
		ids = append(ids, p.ProducerID)
	}
	slices.Sort(ids)
	if err := client.CheckCoordinators(ctx, c.Admin); err != nil {
		return nil, err
	}
	listed, err := c.Admin.ListTransactions(ctx, slices.Compact(ids), nil)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	described, err := c.Admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	if err != nil {
		return nil, err
	}
	owners := map[int64]kadm.DescribedTransaction{}
	for _, t := range described {
		if t.Err == nil {
			owners[t.ProducerID] = t
		} else if !errors.Is(t.Err, kerr.TransactionalIDNotFound) {
			return nil, t.Err
		}
	}
	return owners, nil
}

const hiddenTransactions = "you lack DESCRIBE permission on all transactional ids; get that permission, and repeat the command"

// mayHideTransactions reports whether the user lacks DESCRIBE on all transactional ids. ListTransactions silently omits the
// ids that the user cannot describe. An ACL that hides only single ids is not detected.
func (c *connection) mayHideTransactions(ctx context.Context) bool {
	const all = "*"
	return errors.Is(c.Admin.FindTxnCoordinators(ctx, all)[all].Err, kerr.TransactionalIDAuthorizationFailed)
}

// owns reports whether a coordinator's transaction will write a marker to the producer's partition. A partition has a
// higher epoch than the coordinator only if __transaction_state has lost records, and then rejects the marker.
func owns(t kadm.DescribedTransaction, p kadm.DescribedProducer) bool {
	return client.IsOpenTransaction(t.State) && t.Topics.Lookup(p.Topic, p.Partition) && p.ProducerEpoch <= t.ProducerEpoch
}

func hangingResult(found []hanging, minAge time.Duration) command.Result {
	r := command.Result{Value: found, Table: func(t *command.Table) {
		if len(found) == 0 {
			t.Line("no hanging transactions")
			if minAge > 0 {
				t.Line("transactions with a write in the last %s were not checked; add --min-age 0 to include them", minAge)
			}
			return
		}
		t.Head("TOPIC", "PARTITION", "START-OFFSET", "PRODUCER-ID", "EPOCH", "IDLE")
		for _, h := range found {
			t.Row(h.Topic, h.Partition, h.StartOffset, h.ProducerID, h.ProducerEpoch, age(h.LastWrite))
		}
		t.Line("")
		t.Line("to abort the first: chronik-server txn abort --topic %s --partition %d --start-offset %d",
			found[0].Topic, found[0].Partition, found[0].StartOffset)
	}}
	for _, h := range found {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d@%d", h.Topic, h.Partition, h.StartOffset))
	}
	return r
}
