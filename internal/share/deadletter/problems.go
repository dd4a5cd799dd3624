package deadletter

import "github.com/chronik-stream/chronik/internal/platform/problem"

// Problems implements problem.Source.
func (w *Writer) Problems() (problems []problem.Problem) {
	for _, q := range w.Stuck() {
		problems = append(problems, problem.StuckQueue(q.Group, q.Topic, q.Partition, q.DeadLetterTopic, q.Cause))
	}
	return problems
}
