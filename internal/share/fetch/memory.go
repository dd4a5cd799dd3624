package fetch

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// ErrMemoryLimit means that a share partition cannot be loaded until others are unloaded.
var ErrMemoryLimit = errors.New("the broker is at its memory limit for share partitions")

const (
	// partitionBytes is the memory of a loaded share partition without records in flight. Most of it is the stack
	// of its goroutine, so the goroutine for dead letters costs as much again.
	partitionBytes = 8 << 10
	// sessionPartitionBytes is the memory for one partition in a session and in its waiting fetch.
	sessionPartitionBytes = 512
	// maxSessionPartitions bounds the partitions of all sessions together. Clients can name ones that do not exist.
	maxSessionPartitions = 250_000
	// overdrawnRecords limits a partition's records in flight, and those in backoff, while the budget is overdrawn.
	overdrawnRecords = 100

	memoryAdvice = "raise memory.limit, add nodes, or stop the consumers of some share groups"
)

// sessionPartitionLimit returns how many partitions all sessions may have. They are not charged to the budget, or
// sessions that wait for room could leave none.
func (m *Manager) sessionPartitionLimit() int64 {
	if m.o.Budget.Limit <= 0 {
		return maxSessionPartitions
	}
	return min(maxSessionPartitions, m.o.Budget.Limit/2/sessionPartitionBytes)
}

// admit returns an error unless another share partition fits. Consumers leave an eighth of the budget for records
// in flight, and for partitions that are loaded only to write their dead letters.
func (m *Manager) admit(forConsumer bool) error {
	need := int64(partitionBytes)
	if forConsumer {
		need += m.o.Budget.Limit / 8
	}
	if m.o.Budget.Admit(need) {
		return nil
	}
	const msg = "rejecting share partitions: memory limit reached"
	m.warnings.Warn(m.o.Logger, msg, msg, "limit", m.o.Budget.Limit, "advice", memoryAdvice)
	return ErrMemoryLimit
}

// chargeLocked brings the budget up to date with the partition's size.
func (p *partition) chargeLocked() {
	size := int64(partitionBytes)
	switch {
	case p.closed:
		size = 0
	case p.archiving:
		size += partitionBytes + p.state.Bytes()
	case p.state != nil:
		size += p.state.Bytes()
	}
	if size != p.charged {
		p.m.o.Budget.Charge(size - p.charged)
		p.charged = size
	}
}

// memoryProblems reports a warning, because the remedy may need a rolling restart.
func (m *Manager) memoryProblems() []problem.Problem {
	if !m.o.Budget.Exhausted() {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.Queues, Warning: true,
		Message: fmt.Sprintf("node %d has no memory for more share partitions, so some queues receive no records; %s", m.o.NodeID, memoryAdvice),
	}}
}
