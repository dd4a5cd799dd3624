package replica

import (
	"errors"
	"fmt"
)

// Errors of partitions. What the log itself refuses is an error of storage or record.
var (
	// ErrUnknownPartition: no such topic or partition in the newest image.
	ErrUnknownPartition = errors.New("replica: unknown topic or partition")
	// ErrUnknownTopicID: no topic has this id.
	ErrUnknownTopicID = errors.New("replica: unknown topic id")
	// ErrInconsistentTopicID: the topic of this name has another id now.
	ErrInconsistentTopicID = errors.New("replica: inconsistent topic id")
	// ErrOpening: this broker is to lead the partition and its log is not ready yet; see Partition.WaitOpen.
	ErrOpening = errors.New("replica: the partition is being opened")
	// ErrNotLeader: this broker does not lead the partition, or its log is not ready.
	ErrNotLeader = errors.New("replica: not the leader of the partition")
	// ErrRestoring is the ErrNotLeader of a leader that is restoring its log from a backup.
	ErrRestoring = fmt.Errorf("%w: it is being restored from a backup", ErrNotLeader)
	// ErrFencedLeaderEpoch: the caller knows an older leader epoch.
	ErrFencedLeaderEpoch = errors.New("replica: the leader epoch is older than the partition's current epoch")
	// ErrUnknownLeaderEpoch: the caller knows a newer leader epoch than this broker.
	ErrUnknownLeaderEpoch = errors.New("replica: the leader epoch is newer than this broker's current epoch")
	// ErrNotEnoughReplicas: fewer in-sync replicas than min.insync.replicas; nothing was appended.
	ErrNotEnoughReplicas = errors.New("replica: fewer in-sync replicas than min.insync.replicas")
	// ErrNotEnoughReplicasAfter: the records were appended and replicated, and since then too few replicas are in sync.
	ErrNotEnoughReplicasAfter = errors.New("replica: fewer in-sync replicas than min.insync.replicas after the append")
	// ErrTimedOut: what was appended was not as durable as asked in time. It may become so.
	ErrTimedOut = errors.New("replica: timed out before the append was acknowledged")
	// ErrOffsetNotAvailable: after an election the high watermark is not known up to the start of the leader epoch yet.
	ErrOffsetNotAvailable = errors.New("replica: the latest offset is not available yet after a leader election")
	// ErrNotReplica: a fetch as a replica comes from a broker that has none of the partition.
	ErrNotReplica = errors.New("replica: the broker has no replica of the partition")
	// ErrStaleBroker: another process of the broker has registered since.
	ErrStaleBroker = errors.New("replica: stale broker epoch: the broker has restarted")
)
