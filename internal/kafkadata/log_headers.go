package kafkadata

import (
	"fmt"
	"io"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// errFlippedBit means that a batch is intact except for one bit that its CRC does not cover. Such a batch is no torn tail,
// and Kafka serves it if its format version is too high.
var errFlippedBit = fmt.Errorf("%w: flipped bit", record.ErrCorrupt)

const flippedBitRemedy = "stop Kafka, write the expected byte, and check the disk; see docs/migration/history.md#corrupt-batches"

// framingBits are the base offset's sign, the length and the format version, by their position in a batch. Inverting any of
// them must invalidate an intact batch, because a running Kafka may have written one since the scanner's read.
var framingBits = [...]byte{0: 0x80, 8: 0xff, 9: 0xff, 10: 0xff, 11: 0xff, 16: 0xff}

// explainBatch replaces a scanner's error for the batch at pos with a more specific one, if there is any.
func explainBatch(err error, f io.ReaderAt, s *segmentPlan, pos int64) error {
	if !segment.IsCorrupt(err) {
		return err
	}
	if isOldFormat(f, pos) {
		return errOldFormat
	}
	for at, bits := range framingBits {
		for mask := byte(0x80); mask&bits != 0; mask >>= 1 {
			if found := (flippedFile{f, pos + int64(at), mask}).explain(s, pos); found != nil {
				return found
			}
		}
	}
	return err
}

// flippedFile reads a file with one bit inverted.
type flippedFile struct {
	file io.ReaderAt
	at   int64
	mask byte
}

// ReadAt implements io.ReaderAt.
func (f flippedFile) ReadAt(p []byte, pos int64) (int, error) {
	n, err := f.file.ReadAt(p, pos)
	if i := f.at - pos; i >= 0 && i < int64(n) {
		p[i] ^= f.mask
	}
	return n, err
}

// explain returns errFlippedBit if the batch at pos is intact in f, and nil if it is still corrupt.
func (f flippedFile) explain(s *segmentPlan, pos int64) error {
	headers, whole := segment.NewScanner(f, pos, s.size, segment.Headers), segment.NewScanner(f, pos, s.size, segment.Checksums)
	defer headers.Close()
	defer whole.Close()
	b, err := headers.Next() // its small read suffices for a preallocated tail, which all logs may have
	if err == nil {
		_, err = whole.Next()
	}
	switch {
	case segment.IsCorrupt(err):
		return nil
	case err != nil:
		return err
	case b.Header.BaseOffset() == 0 && s.base+pos > 0: // a power loss has zeroed the start of the header
		return nil
	}
	want := b.Header[f.at-pos]
	return flippedBitError(f.at, want^f.mask, want)
}

func flippedBitError(at int64, found, want byte) error {
	return fmt.Errorf("%w: byte %d of the file is %#02x, expected %#02x", errFlippedBit, at, found, want)
}
