package acl

import (
	"fmt"
	"net/netip"
)

// Operation has Kafka's numbers.
type Operation int8

// The operations. AnyOperation stands in filters alone; All in bindings means every operation.
const (
	AnyOperation    Operation = 1
	All             Operation = 2
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
	TwoPhaseCommit  Operation = 15
)

var operations = [...]string{
	"UNKNOWN", "ANY", "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE",
	"CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT",
}

// String returns Kafka's name.
func (o Operation) String() string { return nameOf(operations[:], int8(o)) }

// ResourceType has Kafka's numbers.
type ResourceType int8

// The types of resources. AnyResource stands in filters alone.
const (
	AnyResource     ResourceType = 1
	Topic           ResourceType = 2
	Group           ResourceType = 3
	Cluster         ResourceType = 4
	TransactionalID ResourceType = 5
	DelegationToken ResourceType = 6
	User            ResourceType = 7
)

var resourceTypes = [...]string{"UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"}

// String returns Kafka's name.
func (t ResourceType) String() string { return nameOf(resourceTypes[:], int8(t)) }

// ClusterName is the name of the only resource of the type Cluster.
const ClusterName = "kafka-cluster"

// PatternType has Kafka's numbers.
type PatternType int8

// The types of patterns. AnyPattern and Match stand in filters alone.
const (
	AnyPattern PatternType = 1
	Match      PatternType = 2 // whatever concerns a resource of the name
	Literal    PatternType = 3 // the resource of the name, or every one if the name is Wildcard
	Prefixed   PatternType = 4 // resources whose names begin with the name
)

var patternTypes = [...]string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}

// String returns Kafka's name.
func (t PatternType) String() string { return nameOf(patternTypes[:], int8(t)) }

// Permission has Kafka's numbers.
type Permission int8

// The permissions. AnyPermission stands in filters alone.
const (
	AnyPermission Permission = 1
	Deny          Permission = 2
	Allow         Permission = 3
)

var permissions = [...]string{"UNKNOWN", "ANY", "DENY", "ALLOW"}

// String returns Kafka's name.
func (p Permission) String() string { return nameOf(permissions[:], int8(p)) }

func nameOf(names []string, n int8) string {
	if n < 0 || int(n) >= len(names) {
		return fmt.Sprintf("UNKNOWN(%d)", n)
	}
	return names[n]
}

const (
	// Wildcard is the name of every resource in a literal pattern, and the host of every client.
	Wildcard = "*"
	// Everyone is the principal of all users.
	Everyone = "User:*"
)

// Binding is one ACL.
type Binding struct {
	Resource   ResourceType
	Pattern    PatternType
	Name       string // of the resource
	Principal  string // "User:alice"
	Host       string // an address, a network as 10.0.0.0/8, or Wildcard
	Operation  Operation
	Permission Permission
}

// String describes the binding on one line, whatever its names hold.
func (b Binding) String() string {
	return fmt.Sprintf("%s %s on %s %s %q for %q from %q", b.Permission, b.Operation, b.Pattern, b.Resource, b.Name, b.Principal, b.Host)
}

// Subject is who asks.
type Subject struct {
	Principal string     // "User:alice"
	Address   netip.Addr // of the client
}
