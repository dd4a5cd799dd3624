package binding

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/replica"
)

// Quorum is a node's contact with the metadata quorum. cluster.Cluster implements it.
type Quorum interface {
	// CutOff reports whether the node has lost contact.
	CutOff() bool
	// QuorumExited reports whether too many voters have exited for any election.
	QuorumExited() bool
	// Sync returns nil once the node's replicas have seen every change that was committed before the call.
	Sync(ctx context.Context) error
}

// soleVoter is the Quorum of a node that decides all changes itself.
type soleVoter struct{}

func (soleVoter) CutOff() bool               { return false }
func (soleVoter) QuorumExited() bool         { return false }
func (soleVoter) Sync(context.Context) error { return nil }

// Leadership implements coordinator.Log.
func (l *partitionLog) Leadership() coordinator.Leadership {
	switch p, err := l.replicas.ByID(l.topic, l.index); {
	case err != nil:
		return coordinator.Uncertain
	case !p.Shared():
		return coordinator.Exclusive
	case !p.Superseded():
		return coordinator.Leased
	case l.replicas.Deposed() || p.Isolated():
		return coordinator.Isolated
	case l.quorum.QuorumExited(): // members keep their partitions until the quorum returns
		return coordinator.Leased
	}
	return coordinator.Uncertain
}

// Confirm implements coordinator.Log.
func (l *partitionLog) Confirm(ctx context.Context, epoch int32) error {
	if err := l.quorum.Sync(ctx); err != nil {
		return fmt.Errorf("%w: %s", coordinator.ErrUnconfirmed, err.Error())
	}
	p, err := l.replicas.ByID(l.topic, l.index)
	if err == nil {
		err = p.CheckLeader(epoch)
	}
	return logError(err)
}

// Coordinates returns nil if clients may be sent to this broker for a key that its image assigns to it.
func (c *Coordinator[M]) Coordinates(ctx context.Context, key string) error {
	log := c.logFor(key)
	if log == nil {
		return coordinator.ErrNotCoordinator
	}
	if l := log.Leadership(); l == coordinator.Exclusive || l == coordinator.Leased {
		return nil
	}
	return log.Confirm(ctx, replica.AnyEpoch)
}

// logFor returns the log that stores a key, or nil if the topic does not exist.
func (c *Coordinator[M]) logFor(key string) *partitionLog {
	t := c.Image().TopicByName(c.topic)
	if t == nil {
		return nil
	}
	return c.logOf(t.ID, coordinator.PartitionFor(key, int32(len(t.Partitions))))
}
