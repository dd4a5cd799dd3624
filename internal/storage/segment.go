package storage

import (
	"container/list"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/tailcache"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// logSegment is one file of a log with its indexes. The last segment of a log is active: appends go there,
// under Log.mu. The others are sealed: they accept no appends, but truncation, compaction and repair may change
// or replace them.
//
// The file is opened when it is needed and kept open by the directory's fileCache.
type logSegment struct {
	log  *Log
	base int64 // the offset in the file name; no record has a lower one

	hot   atomic.Bool // acquire was called since the file cache last checked the segment
	dirty atomic.Bool // the file needs a sync after an append, a roll or a truncation, even if the WAL has the data
	// pinned is set while the file is not under its final name, and so must stay open.
	pinned      atomic.Bool
	repairs     atomic.Int32  // how often bytes of the file were overwritten; rises after the write
	headerTimes atomic.Int32  // flags; see header_times.go
	elem        *list.Element // the segment's entry in the file cache; guarded by the cache's lock

	aborted atomic.Pointer[txnindex.Index] // the transaction index; nil until the segment needs one

	// Guarded by Log.mu while the segment accepts appends. At other times, a holder of Log.maint may also
	// change them.
	synced     int64 // the length up to which the file is synced
	reserved   int64 // appends up to this length need no preallocation
	unreleased bool  // the file may have preallocated space, perhaps from an earlier process
	cuts       int   // how often the file was truncated after a failed write
	noFile     bool  // the file does not exist yet; the first append or a truncation creates it

	mu   sync.Mutex // guards what follows; never held across I/O
	open *handle    // nil while closed
	gone bool       // permanently closed or deleted: the file is not opened again
	// generation rises with each attempt to replace the file with a copy; see unshare.
	generation int

	// In the active segment, size and end change under the log's lock too, so an append can read them without
	// mu.
	size  int64 // bytes that may be read
	end   int64 // the exclusive end of the segment's offset range
	tail  tail
	ends  ends
	trail trail
	index index
}

func newSegment(l *Log, base int64) *logSegment {
	return &logSegment{log: l, base: base, end: base, index: newIndex()}
}

// acquire returns the open file, to be released by the caller.
func (s *logSegment) acquire() (*handle, error) {
	s.hot.Store(true)
	s.mu.Lock()
	h, gone, generation := s.open, s.gone, s.generation
	if h != nil {
		h.refs.Add(1)
	}
	s.mu.Unlock()
	switch {
	case h != nil:
		return h, nil
	case gone:
		return nil, ErrClosed
	}
	f, err := s.log.dir.fs.OpenReadWrite(s.path(logSuffix))
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.gone { // retired in the meantime, so the missing file is not corruption
			return nil, ErrClosed
		}
		return nil, err
	}
	return s.installFrom(generation, newHandle(f, 2))
}

// install is installFrom for a file that was just created.
func (s *logSegment) install(h *handle) (*handle, error) { return s.installFrom(0, h) }

// installFrom makes h the segment's file, and returns a handle that the caller releases. h has one reference
// for the segment and one for the caller. generation is the value of s.generation before h was opened.
//
// If another goroutine has opened or replaced the file in the meantime, installFrom closes h and returns the
// current file. If the segment was retired, it closes h and returns ErrClosed, because h may belong to a new
// log with the same name.
func (s *logSegment) installFrom(generation int, h *handle) (*handle, error) {
	s.mu.Lock()
	if generation != s.generation { // a copy has replaced the file, and h may refer to the old one
		s.mu.Unlock()
		_ = h.Close()
		return s.acquire()
	}
	other, gone := s.open, s.gone
	switch {
	case gone:
	case other != nil:
		other.refs.Add(1)
	default:
		s.open = h
	}
	s.mu.Unlock()
	switch {
	case gone:
		h.release()
		h.release()
		return nil, ErrClosed
	case other != nil:
		h.release()
		h.release()
		return other, nil
	}
	s.log.dir.files.opened(s)
	return h, nil
}

// closeFile drops the segment's reference to its file, and the cached parts of its indexes.
func (s *logSegment) closeFile() {
	s.mu.Lock()
	h := s.open
	s.open = nil
	s.index.block = nil
	s.mu.Unlock()
	if x := s.aborted.Load(); x != nil {
		x.DropCache()
	}
	if h != nil {
		h.release()
	}
}

// retire permanently closes the segment's file, when the segment is discarded or its log is closed. Existing
// Slices stay valid, because they hold their own references.
func (s *logSegment) retire() {
	s.mu.Lock()
	s.gone = true
	s.clearTrailLocked()
	s.mu.Unlock()
	s.log.dir.files.remove(s)
	s.log.dir.preallocator.forget(s)
	s.closeFile()
}

