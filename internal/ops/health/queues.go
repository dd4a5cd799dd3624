package health

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/wire"
)

// addStuckQueues adds the queues in a leader's wire.TagStuckQueues. Earlier releases and Kafka send none.
func (s *Status) addStuckQueues(tags *kmsg.Tags) {
	var stuck []wire.StuckQueue
	if encoded, ok := wire.Tag(tags, wire.TagStuckQueues); ok && json.Unmarshal(encoded, &stuck) == nil {
		s.StuckQueues = append(s.StuckQueues, stuck...)
	}
}

// stuckQueueProblems sorts the stuck queues and returns one problem for each group.
func (s *Status) stuckQueueProblems() (problems []string) {
	slices.SortFunc(s.StuckQueues, func(a, b wire.StuckQueue) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var partitions []string
	for i, q := range s.StuckQueues {
		partitions = append(partitions, fmt.Sprintf("%s-%d", q.Topic, q.Partition))
		if i+1 == len(s.StuckQueues) || s.StuckQueues[i+1].Group != q.Group {
			problems = append(problems, fmt.Sprintf("share group %q is stuck on %s because it cannot write to its dead-letter topic %q: %s "+
				"(to skip these records, remove the group's errors.deadletterqueue.topic.name)", q.Group, ops.Some(partitions), q.DeadLetterTopic, q.Cause))
			partitions = nil
		}
	}
	return problems
}
