package fetch

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// Errors of share sessions. After each, the client opens a new session.
var (
	ErrSessionNotFound = errors.New("the member has no share session on this broker")
	ErrSessionEpoch    = errors.New("invalid share session epoch")
	ErrSessionLimit    = errors.New("share session limit reached")
)

// The epochs that open and close a session.
const (
	OpenEpoch  = 0
	CloseEpoch = -1
)

// Conn is a client connection. The sessions that it opens end with it.
type Conn struct {
	// Expired reports whether the client's authentication has expired. A waiting fetch then gets no records.
	Expired func() bool

	sessions map[*session]struct{} // guarded by the Manager's mutex
}

type sessionKey struct{ group, member string }

// session is a member's share session. It owns the member's locks on this broker.
type session struct {
	sessionKey
	m       *Manager
	conn    *Conn
	owner   delivery.Owner
	waiting atomic.Pointer[operation] // the only fetch that may acquire records

	mu       sync.Mutex
	closed   bool
	epoch    int32 // of the next request
	settings groupSettings
	fetched  map[PartitionID]bool
	order    []PartitionID              // the keys of fetched; replaced, never changed in place
	turn     int                        // the index in order at which the next fetch starts
	joined   map[PartitionID]*partition // includes forgotten partitions, in which it may still hold locks
}

// session returns the session of a request, and opens one if the request says so.
func (m *Manager) session(conn *Conn, q *Request) (*session, error) {
	if q.Epoch == OpenEpoch {
		if q.Fetch == nil {
			return nil, fmt.Errorf("%w: only ShareFetch can open a session", ErrSessionEpoch)
		}
		if slices.ContainsFunc(q.Partitions, func(p PartitionRequest) bool { return len(p.Acks) > 0 }) {
			return nil, fmt.Errorf("%w: the request that opens a session cannot acknowledge records", delivery.ErrInvalidAck)
		}
	}
	s, replaced, err := m.findSession(conn, sessionKey{q.Group, q.Member}, q.Epoch == OpenEpoch)
	if replaced != nil {
		replaced.close()
	}
	return s, err
}

// findSession looks up or creates a session. A member that reopens its session on the same connection keeps its
// locks. On another connection it does not: it has abandoned the first one, even if this broker has yet to notice.
func (m *Manager) findSession(conn *Conn, key sessionKey, open bool) (s, replaced *session, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.sessions[key]
	switch {
	case old != nil && (!open || old.conn == conn):
		return old, nil, nil
	case !open:
		return nil, nil, ErrSessionNotFound
	case old == nil && len(m.sessions) >= m.o.MaxSessions:
		return nil, nil, fmt.Errorf("%w: group.share.max.share.sessions is %d", ErrSessionLimit, m.o.MaxSessions)
	}
	m.lastOwner++
	s = &session{
		sessionKey: key, m: m, conn: conn, owner: m.lastOwner,
		fetched: map[PartitionID]bool{}, joined: map[PartitionID]*partition{},
	}
	if conn.sessions == nil {
		conn.sessions = map[*session]struct{}{}
	}
	m.sessions[key], conn.sessions[s] = s, struct{}{}
	m.metrics.sessions.Set(float64(len(m.sessions)))
	return s, old, nil
}

// Disconnect closes the sessions of a connection, which releases their records.
func (m *Manager) Disconnect(conn *Conn) {
	m.mu.Lock()
	sessions := slices.Collect(maps.Keys(conn.sessions))
	m.mu.Unlock()
	for _, s := range sessions {
		s.close()
	}
}

func (s *session) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked(false)
}

// closeLocked ends the session. It is clean if the member has requested that.
func (s *session) closeLocked(clean bool) {
	m := s.m
	m.mu.Lock()
	delete(s.conn.sessions, s)
	if m.sessions[s.sessionKey] == s {
		delete(m.sessions, s.sessionKey)
	}
	m.metrics.sessions.Set(float64(len(m.sessions)))
	m.mu.Unlock()

	s.setWaiting(nil)
	for _, p := range s.joined {
		p.leave(s, clean)
	}
	m.sessionPartitions.Add(-int64(len(s.order)))
	s.closed, s.order, s.fetched, s.joined = true, nil, nil, nil
}

