package state

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Change returns the records of a write, given the newest state. It runs on the shard's goroutine and must be quick.
type Change func(s *State, nowMillis int64) ([]coordinator.Record, error)

// Updater applies a change, and waits until it is committed.
type Updater func(context.Context, Change) (wrote bool, err error)

// Options connect a machine to its node.
type Options struct {
	// MaxBytes bounds Usage.Bytes. Existing state always loads, and accepts permanent deletions and changes that do not grow it.
	MaxBytes int64
	// IDFloor is the metadata.SchemaIDFloor of the leader epoch. It rises whenever the log may have lost records.
	IDFloor int32
	// Level is the compatibility level that applies unless one is set. Empty means BACKWARD.
	Level schema.Level
	// Reserved, unless it is nil, returns an error if the metadata has not reserved the State.Reach of a write. It must not block.
	Reserved func(id int32) error
	// Publish receives each committed state, or why it is unusable, and nil when the machine is dropped. It must not block.
	Publish func(s *State, corrupt error)
}

// Machine holds the registry on the leader of Topic. It implements coordinator.Machine.
type Machine struct {
	o         Options
	newest    *State
	committed *State
	pending   []pendingState // ordered by position
	// uninherited is the state before the inherited records, until they commit. It is nil if compaction has left it incomplete.
	uninherited *State
	reused      reusedVersions
	loaded      bool
	corrupt     error
}

// pendingState is the state after the records of a position that has not committed.
type pendingState struct {
	position coordinator.Position
	state    *State
}

// New returns an empty machine.
func New(o Options) *Machine {
	empty := &State{idFloor: o.IDFloor, level: o.Level}
	return &Machine{o: o, newest: empty, committed: empty, reused: reusedVersions{}}
}

// UnsettledError is the error of a read while the log cannot commit the records of an earlier leader, which may have acknowledged
// them. A result that is the same in both states does not depend on those records.
type UnsettledError struct {
	Without, With *State
	cause         error
}

func (e *UnsettledError) Error() string { return e.cause.Error() }

func (e *UnsettledError) Unwrap() error { return e.cause }

// Resolve is State.Resolve for a schema that is the same in both states, or missing from both. Otherwise it returns e. The result
// has the subjects of both states, so validation rejects a record only if both would.
func (e *UnsettledError) Resolve(key schema.Key) (*Resolved, error) {
	without, errWithout := e.Without.Resolve(key)
	with, errWith := e.With.Resolve(key)
	if errors.Is(errWithout, ErrNotFound) && errors.Is(errWith, ErrNotFound) {
		return nil, ErrNotFound
	}
	if with == nil || without == nil {
		return nil, e
	}
	live := map[string]bool{}
	for _, m := range slices.Concat(without.Subjects, with.Subjects) {
		live[m.Subject] = live[m.Subject] || !m.Deleted
	}
	subjects := memberships(live)
	without.Subjects, with.Subjects = subjects, subjects
	if !reflect.DeepEqual(without, with) {
		return nil, e
	}
	return with, nil
}

// Read returns a state that has every acknowledged write and no uncommitted one. It does not wait for writes in
// progress, so it works below the min ISR.
func (m *Machine) Read(done func(*State, error)) coordinator.Result {
	// An earlier leader may have acknowledged inherited records, so the reply must wait for their commit.
	state, inherited := m.committed, m.hasInherited()
	if inherited {
		state = m.newest
	}
	corrupt, without := m.corrupt, m.uninherited
	reply := func(err error) {
		if errors.Is(err, coordinator.ErrUncommitted) && without != nil && corrupt == nil {
			err = &UnsettledError{Without: without, With: state, cause: err}
		}
		done(state, cmp.Or(err, corrupt))
	}
	return coordinator.Result{Reads: inherited, NoWait: !inherited, Replies: []coordinator.Reply{reply}}
}

func (m *Machine) hasInherited() bool {
	return len(m.pending) > 0 && m.pending[0].position == coordinator.Inherited
}

// Update applies a change. done learns whether it wrote records: with an error, those may still commit.
func (m *Machine) Update(now coordinator.Now, change Change, done func(wrote bool, err error)) coordinator.Result {
	records, rejection := m.decide(now, change)
	if rejection != nil {
		records = nil
	}
	return coordinator.Result{Records: records, Replies: []coordinator.Reply{func(err error) { done(len(records) > 0, cmp.Or(err, rejection)) }}}
}

// DeletionAdvice is the second remedy for a full registry.
const DeletionAdvice = "Deleting subjects permanently frees their texts, but each deleted ID keeps about 900 bytes"

func (m *Machine) decide(now coordinator.Now, change Change) ([]coordinator.Record, error) {
	if m.corrupt != nil {
		return nil, m.corrupt
	}
	records, err := change(m.newest, now.Millis)
	if err != nil {
		return nil, err
	}
	next, err := m.newest.Apply(records...)
	if err != nil {
		return nil, err
	}
	// A permanent deletion is the remedy at the limit, although the pins of a schema with many references can exceed its former size.
	deletes := next.versions.len() < m.newest.versions.len() && next.digests.len() <= m.newest.digests.len()
	if next.bytes > max(m.o.MaxBytes, m.newest.bytes) && !deletes { // schema copy recognizes the start of this message
		return nil, Errorf(CodeNotPermitted, "The registry has reached registry.max.bytes=%d; raise it. %s.", m.o.MaxBytes, DeletionAdvice)
	}
	if len(records) > 0 && m.o.Reserved != nil {
		if err := m.o.Reserved(next.Reach()); err != nil {
			return nil, err
		}
	}
	return slices.Concat(records, m.reused.repeat(records, next)), nil
}

// Apply implements coordinator.Machine.
func (m *Machine) Apply(r coordinator.Record) error {
	next, err := m.newest.Apply(r)
	if err != nil {
		return err
	}
	m.reused.observe(r, m.newest, next)
	m.newest = next
	switch n := len(m.pending); {
	case r.Position == coordinator.Committed:
		m.committed = next
	case n > 0 && m.pending[n-1].position == r.Position:
		m.pending[n-1].state = next
	default:
		m.pending = append(m.pending, pendingState{r.Position, next})
	}
	return nil
}

// Committed implements coordinator.Machine.
func (m *Machine) Committed(upTo coordinator.Position) {
	for len(m.pending) > 0 && m.pending[0].position <= upTo {
		m.committed, m.uninherited = m.pending[0].state, nil
		m.pending = slices.Delete(m.pending, 0, 1)
	}
	if m.loaded {
		m.o.Publish(m.committed, m.corrupt)
	}
}

// Loaded implements coordinator.Machine.
func (m *Machine) Loaded(coordinator.Now) coordinator.Result {
	m.loaded, m.corrupt = true, m.newest.verify()
	if m.hasInherited() && m.committed.verifySchemas() == nil { // compaction may have left only an inherited counter
		m.uninherited = m.committed
	}
	m.o.Publish(m.committed, m.corrupt)
	return coordinator.Result{}
}

// Expire implements coordinator.Machine. The machine sets no timers.
func (*Machine) Expire(coordinator.Now, any) coordinator.Result { return coordinator.Result{} }

// Unload implements coordinator.Machine.
func (m *Machine) Unload() []coordinator.Reply {
	m.o.Publish(nil, nil)
	return nil
}
