package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"

	"github.com/chronik-stream/chronik/internal/record"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	// walkWindow is the read size of a scan over headers. It covers an index interval of small batches, or the
	// header of a large one.
	walkWindow = 4 << 10
	// scanWindow is the read size of a scan that verifies checksums.
	scanWindow = 256 << 10
)

var (
	walkers  = sync.Pool{New: func() any { return &Scanner{buffer: make([]byte, walkWindow)} }}
	checkers = sync.Pool{New: func() any { return &Scanner{buffer: make([]byte, scanWindow), check: true} }}
)

// Batch is the location and the header of a batch in a file.
type Batch struct {
	Pos    int64
	Size   int64
	Header record.Batch // at least record.HeaderSize bytes, valid until the Scanner's next call
	After  int64        // where the previous batch ends; set by Reader.Find for an offset between the two
}

// End returns the position after the batch.
func (b *Batch) End() int64 { return b.Pos + b.Size }

// NextOffset returns the offset after the batch.
func (b *Batch) NextOffset() int64 { return b.Header.LastOffset() + 1 }

// Mode selects how much of each batch Scanner.Next reads.
type Mode int

const (
	// Headers reads the headers and skips the records.
	Headers Mode = iota
	// Checksums reads everything and verifies each CRC.
	Checksums
)

// Scanner iterates over the batches in a range of a file. It is not safe for concurrent use.
type Scanner struct {
	// Pos is the position of the next batch. Callers may move it.
	Pos int64

	file  io.ReaderAt
	end   int64
	ahead int64 // reads extend little beyond this position, unless those bytes are needed
	check bool

	buffer []byte
	window []byte // what reads fill: usually buffer, or a part of it
	held   []byte // the part of window that holds bytes of the file, starting at heldAt
	heldAt int64
	large  [record.HeaderSize]byte // header of a batch larger than the window
}

// NewScanner returns a pooled Scanner for the range from pos to end. The caller closes it.
func NewScanner(file io.ReaderAt, pos, end int64, mode Mode) *Scanner {
	pool := &walkers
	if mode == Checksums {
		pool = &checkers
	}
	s := pool.Get().(*Scanner)
	s.file, s.Pos, s.end, s.ahead, s.window, s.held = file, pos, end, end, s.buffer, nil
	return s
}

// Close releases a Scanner from NewScanner. It does not close the file.
func (s *Scanner) Close() {
	s.file, s.window, s.held = nil, nil, nil
	if s.check {
		checkers.Put(s)
	} else {
		walkers.Put(s)
	}
}

// Reset moves s to the start of a file, which it reads at least buffer bytes at a time. It can initialize the
// zero Scanner, which needs no Close.
func (s *Scanner) Reset(file io.ReaderAt, size int64, buffer int) {
	if buffer = max(buffer, record.HeaderSize); len(s.window) < buffer {
		s.window = make([]byte, buffer)
	}
	s.file, s.Pos, s.end, s.ahead, s.held = file, 0, size, size, nil
}

// Remaining returns the number of bytes from Pos to the end of the range.
func (s *Scanner) Remaining() int64 { return s.end - s.Pos }

// Narrow makes s read single headers if gap, the distance between two index entries, shows that the batches are
// larger than its buffer.
func (s *Scanner) Narrow(gap int64) {
	if gap > 2*walkWindow {
		s.window = s.window[:record.HeaderSize]
	}
}

// heldFrom returns the buffered bytes from pos on.
func (s *Scanner) heldFrom(pos int64) []byte {
	if i := pos - s.heldAt; i >= 0 && i < int64(len(s.held)) {
		return s.held[i:]
	}
	return nil
}

// bytes returns n bytes at pos, n being at most the window.
func (s *Scanner) bytes(pos int64, n int) ([]byte, error) {
	held := s.heldFrom(pos)
	if len(held) >= n {
		return held[:n], nil
	}
	s.held = nil
	want := min(int64(len(s.window)), s.end-pos, max(int64(n), s.ahead-pos)+walkWindow)
	kept := copy(s.window[:want], held)
	got, err := s.file.ReadAt(s.window[kept:want], pos+int64(kept))
	got += kept
	if got < n {
		if err == nil || errors.Is(err, io.EOF) {
			err = ErrTorn
		}
		return nil, err
	}
	s.held, s.heldAt = s.window[:got], pos
	return s.held[:n], nil
}

// Next returns the next batch, or io.EOF at the end. IsCorrupt distinguishes invalid data from read errors. After
// an error, Pos is unchanged. Memory use does not depend on the length in a header.
func (s *Scanner) Next() (Batch, error) {
	b, err := s.Peek()
	if err != nil {
		return Batch{}, err
	}
	if err := checkClaims(b.Header); err != nil {
		return Batch{}, err
	}
	if s.check {
		if err := s.checkCRC(&b); err != nil {
			return Batch{}, err
		}
	}
	s.Pos = b.End()
	return b, nil
}

