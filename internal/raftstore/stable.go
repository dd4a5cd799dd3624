package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Keys that raft uses. keyVote is stored in place of the two keys of a vote.
const (
	keyCurrentTerm = "CurrentTerm"
	keyVoteTerm    = "LastVoteTerm"
	keyVoteCand    = "LastVoteCand"
	keyVote        = "Vote"
)

// errNotFound has the text that raft compares with.
var errNotFound = errors.New("not found")

// vote is the record that holds both LastVoteTerm and LastVoteCand.
//
// Raft writes a vote as two values. A crash between them would leave the new term beside the
// candidate of an older vote. If that candidate then asks for a vote in the new term, raft takes
// the request for a repeated one and grants it without comparing the logs, and a committed entry
// can be lost. So the term is kept in memory until the candidate comes, and both are written as
// one value.
type vote struct {
	cast        bool
	term        uint64
	candidate   []byte
	pendingTerm uint64 // a term that waits for its candidate
}

// sealValue appends the CRC-32C of the key and the value to the value.
func sealValue(key string, value []byte) []byte {
	p := append(make([]byte, 0, len(value)+4), value...)
	return binary.BigEndian.AppendUint32(p, valueCRC(key, value))
}

func valueCRC(key string, value []byte) uint32 {
	return crc32.Update(crc32.Update(0, castagnoli, []byte(key)), castagnoli, value)
}

