package kraft

// These structs are the schemas: their fields have Kafka's names, types and order. Struct tags add the rest:
//
//	since    the first record version that has the field
//	tag      the number of a tagged field; such fields come last, in ascending order
//	default  the value of an absent integer, or "null" for a list in which nil and empty differ

// RegisterBroker registers a broker, or replaces its registration.
type RegisterBroker struct {
	BrokerID             int32
	IsMigratingZkBroker  bool `since:"2"`
	IncarnationID        UUID
	BrokerEpoch          int64
	EndPoints            []Listener
	Features             []SupportedFeature
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool   `since:"1"`
	LogDirs              []UUID `since:"3" tag:"0"`
	CordonedLogDirs      []UUID `since:"4" tag:"1" default:"null"`
}

// UnregisterBroker removes a broker.
type UnregisterBroker struct {
	BrokerID    int32
	BrokerEpoch int64
}

// Topic creates a topic without partitions.
type Topic struct {
	Name    string
	TopicID UUID
}

// Partition sets the whole state of a partition.
type Partition struct {
	PartitionID            int32
	TopicID                UUID
	Replicas               []int32
	ISR                    []int32
	RemovingReplicas       []int32
	AddingReplicas         []int32
	Leader                 int32 // -1 for none
	LeaderEpoch            int32
	PartitionEpoch         int32
	Directories            []UUID  `since:"1"`
	LeaderRecoveryState    int8    `tag:"0"`
	EligibleLeaderReplicas []int32 `since:"2" tag:"1" default:"null"`
	LastKnownELR           []int32 `since:"2" tag:"2" default:"null"`
}

// Config sets or deletes a dynamic configuration value.
type Config struct {
	ResourceType int8
	ResourceName string
	Name         string
	Value        *string // nil deletes
}

// PartitionChange updates a partition. A field that has its default, which may not be zero, changes nothing.
type PartitionChange struct {
	PartitionID            int32
	TopicID                UUID
	ISR                    []int32 `tag:"0" default:"null"`
	Leader                 int32   `tag:"1" default:"-2"`
	Replicas               []int32 `tag:"2" default:"null"`
	RemovingReplicas       []int32 `tag:"3" default:"null"`
	AddingReplicas         []int32 `tag:"4" default:"null"`
	LeaderRecoveryState    int8    `tag:"5" default:"-1"`
	EligibleLeaderReplicas []int32 `since:"2" tag:"6" default:"null"`
	LastKnownELR           []int32 `since:"2" tag:"7" default:"null"`
	Directories            []UUID  `since:"1" tag:"8" default:"null"`
}

// FenceBroker is the older form of a BrokerRegistrationChange that fences.
type FenceBroker struct {
	ID    int32
	Epoch int64
}

// UnfenceBroker is the older form of a BrokerRegistrationChange that unfences.
type UnfenceBroker struct {
	ID    int32
	Epoch int64
}

// RemoveTopic deletes a topic, its partitions and its configuration.
type RemoveTopic struct {
	TopicID UUID
}

// DelegationToken creates or renews a token.
type DelegationToken struct {
	Owner               string
	Requester           string
	Renewers            []string
	IssueTimestamp      int64
	MaxTimestamp        int64
	ExpirationTimestamp int64
	TokenID             string
}

// UserScramCredential sets a user's credential for one mechanism.
type UserScramCredential struct {
	Name       string
	Mechanism  int8
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32
}

// FeatureLevel finalizes a feature. Level 0 removes it.
type FeatureLevel struct {
	Name         string
	FeatureLevel int16
}

// ClientQuota sets or removes one quota.
type ClientQuota struct {
	Entity []QuotaEntity
	Key    string
	Value  float64
	Remove bool
}

// ProducerIDs assigns a broker the block of producer IDs that ends before NextProducerID.
type ProducerIDs struct {
	BrokerID       int32
	BrokerEpoch    int64
	NextProducerID int64
}

