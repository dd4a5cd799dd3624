package consumer

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Classic consumers embed their subscriptions and assignments in JoinGroup and SyncGroup as bytes. Later versions of
// these formats only add fields at the end.

// maxClassicVersion is the highest known version of the embedded formats.
const maxClassicVersion = 3

var errUserData = errors.New("its assignor passes user data to the members, which a consumer group cannot do")

// ClassicSubscription is the protocol metadata of a classic consumer.
type ClassicSubscription struct {
	Topics []string // see SortedNames
	Owned  Set      // what a cooperative consumer keeps during the rebalance; not nil
	Rack   string
}

// ParseClassicSubscription reads the protocol metadata of a classic consumer.
func ParseClassicSubscription(b []byte, cluster membership.Cluster) (ClassicSubscription, error) {
	r, s := &wire.Reader{B: b}, ClassicSubscription{Owned: Set{}}
	version := r.Int16()
	for range r.Array(false, 2) {
		s.Topics = append(s.Topics, string(r.String(false)))
	}
	s.Topics = SortedNames(s.Topics)
	r.Bytes(false) // user data
	// Some clients declare version 1 and omit its field.
	if version >= 1 && len(r.B) > 0 {
		s.Owned = readClassicPartitions(r, cluster)
	}
	if version >= 3 {
		r.Int32() // generation
		s.Rack = string(r.String(false))
	}
	if r.Err() != nil {
		return s, fmt.Errorf("malformed consumer subscription: %w", r.Err())
	}
	return s, nil
}

// ParseClassicAssignment reads the assignment of a classic consumer, which may be empty. It fails if the assignment has
// user data.
func ParseClassicAssignment(b []byte, cluster membership.Cluster) (Set, error) {
	if len(b) == 0 {
		return Set{}, nil
	}
	r := &wire.Reader{B: b}
	r.Int16() // version
	s := readClassicPartitions(r, cluster)
	if len(r.Bytes(false)) > 0 {
		return nil, errUserData
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("malformed consumer assignment: %w", r.Err())
	}
	return s, nil
}

// readClassicPartitions reads partitions by topic name, and skips those that do not exist.
func readClassicPartitions(r *wire.Reader, cluster membership.Cluster) Set {
	s := Set{}
	for range r.Array(false, 6) {
		t, _ := cluster.TopicByName(string(r.String(false)))
		for range r.Array(false, 4) {
			if p := r.Int32(); 0 <= p && p < t.Partitions {
				s[t.ID] = append(s[t.ID], p)
			}
		}
	}
	return membership.Normalize(s)
}

// ClassicAssignment encodes the assignment of a classic member, in the version of its subscription.
func ClassicAssignment(mb *Member, cluster membership.Cluster) []byte {
	subscription := wire.Reader{B: mb.Profile.Spec.Classic.Protocols[0].Metadata}
	a := kmsg.ConsumerMemberAssignment{Version: min(max(subscription.Int16(), 0), maxClassicVersion)}
	assigned := mb.Current.Assigned.Set()
	for _, id := range SortedIDs(assigned) {
		if t, ok := cluster.TopicByID(id); ok {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name, Partitions: assigned[id]})
		}
	}
	return a.AppendTo(nil)
}
