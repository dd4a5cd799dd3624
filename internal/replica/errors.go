package replica

import (
	"errors"
	"fmt"
)

// Errors of partitions. Errors of the log itself come from the packages storage and record.
var (
	// ErrUnknownPartition means that the newest image has no such topic or partition.
	ErrUnknownPartition = errors.New("replica: unknown topic or partition")
	// ErrUnknownTopicID means that no topic has the requested id.
	ErrUnknownTopicID = errors.New("replica: unknown topic id")
	// ErrInconsistentTopicID means that the topic with the requested name now has a different id.
	ErrInconsistentTopicID = errors.New("replica: inconsistent topic id")
	// ErrOpening means that this broker is the leader, but the log is not ready yet. See Partition.WaitOpen.
	ErrOpening = errors.New("replica: the partition is being opened")
	// ErrNotLeader means that this broker does not lead the partition, or that its log is not ready.
	ErrNotLeader = errors.New("replica: not the leader of the partition")
	// ErrRestoring is the ErrNotLeader of a leader that is restoring its log from a backup.
	ErrRestoring = fmt.Errorf("%w: it is being restored from a backup", ErrNotLeader)
	// ErrTruncating is the ErrNotLeader of a leader whose replicas are truncating their logs for a failback.
	ErrTruncating = fmt.Errorf("%w: it is being truncated for a failback", ErrNotLeader)
	// ErrFencedLeaderEpoch means that the caller's leader epoch is older than the partition's.
	ErrFencedLeaderEpoch = errors.New("replica: the leader epoch is older than the partition's current epoch")
	// ErrUnknownLeaderEpoch means that the caller's leader epoch is newer than the one in this broker's image.
	ErrUnknownLeaderEpoch = errors.New("replica: the leader epoch is newer than this broker's current epoch")
	// ErrNotEnoughReplicas means that the ISR is smaller than min.insync.replicas. Nothing was appended.
	ErrNotEnoughReplicas = errors.New("replica: fewer in-sync replicas than min.insync.replicas")
	// ErrNotEnoughReplicasAfter means that the records were appended and replicated, but the ISR has since
	// shrunk below min.insync.replicas.
	ErrNotEnoughReplicasAfter = errors.New("replica: fewer in-sync replicas than min.insync.replicas after the append")
	// ErrTimedOut means that a change did not reach the requested durability in time. It may still do so.
	ErrTimedOut = errors.New("replica: timed out before the append was acknowledged")
	// ErrOffsetNotAvailable means that a new leader's high watermark has not reached the start of its epoch
	// yet.
	ErrOffsetNotAvailable = errors.New("replica: the latest offset is not available yet after a leader election")
	// ErrNotReplica means that a follower fetch came from a broker that has no replica of the partition.
	ErrNotReplica = errors.New("replica: the broker has no replica of the partition")
	// ErrStaleBroker means that a newer process of the fetching broker has registered.
	ErrStaleBroker = errors.New("replica: stale broker epoch: the broker has restarted")
)
