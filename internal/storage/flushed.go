package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// flushedName is the file with the flushed offsets; docs/development/formats/recovery-point.md. Its name ends in
// .tmp, because older releases, which would not keep it up to date, remove all .tmp files when they start.
const flushedName = "flushed-offsets" + tmpSuffix

// FlushedOffsetsPath returns the file with the flushed offsets. A directory has it before it has any log.
func FlushedOffsetsPath(dir string) string { return filepath.Join(dir, flushedName) }

// flushedEntrySize is the size of an entry: topic id, partition, flushed offset, and their CRC-32C.
const flushedEntrySize = 16 + 4 + 8 + 4

// flushedPage is the unit in which flushedOffsets.dirtyPages tracks the changes to write.
const flushedPage = 32 << 10

// maxForgotten is how many entries of deleted logs may be removed before the file is synced.
const maxForgotten = 10_000

// flushedOffsets keeps the logs' flushed offsets in a file, so that recovery can distinguish a torn tail from
// corruption. A flush round writes the entries that it has changed, but does not sync the file. After a process
// crash, the offsets are normally at most one round old. After a power failure they may be older, but are still
// valid lower bounds. A decrease is synced before the log is truncated.
type flushedOffsets struct {
	mu       sync.Mutex // held across writes to the page cache
	file     vfs.File   // nil if the file is unusable; recovery then relies on the recovery points alone
	size     int64      // the number of slots in the file
	free     []int64
	previous map[flushedKey]flushedEntry // the entries that the previous process or a failed removal left
	// forgotten has the logs whose entries were removed since the last sync, with the sequence number of each
	// removal.
	forgotten  map[flushedKey]uint64
	removals   uint64
	image      []byte         // the content of the file, including changes that are not written yet
	dirtyPages map[int64]bool // pages of the image to write; a round changes many entries per page
}

type flushedKey struct {
	topic     [16]byte
	partition int32
}

type flushedEntry struct {
	slot   int64 // index of the entry in the file
	offset int64
}

func (id LogID) flushedKey() flushedKey { return flushedKey{id.TopicID, id.Partition} }

// openFlushed opens or creates the flushed offsets file of a data directory, and reads it. After an error, the
// result is still usable, but stores nothing.
func openFlushed(fsys vfs.FS, dir string) (*flushedOffsets, error) {
	o := &flushedOffsets{previous: map[flushedKey]flushedEntry{}, forgotten: map[flushedKey]uint64{}, dirtyPages: map[int64]bool{}}
	f, err := vfs.OpenOrCreate(fsys, filepath.Join(dir, flushedName))
	if err != nil {
		return o, err
	}
	size, err := f.Size()
	p := make([]byte, size)
	if err == nil {
		_, err = f.ReadAt(p, 0)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return o, errors.Join(err, f.Close())
	}
	o.file, o.size = f, size/flushedEntrySize
	o.image = p[:o.size*flushedEntrySize]
	for slot := range o.size {
		e := p[slot*flushedEntrySize:][:flushedEntrySize]
		key, offset, ok := decodeFlushed(e)
		if !ok || offset == 0 || o.previous[key].offset > 0 {
			o.free = append(o.free, slot)
			continue
		}
		o.previous[key] = flushedEntry{slot: slot, offset: offset}
	}
	return o, nil
}

// readFlushed returns the flushed offsets of a data directory that no process uses. It creates no file.
func readFlushed(fsys vfs.FS, dir string) (map[flushedKey]int64, error) {
	p, err := vfs.ReadFile(fsys, filepath.Join(dir, flushedName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	offsets := map[flushedKey]int64{}
	for e := range slices.Chunk(p[:len(p)-len(p)%flushedEntrySize], flushedEntrySize) {
		key, offset, ok := decodeFlushed(e)
		if ok && offsets[key] == 0 {
			offsets[key] = offset
		}
	}
	return offsets, nil
}

func decodeFlushed(e []byte) (key flushedKey, offset int64, ok bool) {
	copy(key.topic[:], e)
	key.partition = int32(binary.BigEndian.Uint32(e[16:]))
	offset = int64(binary.BigEndian.Uint64(e[20:]))
	return key, offset, offset >= 0 && crc32.Checksum(e[:28], castagnoli) == binary.BigEndian.Uint32(e[28:])
}

// setLocked encodes a log's entry into its slot in the image, and returns the entry's bytes.
func (o *flushedOffsets) setLocked(slot int64, key flushedKey, offset int64) []byte {
	if missing := (slot+1)*flushedEntrySize - int64(len(o.image)); missing > 0 {
		o.image = append(o.image, make([]byte, missing)...)
	}
	e := o.image[slot*flushedEntrySize:][:flushedEntrySize]
	copy(e, key.topic[:])
	binary.BigEndian.PutUint32(e[16:], uint32(key.partition))
	binary.BigEndian.PutUint64(e[20:], uint64(offset))
	binary.BigEndian.PutUint32(e[28:], crc32.Checksum(e[:28], castagnoli))
	return e
}

// flushedUpTo pairs a log with the flushed offset to store for it.
type flushedUpTo struct {
	log    *Log
	offset int64
}

// writeLocked changes an entry in the image, and immediately writes that entry to the file.
func (o *flushedOffsets) writeLocked(slot int64, key flushedKey, offset int64) error {
	_, err := o.file.WriteAt(o.setLocked(slot, key, offset), slot*flushedEntrySize)
	return err
}

// write writes the pages that have changed.
func (o *flushedOffsets) write() {
	o.mu.Lock()
	defer o.mu.Unlock()
	_ = o.writePagesLocked()
}

func (o *flushedOffsets) writePagesLocked() (failed error) {
	if o.file != nil {
		for page := range o.dirtyPages {
			at := page * flushedPage
			if _, err := o.file.WriteAt(o.image[at:min(at+flushedPage, int64(len(o.image)))], at); err != nil {
				failed = err
			}
		}
	}
	clear(o.dirtyPages)
	return failed
}

// changeLocked changes a log's entry in the image, for the next write.
func (o *flushedOffsets) changeLocked(l *Log, offset int64) {
	o.setLocked(l.flushedSlot-1, l.id.flushedKey(), offset)
	o.dirtyPages[(l.flushedSlot-1)*flushedEntrySize/flushedPage] = true
}

// found returns the flushed offset that the previous process stored for a log, and assigns that entry's slot to
// the log. It returns 0 if there is no such entry.
func (o *flushedOffsets) found(l *Log) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	e, ok := o.previous[l.id.flushedKey()]
	if ok {
		l.flushedSlot = e.slot + 1
	}
	return e.offset
}

// left returns the flushed offset that the previous process stored for a log that is missing, or 0.
func (o *flushedOffsets) left(id LogID) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.previous[id.flushedKey()].offset
}

