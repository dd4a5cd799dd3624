package raftstore

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// ErrCrashed is returned by a store whose Memory has crashed.
var ErrCrashed = errors.New("raftstore: the in-memory store has crashed")

// Memory is the disk of an in-memory store, for tests. It keeps its content across Open and Close, and
// can crash, stall and fail. It gives the same guarantees as the bolt file: a write is a transaction,
// which is durable when it returns, and a crash in the middle of it leaves all of it or nothing.
type Memory struct {
	lock chan struct{} // holds a token while a transaction runs, like bolt's write lock

	mu      sync.Mutex
	entries map[uint64]raft.Log
	values  map[string][]byte
	open    *memoryBackend // of the store that uses this disk; nil if none does
	hook    func(Write) error
}

// Write describes a transaction to a hook.
type Write struct {
	Operation string   // store, delete, set or probe
	Key       string   // of a set
	Indexes   []uint64 // of a store or a delete
}

// NewMemory returns an empty disk.
func NewMemory() *Memory {
	return &Memory{lock: make(chan struct{}, 1), entries: map[uint64]raft.Log{}, values: map[string][]byte{}}
}

// Load fills an empty disk with what a bolt file holds, which it checks first.
func (m *Memory) Load(path string) error {
	if _, err := check(vfs.OS{}, path); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return readBolt(path, func(b *raftboltdb.BoltStore, db *bbolt.DB) error {
		err := eachIndex(db, func(index uint64) error {
			var l raft.Log
			err := b.GetLog(index, &l)
			m.entries[index] = copied(&l)
			return err
		})
		if err != nil {
			return err
		}
		return db.View(func(tx *bbolt.Tx) error {
			return tx.Bucket(bucketValues).ForEach(func(key, sealed []byte) error {
				m.values[string(key)] = slices.Clone(sealed)
				return nil
			})
		})
	})
}

// Clone returns a copy of the disk, as a snapshot of its volume has it.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMemory()
	c.entries, c.values = maps.Clone(m.entries), maps.Clone(m.values)
	return c
}

// Open is an Opener. As with a file, only one store can be open at a time.
func (m *Memory) Open(o Options) (*Stores, error) {
	o = o.withDefaults()
	if err := makeDir(o); err != nil {
		return nil, err
	}
	m.mu.Lock()
	if m.open != nil {
		m.mu.Unlock()
		return nil, ErrLocked
	}
	h := &memoryBackend{m: m}
	m.open = h
	run := m.lastRun()
	m.mu.Unlock()
	return open(o, h, run)
}

// lastRun returns the index from which on the entries have no gap up to the last one.
func (m *Memory) lastRun() uint64 {
	indexes := slices.Sorted(maps.Keys(m.entries))
	run := uint64(0)
	for i, index := range indexes {
		if i == 0 || index != indexes[i-1]+1 {
			run = index
		}
	}
	return run
}

// SetHook sets a function that is called inside each transaction, before the transaction takes effect.
// The function may wait, which stalls the disk, or return an error, which fails the write. nil removes it.
func (m *Memory) SetHook(f func(Write) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = f
}

// Crash simulates the death of the process. The open store returns ErrCrashed from then on, and r
// decides whether a running transaction takes effect. The disk can be opened again.
func (m *Memory) Crash(r *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.open
	if h == nil {
		return
	}
	m.open = nil
	h.crashed = true
	if h.running != nil && r.IntN(2) == 0 {
		h.running()
	}
	h.running = nil
}

// Damage flips a bit of the entry at index, which must be there.
func (m *Memory) Damage(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.entries[index]
	l.Data = append([]byte{}, l.Data...)
	if len(l.Data) == 0 {
		l.Term ^= 1
	} else {
		l.Data[0] ^= 1
	}
	m.entries[index] = l
}

// memoryBackend is the backend of an open store on a Memory.
type memoryBackend struct {
	m *Memory

	// Under m.mu.
	crashed bool
	running func() // what the running transaction will do
}

var _ backend = (*memoryBackend)(nil)

// transact runs a transaction, whose effect is apply.
func (h *memoryBackend) transact(w Write, apply func()) error {
	h.m.lock <- struct{}{}
	defer func() { <-h.m.lock }()
	h.m.mu.Lock()
	if h.crashed {
		h.m.mu.Unlock()
		return ErrCrashed
	}
	h.running = apply
	hook := h.m.hook
	h.m.mu.Unlock()
	var err error
	if hook != nil {
		err = hook(w)
	}
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if h.crashed {
		return ErrCrashed // Crash has decided whether the transaction took effect
	}
	h.running = nil
	if err == nil {
		apply()
	}
	return err
}

// read runs f, which reads the disk.
func (h *memoryBackend) read(f func() error) error {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if h.crashed {
		return ErrCrashed
	}
	return f()
}

// FirstIndex implements raft.LogStore.
func (h *memoryBackend) FirstIndex() (first uint64, err error) {
	err = h.read(func() error {
		for i := range h.m.entries {
			if first == 0 || i < first {
				first = i
			}
		}
		return nil
	})
	return first, err
}

// LastIndex implements raft.LogStore.
func (h *memoryBackend) LastIndex() (last uint64, err error) {
	err = h.read(func() error {
		for i := range h.m.entries {
			last = max(last, i)
		}
		return nil
	})
	return last, err
}

// GetLog implements raft.LogStore.
func (h *memoryBackend) GetLog(index uint64, l *raft.Log) error {
	return h.read(func() error {
		stored, ok := h.m.entries[index]
		if !ok {
			return raft.ErrLogNotFound
		}
		*l = copied(&stored)
		return nil
	})
}

// write implements backend. Each value is a transaction of its own, as in the bolt file.
func (h *memoryBackend) write(b batch) error {
	for _, v := range b.values {
		data := slices.Clone(v.data)
		if err := h.transact(Write{Operation: "set", Key: v.key}, func() { h.m.values[v.key] = data }); err != nil {
			return err
		}
	}
	w := Write{Operation: b.operation}
	switch {
	case len(b.entries) > 0:
		copies := make([]raft.Log, len(b.entries))
		for i, l := range b.entries {
			copies[i] = copied(l)
			w.Indexes = append(w.Indexes, l.Index)
		}
		return h.transact(w, func() {
			for _, l := range copies {
				h.m.entries[l.Index] = l
			}
		})
	case b.high > 0 || len(b.values) == 0:
		h.m.mu.Lock()
		w.Indexes = slices.DeleteFunc(slices.Sorted(maps.Keys(h.m.entries)), func(i uint64) bool { return i < b.low || i > b.high })
		h.m.mu.Unlock()
		return h.transact(w, func() {
			for _, i := range w.Indexes {
				delete(h.m.entries, i)
			}
		})
	}
	return nil
}

// probe implements backend.
func (h *memoryBackend) probe() error {
	h.m.mu.Lock()
	hook := h.m.hook
	h.m.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(Write{Operation: "probe"})
}

// Get implements backend.
func (h *memoryBackend) Get(key []byte) (val []byte, err error) {
	err = h.read(func() error {
		v, ok := h.m.values[string(key)]
		if !ok {
			return errNotFound
		}
		val = append([]byte{}, v...)
		return nil
	})
	return val, err
}

// Close implements io.Closer.
func (h *memoryBackend) Close() error {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if h.m.open == h {
		h.m.open = nil
	}
	return nil
}

func copied(l *raft.Log) raft.Log {
	c := *l
	c.Data = slices.Clone(l.Data)
	c.Extensions = slices.Clone(l.Extensions)
	return c
}
