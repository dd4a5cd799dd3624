// Package problem is the health model. A component reports what it finds wrong as a Problem. The node shows its
// components' problems on /healthz, and sends the same problems to "cluster status" and the console.
//
// Problems never affect /livez or /readyz, because a restart does not fix them.
package problem

// Kind classifies a problem. It is also the name of the /healthz check that fails.
type Kind string

// The kinds of problems. A client may receive further kinds from a later release.
const (
	DiskSpace     Kind = "disk-space"
	Logs          Kind = "logs"    // a log is offline
	Records       Kind = "records" // records are unreadable or lost
	Links         Kind = "links"
	Quorum        Kind = "quorum"
	Reassignments Kind = "reassignments" // a copy or a drain makes no progress
	Transactions  Kind = "transactions"
	Queues        Kind = "queues"
	ObjectStore   Kind = "object-store"
	Backup        Kind = "backup" // restore points are overdue, or a restore fails
	Registry      Kind = "schema-registry"
	Mirror        Kind = "mirror"   // a mirror has stopped, lags, or cannot reach its source
	Kerberos      Kind = "kerberos" // a listener's keytab is unusable
)

// Memory is the kind of a coordinator's memory limit. Such a problem is always a warning, so it has no /healthz check.
const Memory Kind = "memory"

// Kinds returns the kinds that have a /healthz check in this release.
func Kinds() []Kind {
	return []Kind{DiskSpace, Logs, Records, Links, Quorum, Reassignments, Transactions, Queues, ObjectStore, Backup, Registry, Mirror, Kerberos}
}

// WholeTopic is the Partition of a problem that affects a topic as a whole.
const WholeTopic = -1

// Problem is a condition that needs an operator's attention.
type Problem struct {
	Kind Kind
	// Warning marks a problem that leaves the cluster healthy, so that it does not block a rolling restart.
	Warning bool

	// Topic and Partition name the affected partition, unless Topic is empty. Group names a share group that is
	// stuck on that partition.
	Topic     string
	Partition int32
	Group     string

	// Message states the cause and the remedy. Partitions with equal messages share a line, so with a Topic it
	// continues "3 partitions ...", and with a Group "share group "g" is stuck on t-0 because ...".
	Message string
	// Detail follows the partition's name, as in "orders-0 from offset 7".
	Detail string
}

// Source is a component that reports problems. Problems reads state and must not block.
type Source interface {
	Problems() []Problem
}