// begin ensures, before a log is created, that the file has no offset of an older log with the same id.
func (o *flushedOffsets) begin(l *Log) error {
	if o.found(l) > 0 {
		return o.lower(flushedUpTo{l, 0})
	}
	o.mu.Lock()
	forgotten := o.file != nil && o.forgotten[l.id.flushedKey()] > 0
	o.mu.Unlock()
	if !forgotten {
		return nil
	}
	return o.sync()
}

// set changes a log's flushed offset in the image, for the next write. It does nothing if the log is closed, or
// if its truncation count differs from truncations. If the write fails, the file keeps a lower offset, which is
// still a valid lower bound.
func (o *flushedOffsets) set(l *Log, offset int64, truncations uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file == nil || l.health.closed.Load() || l.tail.truncations.Load() != truncations {
		return
	}
	if l.flushedSlot == 0 {
		if n := len(o.free); n > 0 {
			l.flushedSlot, o.free = o.free[n-1]+1, o.free[:n-1]
		} else {
			o.size++
			l.flushedSlot = o.size
		}
	}
	o.changeLocked(l, offset)
}

// lower durably stores lower flushed offsets for logs. For a truncation, the log's truncation count must already
// be incremented, so that a flush in progress cannot raise the offset again (see set).
func (o *flushedOffsets) lower(logs ...flushedUpTo) error {
	there, err := o.writeLower(logs)
	if there && err == nil {
		err = o.sync()
	}
	if err != nil {
		return fmt.Errorf("lower the flushed offset: %w", err)
	}
	return nil
}

// writeLower writes lowered offsets, and reports whether any of the logs has an entry in the file.
func (o *flushedOffsets) writeLower(logs []flushedUpTo) (there bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, x := range logs {
		if o.file != nil && x.log.flushedSlot > 0 {
			o.changeLocked(x.log, x.offset)
			there = true
		}
	}
	if there {
		err = o.writePagesLocked()
	}
	return there, err
}

// passOn transfers a log's slot to the reopened log, and discards the offset that the previous process stored.
func (o *flushedOffsets) passOn(from, to *Log) {
	o.mu.Lock()
	defer o.mu.Unlock()
	from.flushedSlot, to.flushedSlot = 0, from.flushedSlot
	delete(o.previous, to.id.flushedKey())
}

// forget frees the slot of a deleted log, and syncs the file after many removals.
func (o *flushedOffsets) forget(l *Log) {
	if o.remove(l) > maxForgotten {
		_ = o.sync() // if this sync fails, begin repeats it before a log with the same id is created
	}
}

// remove clears a log's entry in the file, and frees its slot. If that write fails, begin repeats it before a log
// with the same id is created. remove returns the number of logs whose removal is not synced yet, or 0 if the
// log has no slot.
func (o *flushedOffsets) remove(l *Log) (unsynced int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file == nil || l.flushedSlot == 0 {
		return 0
	}
	key := l.id.flushedKey()
	if o.writeLocked(l.flushedSlot-1, key, 0) == nil {
		o.free = append(o.free, l.flushedSlot-1)
		delete(o.previous, key)
		o.removals++
		o.forgotten[key] = o.removals
	} else {
		o.previous[key] = flushedEntry{slot: l.flushedSlot - 1, offset: l.Flushed()}
	}
	l.flushedSlot = 0
	return len(o.forgotten)
}

// sync makes the file durable. It holds no lock during the sync, so that flushes of other logs continue.
func (o *flushedOffsets) sync() error {
	o.mu.Lock()
	file, removals := o.file, o.removals
	o.mu.Unlock()
	if file == nil {
		return nil
	}
	if err := file.Datasync(); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.forgotten, func(_ flushedKey, removal uint64) bool { return removal <= removals })
	return nil
}

func (o *flushedOffsets) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file != nil {
		_ = o.file.Close()
		o.file = nil
	}
}