// setWaiting replaces the session's fetch. The previous one responds without records.
func (s *session) setWaiting(op *operation) {
	if previous := s.waiting.Swap(op); previous != nil {
		previous.wake.notify()
	}
}

func (s *session) wake() {
	if op := s.waiting.Load(); op != nil {
		op.wake.notify()
	}
}

// advanceLocked checks a request's epoch and size, and raises the epoch. An error changes nothing.
func (s *session) advanceLocked(q *Request) error {
	switch {
	case s.closed:
		return ErrSessionNotFound
	case q.Epoch == CloseEpoch:
		return nil
	case q.Epoch != OpenEpoch && q.Epoch != s.epoch:
		return fmt.Errorf("%w: got %d, expected %d", ErrSessionEpoch, q.Epoch, s.epoch)
	}
	var added int64
	for _, p := range q.Partitions {
		if q.Fetch != nil && !s.fetched[p.PartitionID] {
			added++
		}
	}
	if limit := s.m.sessionPartitionLimit(); added > 0 && s.m.sessionPartitions.Load()+added > limit {
		return fmt.Errorf("%w: a broker's sessions can have %d partitions in total", ErrSessionLimit, limit)
	}
	s.epoch = q.Epoch%math.MaxInt32 + 1
	return nil
}

// updateLocked adds and forgets the partitions of a fetch.
func (s *session) updateLocked(q *Request) {
	order := slices.Clip(s.order)
	if q.Epoch == OpenEpoch {
		order = nil
		clear(s.fetched)
	}
	for _, named := range q.Partitions {
		if id := named.PartitionID; !s.fetched[id] {
			s.fetched[id], order = true, append(order, id)
			if p := s.joined[id]; p != nil {
				p.join(s) // the member may have left the group in between
			}
		}
	}
	if q.Epoch != OpenEpoch && len(q.Fetch.Forget) > 0 {
		for _, id := range q.Fetch.Forget {
			delete(s.fetched, id)
		}
		order = slices.DeleteFunc(slices.Clone(order), func(id PartitionID) bool { return !s.fetched[id] })
	}
	maps.DeleteFunc(s.joined, func(id PartitionID, p *partition) bool { return !s.fetched[id] && p.leaveIfIdle(s) })
	s.m.sessionPartitions.Add(int64(len(order) - len(s.order)))
	s.order = order
}

// acknowledgeLocked applies the acknowledgements of one partition.
func (s *session) acknowledgeLocked(q *Request, id PartitionID, acks []delivery.Ack) (*commit, error) {
	if err := delivery.ValidateAcks(acks, q.Renewing); err != nil {
		return nil, err
	}
	if err := q.Authorize(id.Topic); err != nil {
		return nil, err
	}
	if p := s.joined[id]; p != nil && len(acks) > 0 && p.live() && p.logError() == nil {
		return p.acknowledge(s, acks, q.Epoch == CloseEpoch)
	}
	if _, _, err := s.m.leader(id.Topic, id.Index); err != nil || len(acks) == 0 {
		return nil, err
	}
	return nil, delivery.ErrNotLocked
}

// partition returns the current share partition for a fetch. It is nil if the session has closed.
func (s *session) partition(id PartitionID) (*partition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, nil
	}
	if p := s.joined[id]; p != nil {
		if p.live() {
			return p, p.logError()
		}
		delete(s.joined, id)
		if err := p.loadError(); err != nil {
			return nil, err
		}
	}
	p, err := s.m.open(sharestate.Key{Group: s.group, Topic: id.Topic, Partition: id.Index}, s)
	if err == nil {
		s.joined[id] = p
	}
	return p, err
}

func (s *session) setTurn(turn int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn = turn
}
