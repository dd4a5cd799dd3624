// Package consumer describes the members of consumer groups (KIP-848) and share groups (KIP-932): subscriptions,
// patterns, the input of the assignors, Kafka's record values, and the embedded protocol of classic members.
// It is pure; package group runs it.
package consumer

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

type (
	// TopicID identifies a topic. A topic that is created again under its name has a new id.
	TopicID = [16]byte
	// Set is a set of topic partitions.
	Set = membership.Set[TopicID]
	// Member is a member of a consumer group.
	Member = membership.Member[TopicID, Subscription]
	// Profile is what a member has declared about itself.
	Profile = membership.Profile[Subscription]
	// Current is a member's current assignment.
	Current = membership.Current[TopicID]
)

// Subscription is what a member consumes, and how.
type Subscription struct {
	Topics  []string // see SortedNames
	Pattern string
	// Principal is set together with Pattern. The pattern matches only topics that the principal may describe.
	Principal string
	Assignor  string   // the member's preference, if any
	Classic   *Classic // nil unless the member uses the classic protocol
}

// Classic is what a classic member needs in order to return to a classic group.
type Classic struct {
	SessionTimeout time.Duration
	Protocols      []Protocol // not empty, in the order of preference
}

// Protocol is an assignment strategy that a classic member supports, with its metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Bytes implements membership.Spec.
func (s Subscription) Bytes() int {
	const protocolBytes = 128
	n := NamesBytes(s.Topics) + len(s.Pattern) + len(s.Principal) + len(s.Assignor)
	if s.Classic != nil {
		for _, p := range s.Classic.Protocols {
			n += protocolBytes + len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

// NamesBytes estimates the memory of a list of topic names.
func NamesBytes(names []string) int {
	n := 0
	for _, name := range names {
		n += 24 + len(name)
	}
	return n
}

// SortedNames returns a sorted copy without duplicates, or nil for an empty list.
func SortedNames(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// SameTopics reports whether two subscriptions have the same names and pattern.
func (s Subscription) SameTopics(other Subscription) bool {
	return s.Pattern == other.Pattern && slices.Equal(s.Topics, other.Topics)
}

// Subscribes reports whether a member subscribes to a topic. matches are the sorted topics of its pattern.
func Subscribes(p *Profile, topic string, matches []string, cluster membership.Cluster) bool {
	if _, named := slices.BinarySearch(p.Spec.Topics, topic); named {
		return true
	}
	_, matched := slices.BinarySearch(matches, topic)
	return matched && cluster.MayDescribe(p.Spec.Principal, p.ClientHost, topic)
}

// Census counts the members of a group by the parts of their subscriptions. The zero value is empty.
type Census struct {
	Topics, Patterns, Assignors, Protocols map[string]int
	Classic                                int

	peak struct{ topics, patterns, assignors, protocols int } // see membership.Delete
}

// CensusEntryBytes is the estimated memory of one distinct name in a Census.
const CensusEntryBytes = 64

// Add counts a member with n = 1, and removes it with n = -1.
func (c *Census) Add(s Subscription, n int) {
	for _, topic := range s.Topics {
		count(&c.Topics, &c.peak.topics, topic, n)
	}
	if s.Pattern != "" {
		count(&c.Patterns, &c.peak.patterns, s.Pattern, n)
	}
	if s.Assignor != "" {
		count(&c.Assignors, &c.peak.assignors, s.Assignor, n)
	}
	if s.Classic != nil {
		c.Classic += n
		for _, p := range s.Classic.Protocols {
			count(&c.Protocols, &c.peak.protocols, p.Name, n)
		}
	}
}

func count(counts *map[string]int, peak *int, key string, n int) {
	if *counts == nil {
		*counts = map[string]int{}
	}
	(*counts)[key] += n
	if (*counts)[key] == 0 {
		membership.Delete(counts, peak, key)
	}
}

// Assignor returns the enabled assignor that most members prefer. The earlier one wins a tie.
func (c *Census) Assignor(enabled []string) string {
	return slices.MaxFunc(enabled, func(a, b string) int { return c.Assignors[a] - c.Assignors[b] })
}

// CommonProtocol returns the first of the protocols that all classic members support.
func (c *Census) CommonProtocol(protocols []Protocol) (name string, ok bool) {
	for _, p := range protocols {
		if c.Protocols[p.Name] == c.Classic {
			return p.Name, true
		}
	}
	return "", false
}