// Peek returns the batch at Pos without advancing. It checks only the format version and the length.
func (s *Scanner) Peek() (Batch, error) {
	if s.Pos >= s.end {
		return Batch{}, io.EOF
	}
	if s.Remaining() < record.HeaderSize {
		return Batch{}, ErrTorn
	}
	h, err := s.bytes(s.Pos, record.HeaderSize)
	if err != nil {
		return Batch{}, err
	}
	size, err := record.Size(h)
	if err != nil {
		return Batch{}, err
	}
	if int64(size) > s.Remaining() {
		return Batch{}, ErrTorn
	}
	return Batch{Pos: s.Pos, Size: int64(size), Header: h}, nil
}

// NextUnchecked returns all bytes of the next batch, valid until the next call. It checks as little as Peek, so
// the caller can inspect a corrupt batch and continue after it. The buffer grows to the size of the batch.
func (s *Scanner) NextUnchecked() (record.Batch, error) {
	b, err := s.Peek()
	if err != nil {
		return nil, err
	}
	if b.Size > int64(len(s.window)) {
		s.window = make([]byte, b.Size)
	}
	whole, err := s.Whole(&b)
	if err == nil {
		s.Pos = b.End()
	}
	return whole, err
}

// maxSkipped is how many corrupt bytes SkipCorrupt searches.
const maxSkipped = 16 << 20

// SkipCorrupt moves to the next intact batch after Next has returned err at the position of the expected
// offset. It reports false if err is a read error, or if there is no such batch.
func (s *Scanner) SkipCorrupt(err error, expected int64) bool {
	if !IsCorrupt(err) {
		return false
	}
	at, _, ok := Resync(s.file, s.Pos+1, min(s.end, s.Pos+maxSkipped), expected)
	if !ok {
		return false
	}
	s.Pos = at
	return true
}

// checkClaims returns an error if the counts in a header cannot be those of a batch.
func checkClaims(h record.Batch) error {
	if n, last := h.Count(), h.LastOffsetDelta(); h.BaseOffset() < 0 || n < 0 || last < 0 || last < n-1 {
		return fmt.Errorf("%w: base offset %d, %d records, last offset delta %d", record.ErrCorrupt, h.BaseOffset(), n, last)
	}
	return nil
}

// Byte positions in a batch: the format version, and the first byte that the checksum covers.
const (
	magicAt = 16
	crcFrom = 21
)

// checkCRC compares the checksum of a batch. The header of a batch larger than the window is kept in large.
func (s *Scanner) checkCRC(b *Batch) error {
	if b.Size <= int64(len(s.window)) {
		p, err := s.bytes(b.Pos, int(b.Size))
		if err != nil {
			return err
		}
		b.Header = record.Batch(p)
		return matchCRC(b.Header, crc32.Checksum(p[crcFrom:], castagnoli))
	}
	b.Header = record.Batch(s.large[:copy(s.large[:], b.Header)])
	var sum uint32
	for pos := b.Pos + crcFrom; pos < b.End(); {
		n := cmp.Or(len(s.heldFrom(pos)), len(s.window))
		p, err := s.bytes(pos, int(min(b.End()-pos, int64(n))))
		if err != nil {
			return err
		}
		sum = crc32.Update(sum, castagnoli, p)
		pos += int64(len(p))
	}
	return matchCRC(b.Header, sum)
}

func matchCRC(h record.Batch, sum uint32) error {
	if sum != h.CRC() {
		return fmt.Errorf("%w: CRC-32C is %08x, but the header has %08x", record.ErrCorrupt, sum, h.CRC())
	}
	return nil
}

// Whole returns all bytes of the batch that Next has just returned, valid until the next call.
func (s *Scanner) Whole(b *Batch) (record.Batch, error) {
	if b.Size <= int64(len(s.window)) {
		p, err := s.bytes(b.Pos, int(b.Size))
		return record.Batch(p), err
	}
	p := make([]byte, b.Size)
	if err := ReadFull(s.file, p, b.Pos); err != nil {
		return nil, err
	}
	return record.Batch(p), nil
}

// Resync searches from pos for an intact batch with an offset above after, and returns its position and base
// offset. If there is one, the invalid data before it is corruption and not a torn write.
func Resync(file io.ReaderAt, pos, end, after int64) (at, base int64, ok bool) {
	const step = 64 << 10
	p := make([]byte, step+record.HeaderSize)
	for ; pos < end; pos += step {
		n, _ := file.ReadAt(p[:min(int64(len(p)), end-pos)], pos)
		for i := 0; i < min(step, n-record.HeaderSize+1); i++ {
			if p[i+magicAt] != record.Magic {
				continue
			}
			if d := int64(binary.BigEndian.Uint64(p[i:])) - after; d <= 0 || d > math.MaxInt32 {
				continue // not an offset that this segment can hold
			}
			s := NewScanner(file, pos+int64(i), end, Checksums)
			b, err := s.Next()
			if err == nil {
				at, base = b.Pos, b.Header.BaseOffset()
			}
			s.Close()
			if err == nil {
				return at, base, true
			}
		}
	}
	return 0, 0, false
}
