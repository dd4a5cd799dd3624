package restore

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/record"
)

// outcomes has the producers whose latest transaction was committed at a point, by producer id.
type outcomes map[int64]decision

// decision is the state of a transactional id whose coordinator has decided to commit.
type decision struct {
	txn.Metadata
	stale bool // the coordinator's log has an earlier state than the point
}

func (s *source) loadOutcomes(ctx context.Context) (outcomes, error) {
	c, err := s.contents.get(ctx)
	if err != nil {
		return nil, err
	}
	all := outcomes{}
	for _, l := range c.coordinatorLogs(txn.Topic) {
		committed := map[string]txn.Metadata{}
		apply := func(_ record.Batch, r record.Record) error {
			id, known, err := txn.ParseKey(r.Key)
			if !known {
				return err
			}
			if delete(committed, id); r.Value == nil {
				return nil
			}
			md, err := txn.ParseValue(r.Value)
			if md.State == txn.PrepareCommit || md.State == txn.CompleteCommit {
				committed[id] = md
			}
			return err
		}
		if err := s.replay(ctx, l, apply, func(int64, bool) {}); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", txn.Topic, err)
		}
		for _, md := range committed {
			all[md.Producer.ID] = decision{md, l.Stale}
		}
	}
	return all, nil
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
