package broker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// A connection is closed at its maxWrongAttempts-th attempt to use a group that another broker coordinates.
// Requests within wrongAttemptInterval count as one attempt, so the pipelined requests and quick retries of an
// ordinary coordinator move never close it.
const (
	maxWrongAttempts     = 5
	wrongAttemptInterval = time.Second
)

// wrongCoordinator counts a connection's consecutive attempts to use one group that another broker coordinates.
type wrongCoordinator struct {
	partition int32 // stores the group; unlike the ID, it has a fixed size
	attempts  int
	counted   time.Time // when the last attempt started
}

// checkCoordinator returns an error, which closes the connection, if the client ignores NOT_COORDINATOR.
//
// Java's clients of the consumer, share and streams protocols identify the connection to their coordinator by
// its node ID, and keep it open when FindCoordinator returns that ID with another address. If the old address
// leads to another broker, as it can after a failover, they retry there until that broker closes the connection.
func (s *session) checkCoordinator(c *call, req kmsg.Request) error {
	id, ok := memberGroup(req)
	if !ok {
		return nil
	}
	partition, leader := groupLeader(s.broker.ctl.Image(), id)
	wrong := &s.wrongCoordinator
	switch {
	case leader == s.broker.opts.NodeID || leader == metadata.NoLeader:
		*wrong = wrongCoordinator{}
	case wrong.attempts == 0 || wrong.partition != partition:
		*wrong = wrongCoordinator{partition: partition, attempts: 1, counted: c.start}
	case c.start.Sub(wrong.counted) >= wrongAttemptInterval:
		wrong.attempts++
		wrong.counted = c.start
	}
	if wrong.attempts < maxWrongAttempts {
		return nil
	}
	return fmt.Errorf("broker: the client keeps sending requests for group %q, which broker %d coordinates; "+
		"if this recurs, check that each advertised address leads to its broker", metadata.Clip(id), leader)
}

// memberGroup returns the group of a request that those clients send to their coordinator. A consumer that
// assigns its partitions itself sends no heartbeats.
func memberGroup(req kmsg.Request) (id string, ok bool) {
	switch req := req.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return req.Group, true
	case *kmsg.ShareGroupHeartbeatRequest:
		return req.GroupID, true
	case *kmsg.StreamsGroupHeartbeatRequest:
		return req.Group, true
	case *kmsg.OffsetCommitRequest:
		return req.Group, true
	case *kmsg.OffsetFetchRequest:
		if len(req.Groups) == 1 { // they use a version that lists the groups
			return req.Groups[0].Group, true
		}
	}
	return "", false
}

// groupLeader returns the partition that stores a group, and its leader or metadata.NoLeader.
func groupLeader(img *metadata.Image, id string) (partition, leader int32) {
	topic := img.TopicByName(group.Topic)
	if topic == nil {
		return 0, metadata.NoLeader
	}
	partition = coordinator.PartitionFor(id, int32(len(topic.Partitions)))
	return partition, topic.Partitions[partition].Leader
}
