package membership

import "iter"

// Topic is what an assignment needs to know about a topic.
type Topic struct {
	ID         [16]byte
	Name       string
	Partitions int32
}

// Cluster is an immutable view of the topics and ACLs. It is safe for concurrent use.
type Cluster interface {
	// Version differs between two views whose topics or ACLs differ.
	Version() uint64
	Topics() iter.Seq[Topic]
	TopicByName(name string) (Topic, bool)
	TopicByID(id [16]byte) (Topic, bool)
	// MayDescribe reports whether a principal may describe a topic from a host, given as in Profile.ClientHost.
	MayDescribe(principal, host, topic string) bool
}
