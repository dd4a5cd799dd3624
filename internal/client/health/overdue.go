package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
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

// overdueProblems sorts the overdue transactions, the oldest first, and describes them.
func (s *Status) overdueProblems() (problems []problem.Problem) {
	slices.SortFunc(s.Overdue, func(a, b OverdueTransaction) int {
		return cmp.Or(cmp.Compare(b.AgeMillis, a.AgeMillis), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, t := range s.Overdue {
		problems = append(problems, problem.OverdueTransaction(t.Topic, t.Partition, t.StartOffset, time.Duration(t.AgeMillis)*time.Millisecond))
	}
	return problems
}
