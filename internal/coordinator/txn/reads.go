package txn

import (
	"cmp"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// read returns the result of an event that changes nothing. reply is called when the state that it saw has committed.
func read(id string, reply coordinator.Reply) coordinator.Result {
	return coordinator.Result{Key: id, Reads: true, Replies: []coordinator.Reply{reply}}
}

// Verify passes done the partitions of a producer's ongoing transaction. Unlike Add, it never starts a transaction.
func (m *Machine) Verify(t Transaction, done func(Partitions, error)) coordinator.Result {
	var partitions Partitions
	md := m.metadata(t.ID)
	outcome := cmp.Or(CheckID(t.ID), checkProducer(md, t.producer()))
	switch {
	case outcome != nil:
	case md.State.preparing():
		outcome = ErrConcurrent
	default:
		partitions = md.Partitions
	}
	return read(t.ID, func(err error) { done(partitions, cmp.Or(err, outcome)) })
}

// Describe passes done the state of a transactional id.
func (m *Machine) Describe(id string, done func(Metadata, error)) coordinator.Result {
	var md Metadata
	outcome := cmp.Or(CheckID(id), ErrNotFound)
	if e := m.ids[id]; e != nil {
		md, outcome = e.md, nil
	}
	return read(id, func(err error) { done(md, cmp.Or(err, outcome)) })
}

// Listed is a transactional id in a list.
type Listed struct {
	ID         string
	ProducerID int64
	State      State
}

// List passes done the transactional ids that match, in no particular order. match must be quick.
func (m *Machine) List(match func(*Metadata) bool, done func([]Listed, error)) coordinator.Result {
	var list []Listed
	for id, e := range m.ids {
		if match(&e.md) {
			list = append(list, Listed{id, e.md.Producer.ID, e.md.State})
		}
	}
	return read("", func(err error) { done(list, err) })
}
