package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/wire"
)

// OverdueTransaction is the oldest transaction of a partition, if it has been open for longer than any timeout allows.
type OverdueTransaction struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	StartOffset int64  `json:"startOffset"`
	AgeMillis   int64  `json:"ageMs"`
}

// addOverdue adds the transaction in a leader's wire.TagOverdueTransaction.
func (s *Status) addOverdue(topic string, partition int32, tagged []byte) {
	if first, age, ok := wire.OverdueTransaction(tagged); ok {
		s.Overdue = append(s.Overdue, OverdueTransaction{Topic: topic, Partition: partition, StartOffset: first, AgeMillis: age.Milliseconds()})
	}
}

// overdueProblem sorts the overdue transactions, the oldest first, and describes them.
func (s *Status) overdueProblem() string {
	slices.SortFunc(s.Overdue, func(a, b OverdueTransaction) int {
		return cmp.Or(cmp.Compare(b.AgeMillis, a.AgeMillis), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	names := make([]string, len(s.Overdue))
	for i, t := range s.Overdue {
		age := (time.Duration(t.AgeMillis) * time.Millisecond).Round(time.Second)
		names[i] = fmt.Sprintf("%s-%d from offset %d for %s", t.Topic, t.Partition, t.StartOffset, age)
	}
	return ops.Plural(len(names), "partition") + " with an overdue transaction that blocks read_committed consumers; run 'txn find-hanging': " + ops.Some(names)
}
