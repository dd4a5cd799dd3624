package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// deleteChunk is how many entries one transaction deletes. An append has to wait for bolt's only
// write lock meanwhile: 2 ms for 512 entries, 17 ms for 10,000.
const deleteChunk = 512

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The trailer of an entry is a format byte and the CRC-32C of the entry. It stands at the end of
// the entry's Extensions, a field that raft leaves to its stores.
const (
	trailerFormat = 1
	trailerBytes  = 5
)

// entryCRC covers all fields that raft relies on, the index too, so that a page of an old state of
// the file cannot pass for an entry at another index.
func entryCRC(l *raft.Log, extensions []byte) uint32 {
	var p [8*4 + 1 + 12]byte
	binary.BigEndian.PutUint64(p[0:], l.Index)
	binary.BigEndian.PutUint64(p[8:], l.Term)
	binary.BigEndian.PutUint64(p[16:], uint64(len(l.Data)))
	binary.BigEndian.PutUint64(p[24:], uint64(len(extensions)))
	p[32] = byte(l.Type)
	binary.BigEndian.PutUint64(p[33:], uint64(l.AppendedAt.Unix()))
	binary.BigEndian.PutUint32(p[41:], uint32(l.AppendedAt.Nanosecond()))
	crc := crc32.Update(0, castagnoli, p[:])
	crc = crc32.Update(crc, castagnoli, l.Data)
	return crc32.Update(crc, castagnoli, extensions)
}

// sealEntry returns a copy of l with the trailer; raft goes on using l itself.
func sealEntry(l *raft.Log) *raft.Log {
	c := *l
	c.Extensions = make([]byte, 0, len(l.Extensions)+trailerBytes)
	c.Extensions = append(append(c.Extensions, l.Extensions...), trailerFormat)
	c.Extensions = binary.BigEndian.AppendUint32(c.Extensions, entryCRC(l, l.Extensions))
	return &c
}

// unsealEntry checks the trailer of the entry at index and removes it.
func unsealEntry(index uint64, l *raft.Log) error {
	k := len(l.Extensions) - trailerBytes
	if k < 0 || l.Extensions[k] != trailerFormat {
		return fmt.Errorf("%w: entry %d has no checksum in a known format", ErrDamaged, index)
	}
	want := binary.BigEndian.Uint32(l.Extensions[k+1:])
	if l.Index != index || entryCRC(l, l.Extensions[:k]) != want {
		return fmt.Errorf("%w: checksum mismatch in entry %d", ErrDamaged, index)
	}
	l.Extensions = l.Extensions[:k:k]
	if k == 0 {
		l.Extensions = nil
	}
	return nil
}

// logStore is the raft.LogStore.
type logStore struct{ s *store }

var _ raft.LogStore = logStore{}

// FirstIndex implements raft.LogStore.
func (l logStore) FirstIndex() (uint64, error) { return l.s.index(l.s.b.FirstIndex) }

// LastIndex implements raft.LogStore.
func (l logStore) LastIndex() (uint64, error) { return l.s.index(l.s.b.LastIndex) }

// index runs a read of the first or the last index. Damage ends the store.
func (s *store) index(read func() (uint64, error)) (uint64, error) {
	if err := s.beginRead(); err != nil {
		return 0, err
	}
	defer s.reading.Done()
	index, err := read()
	if errors.Is(err, ErrDamaged) {
		s.fail(err)
	}
	return index, err
}

// GetLog implements raft.LogStore. A damaged entry ends the store: OnFail is called before GetLog
// returns, because raft panics if it cannot read an entry that it is about to apply.
func (l logStore) GetLog(index uint64, entry *raft.Log) error {
	if err := l.s.beginRead(); err != nil {
		return err
	}
	defer l.s.reading.Done()
	*entry = raft.Log{}
	if err := l.s.b.GetLog(index, entry); err != nil {
		if !errors.Is(err, raft.ErrLogNotFound) {
			l.s.fail(fmt.Errorf("cannot read entry %d: %w", index, err))
		}
		return err
	}
	if err := unsealEntry(index, entry); err != nil {
		l.s.fail(err)
		return err
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l logStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. The owner can give it up after its deadline, so that a leader
// whose disk hangs steps down; raft's own timers would let it go on leading.
func (l logStore) StoreLogs(entries []*raft.Log) error {
	sealed := make([]*raft.Log, len(entries))
	for i, e := range entries {
		sealed[i] = sealEntry(e)
	}
	return l.s.write(batch{operation: "store", entries: sealed}, l.s.o.WriteDeadline)
}

// DeleteRange implements raft.LogStore in several transactions. It deletes a prefix (after a
// snapshot) from its start, and a suffix (after a conflict) from its end, so that a crash between
// two transactions leaves no hole in the middle. It skips gaps in the log, which are legal after a
// snapshot was installed.
func (l logStore) DeleteRange(low, high uint64) error {
	first, err := l.FirstIndex()
	if err != nil || first == 0 || high < low {
		return err
	}
	if low <= first {
		return l.deletePrefix(low, high)
	}
	return l.deleteSuffix(low, high)
}

func (l logStore) deletePrefix(low, high uint64) error {
	for {
		first, err := l.FirstIndex()
		if err != nil || first == 0 {
			return err
		}
		if low = max(low, first); low > high {
			return nil
		}
		end := min(high, low+deleteChunk-1)
		if err := l.deleteChunk(low, end); err != nil {
			return err
		}
		low = end + 1
	}
}

func (l logStore) deleteSuffix(low, high uint64) error {
	for high >= low {
		start := low
		if high-low >= deleteChunk {
			start = high - deleteChunk + 1
		}
		if err := l.deleteChunk(start, high); err != nil {
			return err
		}
		last, err := l.LastIndex()
		if err != nil {
			return err
		}
		high = min(start-1, last)
	}
	return nil
}

func (l logStore) deleteChunk(low, high uint64) error {
	return l.s.write(batch{operation: "delete", low: low, high: high}, 0)
}
