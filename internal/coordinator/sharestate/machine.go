package sharestate

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// SweepInterval is the delay before a machine looks for deleted topics and unwritten dead letters.
	SweepInterval = 2 * time.Second
	// sweepBytes bounds the records of one sweep, so that they fit into a batch.
	sweepBytes = 256 << 10
)

var (
	errSuperseded = errors.New("a later write has replaced this one")
	errGroupID    = errors.New("the group id is too long")
	errNoRoom     = errors.New("the share coordinator is at its memory limit; raise memory.limit, or delete unused share groups")
)

// Options connect a machine to its node. All fields are required, and the functions must not block.
type Options struct {
	// Exists reports whether the key's partition is in this node's metadata.
	Exists func(Key) bool
	// Resume is called every SweepInterval for a share partition with unwritten dead letters. After a failover, only a
	// consumer would otherwise make the new leader load them.
	Resume func(Key)
	// Mirror returns false unless the key's partition belongs to a mirror.
	Mirror func(Key) (Mirror, bool)
	// Budget bounds the state of all machines of the node. Existing state always loads and accepts writes.
	Budget *memory.Budget
}

// Done receives the state after a request, once that state is committed.
type Done = func(State, error)

// Machine holds the share partitions of one partition of Topic. It implements coordinator.Machine.
type Machine struct {
	o        Options
	states   map[Key]State
	amended  map[Key]bool // states that were loaded from update records, and have no later snapshot
	sweepDue bool         // the timer is set
	bytes    int64        // of states, once loaded
	loaded   bool         // bytes is in the budget; a machine that fails to load is dropped without Unload
}

// New returns an empty machine.
func New(o Options) *Machine { return &Machine{o: o, states: map[Key]State{}, amended: map[Key]bool{}} }

// Initialize starts a state epoch with a snapshot. A repeated request keeps the progress since the first one.
func (m *Machine) Initialize(now coordinator.Now, key Key, stateEpoch int32, start delivery.Snapshot, done Done) coordinator.Result {
	s, found := m.states[key]
	switch {
	case len(key.Group) > math.MaxInt16:
		return reject(key, errGroupID, done)
	case !m.o.Exists(key):
		return reject(key, ErrUnknownPartition, done)
	case found && stateEpoch < s.StateEpoch:
		return reject(key, ErrFencedStateEpoch, done)
	case !found && !m.o.Budget.Admit(s.Footprint(key)):
		return reject(key, errNoRoom, done)
	case !found || stateEpoch > s.StateEpoch:
		if !found {
			s.StartOffset = delivery.NoOffset
		}
		switch mirror, mirrored := m.o.Mirror(key); {
		case mirrored && !mirror.Copying && !found && start.StartOffset == 0:
			// The partition was added while the group was idle. After an undo, its reset policy could skip the records.
			s.Replaced = &Replaced{StartOffset: 0, LeaderEpoch: mirror.LeaderEpoch}
		case mirrored && !mirror.Copying:
			s.keepCopied(mirror)
		case mirrored && !s.Replaced.Since(mirror.TruncatedEpoch): // the mirror copies a start offset
			s.Replaced = nil
		}
		s.StateEpoch, s.Snapshot, s.CreateMillis = stateEpoch, start.Replacing(s.Snapshot), now.Millis
	default:
		s.Batches = s.Condensed()
	}
	return m.store(now, key, s, done)
}

// Read returns the state to a leader and fences earlier leaders. It always writes, because only a commit proves that
// this coordinator has not been replaced.
func (m *Machine) Read(now coordinator.Now, key Key, leaderEpoch int32, done Done) coordinator.Result {
	s, found := m.states[key]
	switch {
	case !found:
		return reject(key, ErrNotInitialized, done)
	case leaderEpoch < s.LeaderEpoch:
		return reject(key, ErrFencedLeaderEpoch, done)
	}
	s.LeaderEpoch, s.Batches = leaderEpoch, s.Condensed()
	if mirror, mirrored := m.o.Mirror(key); mirrored {
		mirror.LeaderEpoch = leaderEpoch // this node's metadata may be older than the leader's
		s.keepCopied(mirror)
	}
	return m.store(now, key, s, done)
}

// Write replaces the snapshot. The start offset may decrease: a leader rolls back a write whose outcome it does not know.
func (m *Machine) Write(now coordinator.Now, key Key, f Fence, snapshot delivery.Snapshot, done Done) coordinator.Result {
	s, err := m.writable(key, f)
	if err != nil {
		return reject(key, err, done)
	}
	s.Fence, s.Snapshot = f, snapshot
	return m.store(now, key, s, done)
}

// writable returns the state, unless a write with this fence comes too late.
func (m *Machine) writable(key Key, f Fence) (State, error) {
	s, found := m.states[key]
	switch {
	case !found:
		return s, ErrNotInitialized
	case f.LeaderEpoch != s.LeaderEpoch:
		return s, ErrFencedLeaderEpoch
	case f.StateEpoch != s.StateEpoch:
		return s, ErrFencedStateEpoch
	case f.Sequence < s.Sequence:
		return s, errSuperseded
	}
	return s, nil
}

// Delete removes the state, unless it was initialized again after stateEpoch. Like Read it always writes.
func (m *Machine) Delete(key Key, stateEpoch int32, done Done) coordinator.Result {
	switch s, found := m.states[key]; {
	case len(key.Group) > math.MaxInt16:
		return reject(key, errGroupID, done)
	case found && s.StateEpoch > stateEpoch:
		return reject(key, ErrFencedStateEpoch, done)
	}
	return respond(key, func(err error) { done(State{}, err) }, tombstone(key))
}

