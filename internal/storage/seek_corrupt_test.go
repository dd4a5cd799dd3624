package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// The bytes of a batch header that decide where a scan of headers ends: the low bytes of the base offset, the length,
// and the last offset delta.
var framingBytes = []int64{6, 7, 10, 11, 25, 26}

// withCorruptHeader runs check for each flipped bit in the framing of one batch. The log has a single segment of 12
// batches with two records each, and no index entry that would let a scan skip the corrupt batch.
func withCorruptHeader(t *testing.T, batch int64, check func(t *testing.T, l *Log, intact []byte, size int64)) {
	for _, pos := range framingBytes {
		for bit := range 8 {
			t.Run(fmt.Sprintf("byte %d bit %d", pos, bit), func(t *testing.T) {
				mem := vfstest.NewMem()
				l := createLog(t, memDirectory(t, mem), "orders", LogOptions{IndexIntervalBytes: 1 << 20})
				for range 12 {
					mustAppend(t, l, 0, simpleBatch(2, 16))
				}
				noError(t, l.dir.Close(t.Context()))
				var intact []byte
				noError(t, overwrite(mem, at(0, logSuffix), func(p []byte) {
					intact = bytes.Clone(p)
					p[batch*int64(len(p)/12)+pos] ^= 1 << bit
				}))
				check(t, reopened(t, mem), intact, int64(len(intact)/12))
			})
		}
	}
}

// Corruption below the log start is neither reported nor repaired, but the search for an offset still passes it.
func TestReadsIgnoreCorruptionBelowTheLogStart(t *testing.T) {
	withCorruptHeader(t, 3, func(t *testing.T, l *Log, intact []byte, size int64) {
		l.SetRetentionBound(l.End())
		noError(t, l.TrimBefore(10))
		for _, from := range []int64{10, 10, 11, 14, 15, 22} { // only the first read verifies the batches
			s, err := l.Read(from, l.End(), 1<<20, true)
			noError(t, err)
			got, err := s.ReadBytes(nil)
			s.Release()
			if err != nil || !bytes.Equal(got, intact[from/2*size:]) {
				t.Errorf("a read from offset %d starts at position %d, want %d: %v", from, s.Off, from/2*size, err)
			}
		}
	})
}

func TestAReadBeyondVerifiedBatchesStopsAtACorruptHeader(t *testing.T) {
	withCorruptHeader(t, 3, func(t *testing.T, l *Log, intact []byte, size int64) {
		for _, batches := range []int64{2, 4, 5} {
			s, err := l.Read(0, 20, int(batches*size), true)
			noError(t, err)
			s.Release()
			if s.Next > 6 || int64(s.Len) != s.Next/2*size {
				t.Errorf("a read of %d batches has %d bytes, and continues at offset %d", batches, s.Len, s.Next)
			}
		}
	})
}

func TestTruncationKeepsTheBatchesAfterACorruptHeader(t *testing.T) {
	withCorruptHeader(t, 3, func(t *testing.T, l *Log, _ []byte, size int64) {
		cut := []Truncation{{Log: l, Offset: 16}}
		l.dir.TruncateTo(cut)
		if err := cut[0].Err; err != nil && !errors.Is(err, ErrCorrupt) { // the index cannot be rebuilt across every defect
			t.Error(err)
		}
		if kept, _ := l.active().extent(); l.End() != 16 || kept != 8*size {
			t.Errorf("the log ends at offset %d after %d bytes, want 16 and %d", l.End(), kept, 8*size)
		}
	})
}

// The follower repeats the truncation, which succeeds after the repair.
func TestTruncationAfterACorruptHeaderReportsIt(t *testing.T) {
	withCorruptHeader(t, 7, func(t *testing.T, l *Log, _ []byte, size int64) {
		cut := []Truncation{{Log: l, Offset: 16}}
		l.dir.TruncateTo(cut)
		if kept, _ := l.active().extent(); !errors.Is(cut[0].Err, ErrCorrupt) || kept != 12*size {
			t.Errorf("the log has %d batches after the error %v", kept/size, cut[0].Err)
		}
		l.recheck()
		if found := l.health.corrupt.all(); len(found) != 1 || found[0].From != 14 {
			t.Errorf("the corrupt ranges are %v, want one from offset 14", found)
		}
	})
}

func TestTruncationDoesNotFollowACorruptLengthToALaterBatch(t *testing.T) {
	for _, c := range []struct {
		sparse  bool
		covered int
	}{{sparse: true, covered: 2}, {sparse: false, covered: 3}} {
		mem := vfstest.NewMem()
		l := createLog(t, memDirectory(t, mem), "orders", LogOptions{IndexIntervalBytes: 1 << 20})
		for range 4 {
			mustAppend(t, l, 0, simpleBatch(2, 16))
		}
		if c.sparse {
			noError(t, l.dir.cleaner.expectHoles(l))
		}
		noError(t, overwrite(mem, at(0, logSuffix), func(p []byte) {
			size := len(p) / 4
			binary.BigEndian.PutUint32(p[size+8:], uint32(c.covered*size-12))
		}))
		cut := []Truncation{{Log: l, Offset: 4}}
		l.dir.TruncateTo(cut)
		if !errors.Is(cut[0].Err, ErrCorrupt) {
			t.Errorf("%+v: got error %v, want a corrupt batch", c, cut[0].Err)
		}
	}
}