// BrokerRegistrationChange updates a broker. A field that has its zero value changes nothing.
type BrokerRegistrationChange struct {
	BrokerID             int32
	BrokerEpoch          int64
	Fenced               int8   `tag:"0"` // 1 fences, -1 unfences
	InControlledShutdown int8   `since:"1" tag:"1"`
	LogDirs              []UUID `since:"2" tag:"2"`
	CordonedLogDirs      []UUID `since:"3" tag:"3" default:"null"`
}

// AccessControlEntry creates an ACL.
type AccessControlEntry struct {
	ID             UUID
	ResourceType   int8
	ResourceName   string
	PatternType    int8
	Principal      string
	Host           string
	Operation      int8
	PermissionType int8
}

// RemoveAccessControlEntry deletes an ACL.
type RemoveAccessControlEntry struct {
	ID UUID
}

// NoOp advances an idle log.
type NoOp struct{}

// ZkMigrationState records the progress of a migration from ZooKeeper.
type ZkMigrationState struct {
	ZkMigrationState int8 // 0 without a migration, 1 or 2 during it, 3 after it
}

// RemoveUserScramCredential deletes a user's credential for one mechanism.
type RemoveUserScramCredential struct {
	Name      string
	Mechanism int8
}

// BeginTransaction starts a group of records that apply together or not at all (KIP-868).
type BeginTransaction struct {
	Name *string `tag:"0"`
}

// EndTransaction commits the open transaction.
type EndTransaction struct{}

// AbortTransaction discards the open transaction.
type AbortTransaction struct {
	Reason *string `tag:"0"`
}

// RemoveDelegationToken deletes a token.
type RemoveDelegationToken struct {
	TokenID string
}

// RegisterController registers a controller, or replaces its registration.
type RegisterController struct {
	ControllerID     int32
	IncarnationID    UUID
	ZkMigrationReady bool
	EndPoints        []Listener
	Features         []SupportedFeature
}

// ClearELR empties the ELR and the last known ELR of a topic's partitions.
type ClearELR struct {
	TopicName string // empty for all topics
}

// UnregisterController removes a controller.
type UnregisterController struct {
	ControllerID int32
}

// LeaderChange is the control record that starts an epoch of the quorum.
type LeaderChange struct {
	LeaderID       int32
	Voters         []VoterKey
	GrantingVoters []VoterKey
}

// SnapshotHeader is the control record that starts a snapshot.
type SnapshotHeader struct {
	LastContainedLogTimestamp int64
}

// SnapshotFooter is the control record that ends a snapshot.
type SnapshotFooter struct{}

// QuorumVersion is the control record that sets kraft.version: 0 for a static quorum, 1 for a dynamic one.
type QuorumVersion struct {
	KRaftVersion int16
}

// Voters is the control record that replaces the voters of a dynamic quorum.
type Voters struct {
	Voters []Voter
}

// Listener is an advertised listener of a broker or controller.
type Listener struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// SupportedFeature is the range of levels that a node supports for a feature.
type SupportedFeature struct {
	Name                string
	MinSupportedVersion int16
	MaxSupportedVersion int16
}

// QuotaEntity is a user, client ID or IP address to which a quota applies.
type QuotaEntity struct {
	EntityType string
	EntityName *string // nil for the default entity
}

// VoterKey identifies a voter in an election.
type VoterKey struct {
	VoterID          int32
	VoterDirectoryID UUID `since:"1"`
}

// Voter is a member of a dynamic quorum.
type Voter struct {
	VoterID             int32
	VoterDirectoryID    UUID
	Endpoints           []VoterEndpoint
	KRaftVersionFeature VersionRange
}

// VoterEndpoint is a listener of a voter.
type VoterEndpoint struct {
	Name string
	Host string
	Port uint16
}

// VersionRange is the range of kraft.version that a voter supports.
type VersionRange struct {
	MinSupportedVersion int16
	MaxSupportedVersion int16
}
