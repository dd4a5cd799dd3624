package streams

import (
	"cmp"
	"iter"
	"slices"
)

// Task is one partition of all inputs of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

func (t Task) compare(u Task) int {
	return cmp.Or(cmp.Compare(t.Subtopology, u.Subtopology), cmp.Compare(t.Partition, u.Partition))
}

// Tasks is an immutable set of tasks, sorted by subtopology and partition.
type Tasks []Task

// NewTasks turns a list into a set, in place.
func NewTasks(list []Task) Tasks {
	slices.SortFunc(list, Task.compare)
	return slices.Compact(list)
}

// Has reports whether the set contains t.
func (s Tasks) Has(t Task) bool {
	_, found := slices.BinarySearchFunc(s, t, Task.compare)
	return found
}

// BySubtopology yields each subtopology's ID and partitions, in order.
func (s Tasks) BySubtopology() iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var partitions []int32
		for i, t := range s {
			partitions = append(partitions, t.Partition)
			if i+1 == len(s) || s[i+1].Subtopology != t.Subtopology {
				if !yield(t.Subtopology, partitions) {
					return
				}
				partitions = nil
			}
		}
	}
}

// Assignment is a member's tasks by role. An active task processes records; a standby only copies its state.
type Assignment struct{ Active, Standby Tasks }

// TaskOffset is the sum of a task's changelog offsets, as a member reports it.
type TaskOffset struct {
	Task
	Offset int64
}
