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
	// overdrawnRecords limits a partition's records in flight, or those in backoff, while their memory is used up.
	overdrawnRecords = 100
	// backoffFraction is the part of the budget for records in backoff. They stay for long, and must leave room for
	// other queues, also in the coordinators' smaller budget.
	backoffFraction = 4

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

// backoffExhausted reports whether there is no memory for more records in backoff.
func (m *Manager) backoffExhausted() bool {
	budget := m.o.Budget
	return budget.Overdrawn() || budget.Limit > 0 && m.backoffBytes.Load() > budget.Limit/backoffFraction
}

// lacksBackoffMemoryLocked reports whether the partition must add no records to its backoff. It can always use a small
// amount, so that one failing queue does not stop the others at their first failure.
func (p *partition) lacksBackoffMemoryLocked() bool {
	return p.charged.backoff > partitionBytes && p.m.backoffExhausted()
}

// charge is the memory of a partition.
type charge struct{ total, backoff int64 }

// chargeLocked brings the budget up to date with the partition's size.
func (p *partition) chargeLocked() {
	var size charge
	switch {
	case p.closed:
	case p.state == nil:
		size.total = partitionBytes
	default:
		size = charge{total: partitionBytes + p.state.Bytes(), backoff: p.state.BackoffBytes()}
		if p.archiving {
			size.total += partitionBytes
		}
	}
	if size != p.charged {
		p.m.o.Budget.Charge(size.total - p.charged.total)
		p.m.backoffBytes.Add(size.backoff - p.charged.backoff)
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
