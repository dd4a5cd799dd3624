package object

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/record"
)

// ChunkBytes is the size limit of a chunk with more than one batch.
const ChunkBytes = 64 << 10

// ErrCorrupt means that an object does not have the content that was written.
var ErrCorrupt = errors.New("corrupt data object")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Info summarizes an object for a manifest.
type Info struct {
	Base, End    int64 // the half-open range of offsets, which can have gaps
	Size         int64 // including the footer
	FooterSize   int64
	MaxTimestamp int64 // record.NoTimestamp if no record has one
}

// Index is a decoded footer. It is immutable.
type Index struct {
	Info
	Chunks  []Chunk   // contiguous in offsets and in position; never empty
	Aborted []Aborted // ordered by first offset
}

// Chunk is a run of whole batches.
type Chunk struct {
	Base, End    int64 // the half-open range of offsets; a gap belongs to the batch that follows it
	Pos, Size    int64
	MaxTimestamp int64
	CRC          uint32 // unlike the CRC of a batch, it covers offsets and leader epochs
}

// Aborted is an aborted transaction that overlaps an object.
type Aborted struct {
	record.AbortedTxn
	Last int64 // the offset of the marker, or MarkerFollows
}

// MarkerFollows is the Last of a transaction whose marker is beyond the object.
const MarkerFollows = math.MaxInt64

// Find returns the number of the first chunk that ends above an offset, or len(x.Chunks).
func (x *Index) Find(offset int64) int {
	return sort.Search(len(x.Chunks), func(i int) bool { return x.Chunks[i].End > offset })
}

// AbortedIn returns the aborted transactions that overlap a half-open range of offsets, ordered by first offset.
func (x *Index) AbortedIn(from, to int64) (aborted []record.AbortedTxn) {
	for _, a := range x.Aborted {
		if a.First >= to {
			break
		}
		if a.Last >= from {
			aborted = append(aborted, a.AbortedTxn)
		}
	}
	return aborted
}

// Checksum continues the checksum of a chunk, which starts at 0, with its next bytes.
func Checksum(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }

// Verify compares the Checksum of the bytes that were read with the stored one.
func (c Chunk) Verify(crc uint32) error {
	if crc != c.CRC {
		return fmt.Errorf("%w: the chunk at position %d (offsets %d to %d) has CRC-32C %08x, expected %08x", ErrCorrupt, c.Pos, c.Base, c.End-1, crc, c.CRC)
	}
	return nil
}

// Read reads and verifies the bytes of the chunk. p must have its size.
func (c Chunk) Read(src io.ReaderAt, p []byte) error {
	return objectstore.Confirm(func() error {
		if _, err := src.ReadAt(p, c.Pos); err != nil {
			return err
		}
		return c.Verify(Checksum(0, p))
	}, ErrCorrupt)
}

// Batches verifies the bytes of the chunk and iterates over its batches. It stops after an error.
func (c Chunk) Batches(p []byte) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		if err := c.Verify(Checksum(0, p)); err != nil {
			yield(nil, err)
			return
		}
		for rest := p; len(rest) > 0; {
			b, next, err := record.Next(rest)
			if err != nil {
				err = fmt.Errorf("%w: the chunk at position %d: %w", ErrCorrupt, c.Pos, err)
			}
			if !yield(b, err) || err != nil {
				return
			}
			rest = next
		}
	}
}

// LastEpoch returns the last offset and the leader epoch of the object's last intact batch. Both are -1 if all chunks are
// corrupt, or if that batch has no epoch.
func (x *Index) LastEpoch(src io.ReaderAt) (offset int64, epoch int32, err error) {
	var last record.Batch
	for _, chunk := range slices.Backward(x.Chunks) {
		content := make([]byte, chunk.Size)
		if err := chunk.Read(src, content); err != nil && !errors.Is(err, ErrCorrupt) {
			return -1, -1, err
		}
		for batch, err := range chunk.Batches(content) {
			if err == nil {
				last = batch
			}
		}
		if last != nil {
			break
		}
	}
	if last == nil || last.LeaderEpoch() < 0 {
		return -1, -1, nil
	}
	return last.LastOffset(), last.LeaderEpoch(), nil
}

// MaxTimestamp returns the timestamp under which a whole batch is indexed. Logs of earlier releases have headers
// with a wrong maximum; it opens those batches.
func MaxTimestamp(b record.Batch) int64 {
	switch {
	case b.Count() == 0, b.BaseTimestamp() < 0 && b.MaxTimestamp() < 0:
		return record.NoTimestamp
	case b.Dated():
		return b.MaxTimestamp()
	}
	if p, err := b.Open(record.MaxDecompressed); err == nil {
		if _, greatest, err := b.Times(p); err == nil {
			return greatest
		}
	}
	return max(b.BaseTimestamp(), b.MaxTimestamp())
}
