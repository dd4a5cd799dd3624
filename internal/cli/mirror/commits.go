package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
)

// pendingCommits has the transactions that are committed, but still lack markers. A coordinator acknowledges a commit before it
// writes them, and they wait while a partition has too few in-sync replicas. The log then shows such a transaction as open.
type pendingCommits struct {
	transactions []kadm.DescribedTransaction
	unfinished   []kadm.DescribedTransaction // these and all other open ones
	ends         kadm.ListedOffsets          // the log ends before the listing, if they were requested
	err          error                       // the lists may be incomplete
}

// listCommits first reads the log ends of the topics in which it must find hanging transactions.
func (r *reverser) listCommits(ctx context.Context, topics ...string) (c pendingCommits) {
	c.err = r.request(ctx, func(ctx context.Context) error {
		if len(topics) > 0 {
			c.ends, _ = mirrors.LogEnds(ctx, r.Admin, topics...) // see hangs for an unknown end
		}
		open, err := client.OpenTransactions(ctx, r.Admin)
		c.unfinished = slices.Clone(open)
		c.transactions = slices.DeleteFunc(open, func(t kadm.DescribedTransaction) bool { return t.State != "PrepareCommit" })
		return cmp.Or(err, client.CheckCoordinators(ctx, r.Admin))
	})
	return c
}

// hangs returns losses.Partition.Hangs. A transaction from the earlier log end on may be newer than the listing. One that the
// operator may not describe counts as hanging, because it may be committed. So does any unlisted one if that end is unknown.
func (c pendingCommits) hangs(d mirrors.Discard) func(*losses.Transaction) bool {
	end, listed := c.ends.Lookup(d.Topic, d.Partition)
	return func(open *losses.Transaction) bool {
		isUnfinished := func(t kadm.DescribedTransaction) bool {
			return t.ProducerID == open.ProducerID && t.Topics.Lookup(d.Topic, d.Partition)
		}
		return c.err == nil && (!listed || open.FirstOffset < end.Offset) && !slices.ContainsFunc(c.unfinished, isUnfinished)
	}
}

// producers returns the sorted IDs of the producers whose marker a partition lacks.
func (c pendingCommits) producers(topic string, partition int32) (ids []int64) {
	for _, t := range c.transactions {
		if t.Topics.Lookup(topic, partition) {
			ids = append(ids, t.ProducerID)
		}
	}
	slices.Sort(ids)
	return ids
}

// hasOpen reports whether the preview has found a transaction that is neither committed nor aborted here.
func (l loss) hasOpen() bool {
	open := func(t *losses.Transaction) bool { return t.Here == losses.Open }
	return l.Records != nil && (l.Records.Uncommitted > 0 || slices.ContainsFunc(l.Records.Transactions, open))
}

// doubt returns why an open transaction in the partitions may be committed by now, or "". earlier is the preview's list.
func (c pendingCommits) doubt(earlier pendingCommits, partitions []loss) string {
	var open, changed []string
	for _, l := range partitions {
		if !l.hasOpen() {
			continue
		}
		open = append(open, l.name())
		if !slices.Equal(c.producers(l.Topic, l.Partition), earlier.producers(l.Topic, l.Partition)) {
			changed = append(changed, l.name())
		}
	}
	switch {
	case len(open) > 0 && c.err != nil:
		return fmt.Sprintf("the open transactions in %s may be committed, and their coordinators cannot be checked: %s",
			client.Some(open), client.ErrorText(c.err, ""))
	case len(changed) > 0:
		return fmt.Sprintf("a transaction in %s was committed after the preview", client.Some(changed))
	}
	return ""
}

// recheckCommits precedes the truncation. Like recheck, it fails only with --save.
func (r *reverser) recheckCommits(ctx context.Context, partitions []loss) error {
	if !slices.ContainsFunc(partitions, loss.hasOpen) {
		return nil
	}
	switch doubt := r.listCommits(ctx).doubt(r.commits, partitions); {
	case doubt == "":
	case r.saveDir != "":
		return fmt.Errorf("nothing was discarded, because %s; stop the producers, start all nodes, and repeat the command", doubt)
	default:
		r.Warn(doubt)
	}
	return nil
}
