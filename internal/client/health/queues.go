package health

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
)

// addStuckQueues adds the queues in a leader's wire.TagStuckQueues. Earlier releases and Kafka send none.
func (s *Status) addStuckQueues(tags *kmsg.Tags) {
	var stuck []wire.StuckQueue
	if encoded, ok := wire.Tag(tags, wire.TagStuckQueues); ok && json.Unmarshal(encoded, &stuck) == nil {
		s.StuckQueues = append(s.StuckQueues, stuck...)
	}
}

// stuckQueueProblems sorts the stuck queues and describes them.
func (s *Status) stuckQueueProblems() (problems []problem.Problem) {
	slices.SortFunc(s.StuckQueues, func(a, b wire.StuckQueue) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, q := range s.StuckQueues {
		problems = append(problems, problem.StuckQueue(q.Group, q.Topic, q.Partition, q.DeadLetterTopic, q.Cause))
	}
	return problems
}