// Describe returns the state without changing it.
func (m *Machine) Describe(key Key, done Done) coordinator.Result {
	s, found := m.states[key]
	if !found {
		return reject(key, ErrNotInitialized, done)
	}
	s.Batches = slices.Clone(s.Batches) // an update may change them before the reply
	return respond(key, func(err error) { done(s, err) })
}

// Keys returns the share partitions of some groups, in no particular order.
func (m *Machine) Keys(groups map[string]bool) (keys []Key) {
	for key := range m.states {
		if groups[key.Group] {
			keys = append(keys, key)
		}
	}
	return keys
}

func (m *Machine) store(now coordinator.Now, key Key, s State, done Done) coordinator.Result {
	if err := check(s.Snapshot); err != nil {
		return reject(key, err, done)
	}
	s.SnapshotEpoch, s.WriteMillis = s.SnapshotEpoch+1, now.Millis
	res := respond(key, func(err error) { done(s, err) }, s.Record(key))
	if hasDeadLetters(s.Snapshot) {
		res.Timers = m.sweepAfter(SweepInterval)
	}
	return res
}

func respond(key Key, reply coordinator.Reply, records ...coordinator.Record) coordinator.Result {
	return coordinator.Result{Key: key.Group, Records: records, Replies: []coordinator.Reply{reply}}
}

// reject reports cause once the state that it is based on has committed.
func reject(key Key, cause error, done Done) coordinator.Result {
	return respond(key, func(err error) {
		if err == nil {
			err = cause
		}
		done(State{}, err)
	})
}

// TopicsDeleted schedules the removal of the state of topics that no longer exist.
func (m *Machine) TopicsDeleted(coordinator.Now) coordinator.Result {
	return coordinator.Result{Timers: m.sweepAfter(0)}
}

// Loaded implements coordinator.Machine. The sweep finishes what the previous coordinator left.
func (m *Machine) Loaded(coordinator.Now) coordinator.Result {
	m.loaded, m.bytes = true, 0
	for key, s := range m.states {
		m.bytes += s.Footprint(key)
	}
	m.o.Budget.Charge(m.bytes)
	return coordinator.Result{Timers: m.sweepAfter(SweepInterval)}
}

// sweepAfter returns the timer of a sweep. It never postpones one that is already scheduled.
func (m *Machine) sweepAfter(d time.Duration) []coordinator.Timer {
	if m.sweepDue {
		return nil
	}
	m.sweepDue = true
	return []coordinator.Timer{{ID: "sweep", After: d}}
}

// awaitsCopy reports whether a state is from before a failback or an undo. A load would count as a delivery in this cluster,
// so the mirror would no longer replace the state.
func (m *Machine) awaitsCopy(key Key, s State) bool {
	mirror, mirrored := m.o.Mirror(key)
	return mirrored && mirror.Copying && s.LeaderEpoch <= mirror.TruncatedEpoch && !s.Replaced.Since(mirror.TruncatedEpoch)
}

// Expire implements coordinator.Machine. It sweeps all share partitions.
//
// A partition that does not exist was deleted: Initialize found it in this image or an older one, because the image
// that makes this broker a coordinator is newer than those of earlier coordinators.
func (m *Machine) Expire(coordinator.Now, any) (res coordinator.Result) {
	m.sweepDue = false
	size, again := 0, false
	add := func(r coordinator.Record) {
		res.Records = append(res.Records, r)
		size += coordinator.Size(res.Records[len(res.Records)-1:])
	}
	for key, s := range m.states {
		switch exists := m.o.Exists(key); {
		case exists && m.amended[key]:
			if again = true; size < sweepBytes {
				s.Batches = s.Condensed()
				add(s.Record(key))
			}
		case exists && hasDeadLetters(s.Snapshot):
			if !m.awaitsCopy(key, s) {
				m.o.Resume(key)
			}
			again = true
		case exists:
		case size < sweepBytes:
			add(tombstone(key))
		default:
			again = true
		}
	}
	if again {
		res.Timers = m.sweepAfter(SweepInterval)
	}
	return res
}

// Apply implements coordinator.Machine.
func (m *Machine) Apply(r coordinator.Record) error {
	if r.Transaction != nil {
		return nil // an operator can write a marker to any partition
	}
	key, known, err := ParseKey(r.Key)
	if err != nil {
		return err
	}
	if !known {
		return m.applyUpdate(r)
	}
	delete(m.amended, key)
	if r.Value == nil {
		m.set(key, nil)
		return nil
	}
	s, err := ParseValue(r.Value)
	if err != nil {
		return fmt.Errorf("share partition %q: %w", key, err)
	}
	m.set(key, &s)
	return nil
}

// set replaces the state of a key, or removes it if s is nil. It measures nothing during a load, because that
// would scan a large snapshot for each of its updates.
func (m *Machine) set(key Key, s *State) {
	var growth int64
	if old, found := m.states[key]; found && m.loaded {
		growth -= old.Footprint(key)
	}
	if s == nil {
		delete(m.states, key)
	} else {
		m.states[key] = *s
	}
	if !m.loaded {
		return
	}
	if s != nil {
		growth += s.Footprint(key)
	}
	m.bytes += growth
	m.o.Budget.Charge(growth)
}

// Committed implements coordinator.Machine. All replies wait for their commit, so the machine needs no journal.
func (*Machine) Committed(coordinator.Position) {}

// Unload implements coordinator.Machine.
func (m *Machine) Unload() []coordinator.Reply {
	if m.loaded {
		m.loaded = false
		m.o.Budget.Charge(-m.bytes)
	}
	return nil
}
