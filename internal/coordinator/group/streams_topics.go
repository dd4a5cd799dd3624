package group

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

const (
	// CreationTimeout is how long a streams group waits for the outcome of an attempt to create its topics.
	CreationTimeout = 30 * time.Second
	// The delay between two attempts doubles within these bounds.
	minCreationBackoff, maxCreationBackoff = time.Second, 30 * time.Second
)

// topicCreation paces the attempts to create a streams group's internal topics.
type topicCreation struct {
	notBefore time.Time
	backoff   time.Duration
	err       error // of the last attempt
}

// begin starts an attempt and returns the missing topics, or returns nil if no attempt is due.
func (c *topicCreation) begin(now coordinator.Now, missing []streams.InternalTopic) []streams.InternalTopic {
	if len(missing) == 0 || now.Time.Before(c.notBefore) {
		return nil
	}
	c.notBefore = now.Time.Add(CreationTimeout)
	return missing
}

// InternalTopicsCreated ends the attempt that StreamsAnswer.Create started. Heartbeats report err as a status.
func (m *Machine) InternalTopicsCreated(now coordinator.Now, groupID string, err error) coordinator.Result {
	s := m.streamsGroup(groupID)
	if s == nil {
		return coordinator.Result{Key: groupID}
	}
	backoff := min(max(2*s.creation.backoff, minCreationBackoff), maxCreationBackoff)
	s.creation = topicCreation{notBefore: now.Time.Add(backoff), backoff: backoff, err: err}
	return s.settle(now)
}