// unsealValue checks the checksum of a value and removes it.
func unsealValue(key string, p []byte) ([]byte, error) {
	k := len(p) - 4
	if k < 0 || valueCRC(key, p[:k]) != binary.BigEndian.Uint32(p[k:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in %s", ErrDamaged, key)
	}
	return p[:k:k], nil
}

// read reads a sealed value. It returns errNotFound if there is none.
func read(b getter, key string) ([]byte, error) {
	p, err := b.Get([]byte(key))
	if err != nil {
		if err.Error() == errNotFound.Error() {
			return nil, errNotFound
		}
		return nil, err
	}
	return unsealValue(key, p)
}

// loadTerm reads CurrentTerm, loadVote the vote.
func loadTerm(b getter) (term uint64, ok bool, err error) {
	p, err := read(b, keyCurrentTerm)
	switch {
	case errors.Is(err, errNotFound):
		return 0, false, nil
	case err != nil:
		return 0, false, err
	case len(p) != 8:
		return 0, false, fmt.Errorf("%w: the stored term has the invalid size of %d bytes", ErrDamaged, len(p))
	}
	return binary.BigEndian.Uint64(p), true, nil
}

func loadVote(b getter) (v vote, err error) {
	p, err := read(b, keyVote)
	switch {
	case errors.Is(err, errNotFound):
		return vote{}, nil
	case err != nil:
		return vote{}, err
	case len(p) < 8:
		return vote{}, fmt.Errorf("%w: the stored vote has the invalid size of %d bytes", ErrDamaged, len(p))
	}
	return vote{cast: true, term: binary.BigEndian.Uint64(p), candidate: p[8:]}, nil
}

// getter reads values: a backend, or raft-boltdb's store.
type getter interface {
	Get(key []byte) ([]byte, error)
}

// load reads term and vote into memory.
func (s *store) load() (err error) {
	if s.term, s.hasTerm, err = loadTerm(s.b); err != nil {
		return fmt.Errorf("%s: %w", s.o.Dir, err)
	}
	s.durable = s.term
	if s.vote, err = loadVote(s.b); err != nil {
		return fmt.Errorf("%s: %w", s.o.Dir, err)
	}
	return nil
}

// stableStore is the raft.StableStore.
type stableStore struct{ s *store }

var _ raft.StableStore = stableStore{}

// Set implements raft.StableStore.
func (t stableStore) Set(key, val []byte) error {
	s := t.s
	if string(key) != keyVoteCand {
		return s.set(string(key), val)
	}
	s.mu.Lock()
	v := vote{cast: true, term: s.vote.pendingTerm, candidate: append([]byte{}, val...)}
	if v.term == 0 {
		v.term = s.vote.term
	}
	s.mu.Unlock()
	if err := s.set(keyVote, append(binary.BigEndian.AppendUint64(nil, v.term), val...)); err != nil {
		return err
	}
	s.mu.Lock()
	s.vote = v
	s.mu.Unlock()
	return nil
}

// SetUint64 implements raft.StableStore.
//
// A new CurrentTerm is kept in memory until the next write, which is that of the vote or the
// entries that the term came with. A term need not be durable when raft learns of it, but before
// an answer of raft leaves this node: every answer waits for SyncTerm. A request for votes need
// not wait. If this node forgets that it was a candidate in a term, the nodes that voted for it
// are still bound by their votes, and this node's own vote counts only when it is durable, which
// makes the term durable too.
//
// If the store refuses writes, SetUint64 ends the calling goroutine. Raft panics when the method
// returns an error, and a merely slow disk must not end the process. If the method returned nil,
// raft would stand for election without being able to vote. The calling goroutine is raft's main
// one. Its deferred functions answer all waiting callers, a leader steps down, and Shutdown still
// works, so that the owner can restart raft in place.
func (t stableStore) SetUint64(key []byte, val uint64) error {
	s := t.s
	switch string(key) {
	case keyVoteTerm:
		s.mu.Lock()
		s.vote.pendingTerm = val
		s.mu.Unlock()
		return nil
	case keyCurrentTerm:
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.term == val {
			return nil // at each start, raft writes the term that it has read
		}
		if err := s.usable(); err != nil {
			s.o.Logger.Error("cannot store Raft term; stopping Raft", "term", val, "error", err)
			runtime.Goexit()
		}
		s.term, s.hasTerm = val, true
		return nil
	}
	return s.set(string(key), binary.BigEndian.AppendUint64(nil, val))
}

func (s *store) set(key string, val []byte) error {
	return s.write(batch{operation: "set", values: []value{{key, sealValue(key, val)}}}, 0)
}

// SyncTerm returns when the term that raft knows is durable. No answer of raft may leave this node
// before that.
func (s *Stores) SyncTerm() error { return s.store.syncTerm() }

func (s *store) syncTerm() error {
	for {
		s.mu.Lock()
		if s.durable == s.term {
			s.mu.Unlock()
			return nil
		}
		if other := s.syncingTerm; other != nil {
			s.mu.Unlock()
			<-other
			continue
		}
		done := make(chan struct{})
		s.syncingTerm = done
		s.mu.Unlock()
		err := s.write(batch{operation: "set"}, 0)
		s.mu.Lock()
		s.syncingTerm = nil
		s.mu.Unlock()
		close(done)
		if err != nil {
			return err
		}
	}
}

// commit writes a batch, preceded by the current term if that is not durable yet.
func (s *store) commit(b batch) error {
	s.commitLock <- struct{}{}
	defer func() { <-s.commitLock }()
	s.mu.Lock()
	term, durable := s.term, s.durable
	s.mu.Unlock()
	if term != durable {
		// The term comes before the vote. After a crash that leaves only the vote, the node would
		// campaign in the vote's term, and vote in it a second time, for itself.
		b.values = append([]value{{keyCurrentTerm, sealValue(keyCurrentTerm, binary.BigEndian.AppendUint64(nil, term))}}, b.values...)
	} else if b.operation == "set" && len(b.values) == 0 {
		return nil // another write has made the term durable
	}
	start := time.Now()
	err := vfs.Flushing(s.o.FS, s.o.Dir, func() error {
		return s.writeMakingRoom(func() error { return s.b.write(b) })
	})
	if err == nil {
		s.mu.Lock()
		s.durable = term
		s.mu.Unlock()
	}
	s.writeDone(b, time.Since(start), err)
	return err
}

// Get implements raft.StableStore.
func (t stableStore) Get(key []byte) ([]byte, error) {
	s := t.s
	if err := s.beginRead(); err != nil {
		return nil, err
	}
	defer s.reading.Done()
	if string(key) == keyVoteCand {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.vote.cast {
			return nil, errNotFound
		}
		return append([]byte{}, s.vote.candidate...), nil
	}
	p, err := read(s.b, string(key))
	if errors.Is(err, ErrDamaged) {
		s.fail(err)
	}
	return p, err
}

// GetUint64 implements raft.StableStore.
func (t stableStore) GetUint64(key []byte) (uint64, error) {
	s := t.s
	s.mu.Lock()
	v, term, hasTerm := s.vote, s.term, s.hasTerm
	s.mu.Unlock()
	switch string(key) {
	case keyVoteTerm:
		if !v.cast {
			return 0, errNotFound
		}
		return v.term, nil
	case keyCurrentTerm:
		if !hasTerm {
			return 0, errNotFound
		}
		return term, nil
	}
	p, err := t.Get(key)
	if err != nil {
		return 0, err
	}
	if len(p) != 8 {
		return 0, fmt.Errorf("%w: %s has %d bytes, not 8", ErrDamaged, key, len(p))
	}
	return binary.BigEndian.Uint64(p), nil
}
