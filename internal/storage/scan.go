package storage

import (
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
	// walkWindow is how much a walk over headers reads with one call: an index interval of small batches, or the header of a large one.
	walkWindow = 4 << 10
	// scanWindow is how much a scan that checks the data reads with one call.
	scanWindow = 256 << 10
)

var (
	walkers  = sync.Pool{New: func() any { return &scanner{buffer: make([]byte, walkWindow)} }}
	checkers = sync.Pool{New: func() any { return &scanner{buffer: make([]byte, scanWindow), check: true} }}
)

// batchAt is the place and the header of a batch in a file.
type batchAt struct {
	pos    int64
	size   int64
	header record.Batch // HeaderSize bytes, good until the next step
	after  int64        // where the batch before it ends; set by segment.seek, if it has looked for an offset between the two
}

func (b *batchAt) end() int64  { return b.pos + b.size }
func (b *batchAt) next() int64 { return b.header.LastOffset() + 1 }

var (
	// errTorn: the file ends inside a batch.
	errTorn = errors.New("the file ends inside a batch")
	// errMissing: the file ends before an offset that should be in it.
	errMissing = errors.New("the file ends before offset")
)

// scanner goes over the batches of a file, from pos to end. Without check it reads headers, a window at a time, and skips the
// data in between. With check it reads all and compares checksums. The length in a header does not determine how much memory it
// takes.
type scanner struct {
	file  io.ReaderAt
	pos   int64 // of the next batch
	end   int64
	check bool

	buffer []byte
	window []byte // the part of buffer that reads use
	held   []byte // the part of window that holds bytes of the file, from heldAt on
	heldAt int64
	large  [record.HeaderSize]byte // header of a batch larger than the window
}

// newScanner returns a scanner; close gives it back.
func newScanner(file io.ReaderAt, pos, end int64, check bool) *scanner {
	pool := &walkers
	if check {
		pool = &checkers
	}
	s := pool.Get().(*scanner)
	s.file, s.pos, s.end, s.window, s.held = file, pos, end, s.buffer, nil
	return s
}

func (s *scanner) close() {
	s.file, s.held = nil, nil
	if s.check {
		checkers.Put(s)
	} else {
		walkers.Put(s)
	}
}

// narrow has a walk read single headers if gap, the distance to the batch of the next index entry, is large: then the batches
// are larger than a window.
func (s *scanner) narrow(gap int64) {
	if gap > 2*walkWindow {
		s.window = s.window[:record.HeaderSize]
	}
}

// bytes returns n bytes at pos, n being at most the window.
func (s *scanner) bytes(pos int64, n int) ([]byte, error) {
	if i := pos - s.heldAt; i >= 0 && i+int64(n) <= int64(len(s.held)) {
		return s.held[i : i+int64(n)], nil
	}
	s.held = nil
	want := min(int64(len(s.window)), s.end-pos)
	got, err := s.file.ReadAt(s.window[:want], pos)
	if got < n {
		if err == nil || errors.Is(err, io.EOF) {
			err = errTorn
		}
		return nil, err
	}
	s.held, s.heldAt = s.window[:got], pos
	return s.held[:n], nil
}

// next returns the next batch. The error is io.EOF at the end, errTorn if the file ends inside the batch, and wraps one of
// package record for bytes that are no batch; any other is of reading the file. After an error pos is where the batch should
// be.
func (s *scanner) next() (batchAt, error) {
	if s.pos >= s.end {
		return batchAt{}, io.EOF
	}
	if s.end-s.pos < record.HeaderSize {
		return batchAt{}, errTorn
	}
	h, err := s.bytes(s.pos, record.HeaderSize)
	if err != nil {
		return batchAt{}, err
	}
	size, err := record.Size(h)
	if err != nil {
		return batchAt{}, err
	}
	b := batchAt{pos: s.pos, size: int64(size), header: record.Batch(h)}
	if b.end() > s.end {
		return batchAt{}, errTorn
	}
	if err := checkClaims(b.header); err != nil {
		return batchAt{}, err
	}
	if s.check {
		if err := s.checkCRC(&b); err != nil {
			return batchAt{}, err
		}
	}
	s.pos = b.end()
	return b, nil
}

// maxSkipped is how many damaged bytes a walk skips. It bounds the cost of consumers that ask for lost records again and again.
const maxSkipped = 16 << 20

// skipDamage moves a walk that has met damage, where the offset expected should be, to the next intact batch. It reports false
// if that begins above the offset to.
func (s *scanner) skipDamage(err error, expected, to int64) bool {
	if !notBatch(err) {
		return false
	}
	at, base, ok := resync(s.file, s.pos+1, min(s.end, s.pos+maxSkipped), expected)
	if !ok || base > to {
		return false
	}
	s.pos = at
	return true
}

// checkClaims returns an error if the counts in a header cannot be those of a batch.
func checkClaims(h record.Batch) error {
	if n, last := h.Count(), h.LastOffsetDelta(); h.BaseOffset() < 0 || n < 0 || last < 0 || last < n-1 {
		return fmt.Errorf("%w: base offset %d, %d records, last offset delta %d", record.ErrCorrupt, h.BaseOffset(), n, last)
	}
	return nil
}

// Offsets in a batch: the format version, and where the bytes begin that the checksum covers.
const (
	magicAt = 16
	crcFrom = 21
)

// checkCRC compares the checksum of a batch. The header of a batch larger than the window is kept in large.
func (s *scanner) checkCRC(b *batchAt) error {
	if b.size <= int64(len(s.window)) {
		p, err := s.bytes(b.pos, int(b.size))
		if err != nil {
			return err
		}
		b.header = record.Batch(p)
		return matchCRC(b.header, crc32.Checksum(p[crcFrom:], castagnoli))
	}
	b.header = record.Batch(s.large[:copy(s.large[:], b.header)])
	var sum uint32
	for pos := b.pos + crcFrom; pos < b.end(); {
		p, err := s.bytes(pos, int(min(b.end()-pos, int64(len(s.window)))))
		if err != nil {
			return err
		}
		sum = crc32.Update(sum, castagnoli, p)
		pos += int64(len(p))
	}
	return matchCRC(b.header, sum)
}

func matchCRC(h record.Batch, sum uint32) error {
	if sum != h.CRC() {
		return fmt.Errorf("%w: CRC-32C is %08x, but the header has %08x", record.ErrCorrupt, sum, h.CRC())
	}
	return nil
}

// whole returns all bytes of the batch that next has just returned.
func (s *scanner) whole(b *batchAt) (record.Batch, error) {
	if b.size <= int64(len(s.window)) {
		p, err := s.bytes(b.pos, int(b.size))
		return record.Batch(p), err
	}
	p := make([]byte, b.size)
	if _, err := s.file.ReadAt(p, b.pos); err != nil {
		return nil, err
	}
	return record.Batch(p), nil
}

// resync looks behind a damaged place for the next intact batch with an offset above after, and returns its position and base
// offset. If there is one, the place is damage and no torn write.
func resync(file io.ReaderAt, pos, end, after int64) (at, base int64, ok bool) {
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
			s := newScanner(file, pos+int64(i), end, true)
			b, err := s.next()
			if err == nil {
				at, base = b.pos, b.header.BaseOffset()
			}
			s.close()
			if err == nil {
				return at, base, true
			}
		}
	}
	return 0, 0, false
}