// extent returns the bytes and the end offset that may be read now.
func (s *logSegment) extent() (size, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size, s.end
}

// appended describes a batch that is staged for a write to the active segment; see writeBuffers.
type appended struct {
	base, last   int64
	epoch        int32
	size         int
	maxTimestamp int64
}

// addBatches makes written batches readable and adds them to the indexes.
func (s *logSegment) addBatches(batches []appended, interval int64, cached tailcache.Ref) {
	var old []*trailMarks
	s.mu.Lock()
	s.tail.cached = cached
	for _, b := range batches {
		m := mark{offset: min(s.end, b.base), pos: s.size} // a read from the gap before a batch starts with that batch
		s.index.add(interval, int32(b.last-s.base), int32(s.size), b.size, b.maxTimestamp)
		s.tail.add(m)
		if p := s.markLocked(m); p != nil {
			old = append(old, p)
		}
		s.size += int64(b.size)
		s.end = b.last + 1
	}
	s.mu.Unlock()
	for _, p := range old {
		p.drop()
	}
}

// addBatch extends the segment's size, end offset and indexes by one batch. It takes no lock, so it is only for
// a segment that is being recovered or built.
func (s *logSegment) addBatch(h record.Batch, size, interval int64) {
	s.index.add(interval, int32(h.LastOffset()-s.base), int32(s.size), int(size), greatestOf(h))
	s.size += size
	s.end = h.LastOffset() + 1
}

// mark is a batch boundary: a byte position, and the lowest offset for which a read starts there.
type mark struct{ offset, pos int64 }

// ends remembers where the last reads ended, because consumers continue there. That saves two file reads to
// locate the offset.
type ends struct {
	marks   [4]mark // position 0 marks an unused entry
	next    uint8
	cleared uint32 // number of clear calls; a read that spans a clear must not add a mark
}

// at returns the position at which a read of offset starts, if a recent read ended there. Otherwise it returns
// 0.
func (e *ends) at(offset int64) int64 {
	for _, m := range e.marks {
		if m.offset == offset {
			return m.pos
		}
	}
	return 0
}

func (e *ends) clear() { *e = ends{cleared: e.cleared + 1} }

func (e *ends) add(m mark) {
	if e.at(m.offset) == 0 {
		e.marks[e.next%uint8(len(e.marks))] = m
		e.next++
	}
}

// tailLen is how many batches a tail remembers; a power of two.
const tailLen = 64

// tail remembers where the last batches of the active segment start. Reads by consumers that keep up can
// therefore be located without reading the file.
type tail struct {
	marks  *[tailLen]mark // ring; allocated by the first append
	n      uint64         // marks ever added
	cached tailcache.Ref  // the end of the segment in the tail cache
}

func (t *tail) add(m mark) {
	if t.marks == nil {
		t.marks = new([tailLen]mark)
	}
	t.marks[t.n%tailLen] = m
	t.n++
}

func (t *tail) len() int { return int(min(t.n, tailLen)) }

// at returns the i-th of the marks held, the oldest being 0.
func (t *tail) at(i int) mark { return t.marks[(t.n-uint64(t.len())+uint64(i))%tailLen] }

// holding returns the index of the mark whose batch holds offset, or -1 if offset precedes all marks.
func (t *tail) holding(offset int64) int {
	return sort.Search(t.len(), func(i int) bool { return t.at(i).offset > offset }) - 1
}

// cut returns the last batch boundary after mark i, including the segment's end, whose offset is at most below
// and whose position is at most limit. It returns mark i if there is none.
func (t *tail) cut(i int, end mark, below, limit int64) mark {
	if end.offset <= below && end.pos <= limit {
		return end
	}
	j := i + 1 + sort.Search(t.len()-i-1, func(k int) bool {
		m := t.at(i + 1 + k)
		return m.offset > below || m.pos > limit
	})
	return t.at(j - 1)
}

// after returns the boundary after the batch of mark i.
func (t *tail) after(i int, end mark) mark {
	if i+1 < t.len() {
		return t.at(i + 1)
	}
	return end
}

// pendingEntries returns the number of offset index entries that are not yet written to the file.
func (s *logSegment) pendingEntries() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.index.offsets)
}

// firstBatch reads the header of the segment's first batch.
func firstBatch(f io.ReaderAt, s *logSegment) (segment.Batch, error) {
	size, _ := s.extent()
	w := segment.NewScanner(f, 0, size, segment.Headers)
	defer w.Close()
	b, err := w.Next()
	b.Header = slices.Clone(b.Header)
	return b, err
}
