package broker

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Produce and Fetch keep what the authorizer has decided for as long as it is the same one. So they ask it once for each topic, and a right that is taken away
// ends with the next image.

// granted are the topics on which an operation was allowed to the client of a connection. It belongs to the connection's reader.
type granted struct {
	by   *acl.Edition
	byID bool                // topics are named by their ids
	last string              // most connections are about one topic
	more map[string]struct{} // the others; nil as long as there is none
}

const (
	// maxGranted bounds the topics that are remembered.
	maxGranted = 1000
	// maxGrantedName is the length of the longest name that a topic can have. Who may write to all topics can name others.
	maxGrantedName = 249
)

func (g *granted) has(by *acl.Edition, byID bool, topic []byte) bool {
	if g.by != by || g.byID != byID {
		*g = granted{by: by, byID: byID}
		return false
	}
	if g.last == string(topic) && g.last != "" {
		return true
	}
	_, ok := g.more[string(topic)]
	return ok
}

func (g *granted) add(topic []byte) {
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

// authorizeTopic is authorize for a topic that a request names by name or id. a is not nil.
func (s *session) authorizeTopic(a *acl.Authorizer, op acl.Operation, g *granted, byID bool, name []byte, id metadata.ID) error {
	key := name
	if byID {
		key = id[:]
	}
	if g.has(a.Edition(), byID, key) {
		return nil
	}
	topic := string(name)
	if byID {
		t := s.b.ctl.Image().TopicByID(id)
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

// decide finds out whether the client of a fetch may read the partition. before is the part before it, which is often of the same topic; nil if there is none.
func (f *fetchPart) decide(a *acl.Authorizer, s *session, before *fetchPart) {
	edition := a.Edition()
	if before != nil && before.decided == edition && f.sameTopic(before) {
		f.decided, f.forbidden = edition, before.forbidden
		return
	}
	topic := f.topic
	if f.partition != nil {
		topic = f.partition.Topic
	} else if f.id != (metadata.ID{}) || errors.Is(f.err, replica.ErrUnknownTopicID) { // an id may be all zeros
		t := s.b.ctl.Image().TopicByID(f.id)
		if t == nil {
			return // there is nothing to read
		}
		topic = t.Name
	}
	f.decided, f.forbidden = edition, false
	if !a.Allowed(s.subject, acl.Read, acl.Topic, topic) {
		f.forbidden = true
		_ = s.denied(a, acl.Read, acl.Topic, topic)
	}
}
