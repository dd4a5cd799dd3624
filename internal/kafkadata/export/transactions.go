package export

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// transactions is the state of a partition of __transaction_state, by transactional ID.
type transactions map[string]txn.Metadata

func (all transactions) apply(r coordinator.Record) error {
	id, known, err := txn.ParseKey(r.Key)
	switch {
	case !known:
	case r.Value == nil:
		delete(all, id)
	default:
		all[id], err = txn.ParseValue(r.Value)
	}
	return err
}

// checkTransactions reports the transactions that Kafka may end while one of their partitions waits for its broker. Kafka 4.4
// writes no marker to a partition without a leader, so the transaction would remain open there.
func (n *Node) checkTransactions(r *report, image *kraft.Image) {
	elsewhere := func(p txn.Partition) bool {
		state, exists := image.Topics[image.TopicIDs[p.Topic]].Partitions[p.Index]
		return exists && !slices.Contains(state.ISR, n.ID)
	}
	const remedy = "start Chronik, stop the application, and wait until 'chronik-server txn list' shows that the transaction has ended"
	partitions := image.Topics[image.TopicIDs[metadata.TransactionStateTopic]].Partitions
	for _, index := range slices.Sorted(maps.Keys(partitions)) {
		all := transactions{}
		if err := n.walkLed(metadata.TransactionStateTopic, partitions[index], all.apply); err != nil {
			r.block(metadata.TransactionStateTopic, "Kafka could not load it: "+err.Error(), repairRemedy)
		}
		for _, id := range slices.Sorted(maps.Keys(all)) {
			switch md, subject := all[id], "transactional ID "+id; {
			case !slices.ContainsFunc(md.Partitions, elsewhere):
			case md.State == txn.PrepareCommit && n.Metadata != nil: // a repeated run cannot start Chronik
				r.block(subject, "its commit is acknowledged, but Kafka would skip the markers on brokers that start after this one", remedy)
			case md.State == txn.Ongoing, md.State == txn.PrepareAbort, md.State == txn.PrepareCommit:
				r.add(kafkadata.Changed, subject, "if Kafka ends its transaction before all brokers have started, the transaction remains open on "+
					"the late ones, and blocks read_committed consumers", remedy+"; otherwise run kafka-transactions.sh find-hanging on each broker afterward")
			}
		}
	}
}

// checkLostMarkers blocks on the open transactions of uncleanly elected leaders. The metadata alone cannot decide, because a
// leader without running followers reports the end of its recovery only periodically.
func (n *Node) checkLostMarkers(r *report, s *Snapshot) {
	for _, l := range n.Logs {
		name, p := l.ID.String(), s.Image.Topics[l.ID.TopicID].Partitions[l.ID.Partition]
		if slices.Contains(p.ISR, n.ID) && slices.Contains(s.Recovering, name) && l.MayHaveOpenTransaction(n.fs, n.home(l.ID)) {
			r.block("partition "+name,
				"an unclean election may have lost a transaction's marker, so in Kafka the producer's next commit could cover aborted records",
				"start Chronik, let open transactions end, abort those that 'chronik-server txn find-hanging --min-age 0' lists, and wait a minute")
		}
	}
}
