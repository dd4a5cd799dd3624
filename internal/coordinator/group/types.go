package group

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// Client is the client that has sent a request.
type Client struct {
	ID   string // client.id
	Host string // the address it came from, as Kafka writes it: "/127.0.0.1"
}

// Protocol is an assignment strategy that a member supports, with its metadata for it.
type Protocol = consumer.Protocol

// JoinRequest asks to become, or remain, a member of a group.
type JoinRequest struct {
	Group        string
	MemberID     string  // empty: a new member
	InstanceID   *string // a static member's group.instance.id
	Client       Client
	ProtocolType string
	Protocols    []Protocol // in the order of the member's preference
	// SessionTimeout and RebalanceTimeout are the member's.
	SessionTimeout, RebalanceTimeout time.Duration
	// RequireMemberID: a new dynamic member is sent back with an id first (version 4).
	RequireMemberID bool
	// CanSkipAssignment: the answer may tell a leader not to assign (version 9).
	CanSkipAssignment bool
	// Reason is why the client says it joins; for the log.
	Reason string
}

// JoinMember is one member in the leader's JoinAnswer.
type JoinMember struct {
	ID         string
	InstanceID *string
	Metadata   []byte
}

// JoinAnswer answers a JoinRequest.
type JoinAnswer struct {
	Err            error
	MemberID       string
	Generation     int32 // -1 with an error
	ProtocolType   string
	Protocol       string
	Leader         string
	SkipAssignment bool
	Members        []JoinMember // for the leader alone
}

// SyncRequest asks for the member's assignment. The leader's request has the assignments of all members.
type SyncRequest struct {
	Group, MemberID        string
	InstanceID             *string
	Generation             int32
	ProtocolType, Protocol *string // nil before version 5
	Assignments            map[string][]byte
}

// SyncAnswer answers a SyncRequest.
type SyncAnswer struct {
	Err                    error
	ProtocolType, Protocol string
	Assignment             []byte
}

// HeartbeatRequest renews a member's session.
type HeartbeatRequest struct {
	Group, MemberID string
	InstanceID      *string
	Generation      int32
}

// Leaver is a member that leaves, or is removed by an admin (by InstanceID alone).
type Leaver struct {
	MemberID   string
	InstanceID *string
	Reason     string
}

// LeaveAnswer answers the leavers in their order.
type LeaveAnswer struct {
	Err  error
	Errs []error
}

// Offset is an offset to be committed.
type Offset struct {
	Topic       string
	TopicID     [16]byte // zero: not known
	Partition   int32
	Offset      int64
	LeaderEpoch int32 // -1: not known
	Metadata    string
}

// CommitRequest commits offsets for a member (Generation ≥ 0), or for a group without members (Generation -1, MemberID empty).
type CommitRequest struct {
	Group, MemberID string
	InstanceID      *string
	Generation      int32 // or the member epoch
	// ClassicOnly is set for request versions whose clients do not know member epochs.
	ClassicOnly bool
	// FromJava is set if the client names its software as Apache Kafka's Java client does.
	FromJava bool
	// RetentionMillis is how long the offsets are kept; -1: as the broker is configured.
	RetentionMillis int64
	Offsets         []Offset
	// Transaction, if set, keeps the offsets pending until its marker.
	Transaction *coordinator.Transaction
}

// CommitAnswer answers a commit, or a deletion, of offsets: Err for all of it, else Errs in the order of the offsets.
type CommitAnswer struct {
	Err  error
	Errs []error
	// Found says which offsets a deletion has found. With Err they may be deleted all the same.
	Found []bool
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Committed is an offset as it was committed. Offset is -1 if none was.
type Committed struct {
	TopicPartition
	TopicID      [16]byte // of the topic when it was committed; zero: not known
	Offset       int64
	LeaderEpoch  int32
	Metadata     string
	CommitMillis int64
	ExpireMillis int64 // -1: by the broker's retention
	// Local is set if a client has committed the offset while the partition was mirrored. The mirror does not replace it.
	Local bool
	// Replaced is set if a client has committed the offset in a topic of a mirror, before or after the cutover.
	Replaced *Replaced
}

// NeedsImportedID reports whether Kafka has stored the offset without a topic ID. Chronik omits the ID only beside an
// expiry time, which an undo of a cutover can replace with a mirror's tag.
func (c *Committed) NeedsImportedID() bool {
	return c.TopicID == [16]byte{} && c.ExpireMillis < 0 && c.Replaced == nil
}

// FetchRequest asks for committed offsets.
type FetchRequest struct {
	Group      string
	All        bool // all offsets that the group has committed; Partitions is ignored
	Partitions []TopicPartition
	// RequireStable asks which of the offsets an open transaction may change.
	RequireStable bool
	// Member is the sender, if it is a member of a modern group.
	Member *MemberEpoch
}

// MemberEpoch identifies a member in one of its epochs.
type MemberEpoch struct {
	ID    string
	Epoch int32
}

// FetchAnswer answers a FetchRequest: in the order asked, or with All sorted by topic and partition.
type FetchAnswer struct {
	Err     error
	Offsets []Committed
	// Unstable is the set of partitions with pending offsets, if the request has RequireStable.
	Unstable map[TopicPartition]bool
}

// Member is a member in a Description.
type Member struct {
	ID         string
	InstanceID *string
	Client     Client
	Metadata   []byte // of a Stable group only
	Assignment []byte // until the next generation begins
}

// Description describes one group to an admin client.
type Description struct {
	Err          error
	Group        string
	State        State
	ProtocolType string
	Protocol     string // of a Stable group only
	Members      []Member
}

// Listed is a group in a list.
type Listed struct {
	Group, ProtocolType string
	Type                Type
	State               State
}

// ListAnswer answers a request for all groups of a shard, sorted by name.
type ListAnswer struct {
	Err    error
	Groups []Listed
}

// State of a group.
type State uint8

// The states of a group.
const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead
	Assigning   // a modern group waits for its target assignment
	Reconciling // the members of a modern group move toward their targets
	NotReady    // the topics of a streams group do not fit its topology
)

// String returns Kafka's name of the state.
func (s State) String() string {
	switch s {
	case Empty:
		return "Empty"
	case PreparingRebalance:
		return "PreparingRebalance"
	case CompletingRebalance:
		return "CompletingRebalance"
	case Stable:
		return "Stable"
	case Assigning:
		return "Assigning"
	case Reconciling:
		return "Reconciling"
	case NotReady:
		return "NotReady"
	default:
		return "Dead"
	}
}
