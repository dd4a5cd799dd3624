package storage

import (
	"errors"
	"io/fs"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// indexBatch is the number of pending offset entries at which an append writes the index files.
const indexBatch = 512

// index is the offset index and the time index of a segment. New entries stay in memory and are written to the
// files many at a time; the files are not kept open. If a write fails during an append, the entries stay in
// memory, and a later append writes them. The files can always be rebuilt from the segment's data.
//
// The segment's lock guards the index once the segment is in use. An append reads the active segment's index
// under Log.mu alone. Entries in the offsets and times slices are not modified in place, and only a truncation
// or a rebuild changes existing entries in the files. A reader can therefore take an indexView and do its I/O
// without the lock.
type index struct {
	offsets []segment.OffsetEntry // entries that are not yet written to the file
	times   []segment.TimeEntry
	nOffset int // entries in the files
	nTime   int

	// How many entries in the files are durable, so that recovery can rely on them. Synced entries become
	// durable once the directory has been synced too (countDurable).
	nOffsetDurable, nTimeDurable int
	nOffsetSynced, nTimeSynced   int

	since    int64 // bytes since the batch of the last offset entry
	lastTime int64 // timestamp of the last time entry
	maxTime  segment.TimeEntry
	// Recovery opens most segments without reading their index files. known is set once since and lastTime are
	// valid, and maxKnown once maxTime is.
	known    bool
	maxKnown bool
	broken   bool // the index may be wrong, so lookups scan the segment until it is rebuilt; see rejectIndex

	block *segment.IndexBlock // a cached block of the offset index file, or nil
}

func newIndex() index {
	return index{maxTime: segment.TimeEntry{Timestamp: -1}, lastTime: -1, known: true, maxKnown: true}
}

// add accounts for a batch of size bytes at pos whose last relative offset is rel. If x.since exceeds interval,
// it adds an offset entry for the batch, and a time entry if the greatest timestamp has risen.
func (x *index) add(interval int64, rel, pos int32, size int, maxTimestamp int64) {
	if maxTimestamp > x.maxTime.Timestamp {
		x.maxTime = segment.TimeEntry{Timestamp: maxTimestamp, Rel: rel}
	}
	if x.since > interval {
		x.offsets = append(x.offsets, segment.OffsetEntry{Rel: rel, Pos: pos})
		x.addTime()
		x.since = 0
	}
	x.since += int64(size)
}

// addTime adds a time entry if the greatest timestamp has risen since the last entry.
func (x *index) addTime() {
	if x.maxTime.Timestamp > x.lastTime {
		x.times = append(x.times, x.maxTime)
		x.lastTime = x.maxTime.Timestamp
	}
}

// full reports whether another entry would take either index past limit bytes, so that the segment must roll.
// The time index keeps room for the final entry that sealing adds, and may hold three entries under any limit.
func (x *index) full(limit int32) bool {
	return (x.nOffset+len(x.offsets)+1)*segment.OffsetEntrySize > int(limit) || (x.nTime+len(x.times)+2)*segment.TimeEntrySize > max(int(limit), 3*segment.TimeEntrySize)
}

// indexView is a snapshot of the offset index, for lookups without the lock.
type indexView struct {
	pending []segment.OffsetEntry
	n       int // entries in the file
	block   *segment.IndexBlock
	broken  bool
}

func (x *index) view() indexView {
	return indexView{pending: x.offsets, n: x.nOffset, block: x.block, broken: x.broken}
}

// findEntry returns the last offset index entry for which ok holds. ok must hold for a prefix of the entries.
// The result is the zero Hint if there is no such entry, or if the index is broken. For an imported segment,
// refine may replace the result with an entry that it derives from the batch headers.
func (s *logSegment) findEntry(v indexView, ok func(segment.OffsetEntry) bool) (segment.Hint, error) {
	e, err := s.searchIndex(v, ok)
	if err == nil && s.imported() && !v.broken {
		e = s.refine(e, ok)
	}
	return e, err
}

func (s *logSegment) searchIndex(v indexView, ok func(segment.OffsetEntry) bool) (segment.Hint, error) {
	if v.broken {
		return segment.Hint{}, nil
	}
	if e := segment.LastEntry(v.pending, ok); e.Indexed || v.n == 0 {
		return e, nil
	}
	b := v.block
	if b == nil || !b.Covers(v.n, ok) {
		var err error
		if b, err = s.readBlock(v.n, ok); b == nil || err != nil {
			return segment.Hint{}, err
		}
	}
	return segment.LastEntry(b.Entries, ok), nil
}

// readBlock reads the block with the last entry for which ok holds, from an index file of n entries. It returns
// nil if ok holds for none. While the segment's file is open, it caches the block for the next lookup.
func (s *logSegment) readBlock(n int, ok func(segment.OffsetEntry) bool) (*segment.IndexBlock, error) {
	f, err := s.log.dir.fs.Open(s.path(indexSuffix))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := segment.ReadIndexBlock(f, n, ok)
	if b == nil {
		return nil, err
	}
	s.mu.Lock()
	if s.open != nil && s.index.nOffset >= n { // do not cache the block after closeFile, which frees it, or after a truncation
		s.index.block = b
	}
	s.mu.Unlock()
	return b, nil
}

// writeIndex writes the pending entries of both indexes to their files. If sync is set, it syncs the files, and
// a failure schedules a rebuild of the index. Except during recovery, the caller excludes other writers: it
// holds Log.mu if the segment accepts appends, and otherwise maint.
func (s *logSegment) writeIndex(sync bool) error {
	s.mu.Lock()
	x := &s.index
	offsets, nOffset, times, nTime := x.offsets, x.nOffset, x.times, x.nTime
	s.mu.Unlock()
	fsys := s.log.dir.fs
	write := func() error {
		if err := s.unshareIndexes(); err != nil {
			return err
		}
		err := writeEntries(fsys, s.path(indexSuffix), segment.EncodeOffsetEntries(offsets), nOffset, segment.OffsetEntrySize, sync)
		if err == nil {
			err = writeEntries(fsys, s.path(timeIndexSuffix), segment.EncodeTimeEntries(times), nTime, segment.TimeEntrySize, sync)
		}
		return err
	}
	var err error
	if sync {
		err = s.log.dir.reserve.Room(write)
	} else { // called by an append, which must not wait for the reserve and can do without the index
		err = write()
	}
	if err != nil {
		if sync { // after a failed write or sync, the content of the files is unknown
			s.rejectIndex(err)
		}
		return err
	}
	nOffset, nTime = nOffset+len(offsets), nTime+len(times)
	s.mu.Lock()
	x.offsets, x.nOffset = append([]segment.OffsetEntry(nil), x.offsets[len(offsets):]...), nOffset
	x.times, x.nTime = append([]segment.TimeEntry(nil), x.times[len(times):]...), nTime
	if sync {
		s.index.nOffsetSynced, s.index.nTimeSynced = nOffset, nTime
	}
	s.mu.Unlock()
	return nil
}

// limitToDurable keeps only the entries that the recovery point lists as durable, or none if the files have
// fewer.
func (x *index) limitToDurable(nOffset, nTime int) {
	if x.nOffset < nOffset || x.nTime < nTime {
		nOffset, nTime = 0, 0
	}
	x.nOffset, x.nTime = nOffset, nTime
	x.nOffsetSynced, x.nTimeSynced, x.nOffsetDurable, x.nTimeDurable = nOffset, nTime, nOffset, nTime
}

// countDurable marks the synced entries as durable, after a sync of the directory.
func (s *logSegment) countDurable() {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := &s.index
	x.nOffsetDurable, x.nTimeDurable = x.nOffsetSynced, x.nTimeSynced
}

// syncIndex syncs the active segment's index files if they have unsynced entries, so that recovery need not
// rebuild those entries. It reports whether it synced them. A failure schedules a rebuild of the index.
func (s *logSegment) syncIndex() (synced bool, err error) {
	s.mu.Lock()
	nOffset, nTime := s.index.nOffset, s.index.nTime
	done := nOffset == s.index.nOffsetSynced && nTime == s.index.nTimeSynced
	s.mu.Unlock()
	if done {
		return false, nil
	}
	for suffix, n := range map[string]int{indexSuffix: nOffset, timeIndexSuffix: nTime} {
		if n == 0 {
			continue
		}
		if err := s.log.syncFile(offsetName(s.base, suffix)); err != nil {
			s.rejectIndex(err)
			return false, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.nOffsetSynced, s.index.nTimeSynced = nOffset, nTime
	return true, nil
}

// writeEntries writes encoded entries to an index file from entry n on, truncates the file after them, and syncs
// it if sync is set. If the index has no entries at all, it removes the file.
func writeEntries(fsys vfs.FS, name string, p []byte, n int, size int, sync bool) error {
	if len(p) == 0 && n == 0 {
		if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	f, err := vfs.OpenOrCreate(fsys, name)
	if err != nil {
		return err
	}
	defer f.Close()
	at := int64(n) * int64(size)
	if len(p) > 0 {
		if _, err := f.WriteAt(p, at); err != nil {
			return err
		}
	}
	if have, err := f.Size(); err != nil {
		return err
	} else if want := at + int64(len(p)); have > want {
		if err := f.Truncate(want); err != nil {
			return err
		}
	}
	if sync {
		return f.Datasync()
	}
	return nil
}
