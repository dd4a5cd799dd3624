package broker

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Produce and Fetch cache the authorizer's decisions for as long as its acl.Edition, which identifies one
// version of the ACLs, is unchanged. They therefore query the authorizer once per topic, and a revocation takes
// effect with the next metadata image.

// grantCache caches the topics, or transactional ids, on which a connection's client was allowed an operation. It
// belongs to the connection's reader.
type grantCache struct {
	edition *acl.Edition
	byID    bool                // topics are identified by id
	last    string              // the first topic that was cached; most connections use only one
	more    map[string]struct{} // the other topics; nil until there is one
}

const (
	// maxGranted bounds the number of cached topics.
	maxGranted = 1000
	// maxGrantedName is the maximum length of a topic name. Longer names are not cached: a client that may
	// write to all topics can send any name.
	maxGrantedName = 249
)

func (g *grantCache) has(by *acl.Edition, byID bool, topic []byte) bool {
	if g.edition != by || g.byID != byID {
		*g = grantCache{edition: by, byID: byID}
		return false
	}
	if g.last == string(topic) && g.last != "" {
		return true
	}
	_, ok := g.more[string(topic)]
	return ok
}

func (g *grantCache) add(topic []byte) {
	switch {
	case len(topic) > maxGrantedName:
		return
	case g.last == "":
		g.last = string(topic)
		return
	case g.more == nil, len(g.more) == maxGranted:
		g.more = map[string]struct{}{}
	}
	g.more[string(topic)] = struct{}{}
}

// authorizeTopic is like authorize, for a topic given by name or id, and uses the cache g. a must not be nil.
func (s *session) authorizeTopic(a *acl.Authorizer, op acl.Operation, g *grantCache, byID bool, name []byte, id metadata.ID) error {
	key := name
	if byID {
		key = id[:]
	}
	if g.has(a.Edition(), byID, key) {
		return nil
	}
	topic := string(name)
	if byID {
		t := s.broker.ctl.Image().TopicByID(id)
		if t == nil {
			return replica.ErrUnknownTopicID
		}
		topic = t.Name
	}
	if !a.Allowed(s.subject, op, acl.Topic, topic) {
		return s.denied(a, op, acl.Topic, topic)
	}
	g.add(key)
	return nil
}

// decide sets f.forbidden if the client of a fetch may not read the partition. before is the previous partition
// of the fetch, or nil. If before has the same topic and ACL edition, its decision is reused.
func (f *fetchPart) decide(a *acl.Authorizer, s *session, before *fetchPart) {
	edition := a.Edition()
	if before != nil && before.decided == edition && f.sameTopic(before) {
		f.decided, f.forbidden = edition, before.forbidden
		return
	}
	topic := f.topic
	if f.partition != nil {
		topic = f.partition.Topic
		// The request named the topic by id. If that id is all zeros, only the lookup error shows this.
	} else if f.id != (metadata.ID{}) || errors.Is(f.err, replica.ErrUnknownTopicID) {
		t := s.broker.ctl.Image().TopicByID(f.id)
		if t == nil {
			return // the topic id is unknown, so there is no name to authorize
		}
		topic = t.Name
	}
	f.decided, f.forbidden = edition, false
	if !a.Allowed(s.subject, acl.Read, acl.Topic, topic) {
		f.forbidden = true
		_ = s.denied(a, acl.Read, acl.Topic, topic)
	}
}
