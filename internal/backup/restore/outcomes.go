package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/record"
)

// outcomes has the producers whose latest transaction was committed at a point, by producer id.
type outcomes map[int64]decision

// decision is the state of a transactional id.
type decision struct {
	txn.Metadata
	stale bool // a later state may be missing, because the coordinator's log is older than the point or has a gap
}

// transactions is what the point's txn.Topic holds. It is immutable.
type transactions struct {
	outcomes
	// outdated has the sorted transactional IDs of each partition whose latest state may be missing.
	outdated map[int32][]string
	lost     lossError
	loaded   time.Time
}

// expired reports whether to look for the lost objects again, which the operator may have replaced.
func (t *transactions) expired() bool {
	return len(t.lost.ranges) > 0 && time.Since(t.loaded) >= longestRetry
}

func (s *source) loadTransactions(ctx context.Context) (*transactions, error) {
	c, err := s.contents.get(ctx)
	if err != nil {
		return nil, err
	}
	all := &transactions{outcomes: outcomes{}, outdated: map[int32][]string{}}
	for _, l := range c.coordinatorLogs(txn.Topic) {
		if s.txnLogs[l.Index] == nil {
			s.txnLogs[l.Index] = newReplay(l, &txnLog{stale: l.Stale, ids: map[string]decision{}})
		}
		r := s.txnLogs[l.Index]
		if err := r.run(ctx, s.archive); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", txn.Topic, err)
		}
		all.lost.add(txn.Topic, l.Index, r.lost)
		for _, id := range slices.Sorted(maps.Keys(r.state.ids)) {
			d := r.state.ids[id]
			if d.State == txn.PrepareCommit || d.State == txn.CompleteCommit {
				all.outcomes[d.Producer.ID] = d
			}
			if d.stale {
				all.outdated[l.Index] = append(all.outdated[l.Index], id)
			}
		}
	}
	maps.DeleteFunc(s.txnLogs, func(_ int32, r *replay[*txnLog]) bool { return len(r.lost) > 0 })
	all.loaded = time.Now()
	return all, nil
}

// txnLog is the coordinatorState of a partition of txn.Topic.
type txnLog struct {
	stale bool
	ids   map[string]decision
}

func (t *txnLog) apply(_ record.Batch, r record.Record) error {
	id, known, err := txn.ParseKey(r.Key)
	if !known {
		return err
	}
	if r.Value == nil {
		delete(t.ids, id)
		return nil
	}
	md, err := txn.ParseValue(r.Value)
	t.ids[id] = decision{md, t.stale}
	return err
}

func (*txnLog) end(int64, bool) {}

func (t *txnLog) skip() {
	for id, d := range t.ids {
		t.ids[id] = decision{d.Metadata, true}
	}
}

// commits reports whether the transaction that a producer has open at the end of a topic's log was committed. It must
// be the transaction of the decision, and not an earlier or later one of the same producer.
func (o outcomes) commits(p txn.Producer, topic string, l *point.Log) bool {
	d, decided := o[p.ID]
	switch {
	case !decided:
		return false
	case d.Version2: // each transaction has its own epoch, which the decision has bumped
		return d.Producer.Epoch == p.Epoch+1
	}
	// The transactions share an epoch. They are the same if both logs are from one instant, because the next one
	// starts only after all markers.
	return d.State == txn.PrepareCommit && d.Producer == p && !d.stale && !l.Stale &&
		d.Partitions.Contains(txn.Partition{Topic: topic, Index: l.Index})
}
