package object

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
)

// Builder computes the footer for a run of batches. It does not keep the batches, so the caller can upload them
// straight from their segment files.
type Builder struct {
	index   Index
	markers map[int64][]int64 // the offsets of each producer's markers
}

// NewBuilder starts an object at an offset. Its first batch may start at a later one.
func NewBuilder(base int64) *Builder {
	return &Builder{
		index:   Index{Info: Info{Base: base, End: base, MaxTimestamp: record.NoTimestamp}},
		markers: map[int64][]int64{},
	}
}

// Size returns the bytes of the batches added so far.
func (b *Builder) Size() int64 { return b.index.Size }

// End returns the offset after the last batch.
func (b *Builder) End() int64 { return b.index.End }

// Add verifies and indexes the next batch. After an error, the builder is unchanged.
//
// The first batch may start below the base, because DeleteRecords can move the log start into a batch.
func (b *Builder) Add(batch record.Batch) error {
	x := &b.index
	if err := batch.Check(); err != nil {
		return fmt.Errorf("the batch at offset %d: %w", x.End, err)
	}
	size, end, first := int64(len(batch)), batch.LastOffset()+1, len(x.Chunks) == 0
	if end <= x.End || !first && batch.BaseOffset() < x.End {
		return fmt.Errorf("%w: offsets %d to %d follow offset %d", record.ErrCorrupt, batch.BaseOffset(), end-1, x.End-1)
	}
	if first || x.Chunks[len(x.Chunks)-1].Size+size > ChunkBytes {
		x.Chunks = append(x.Chunks, Chunk{Base: x.End, Pos: x.Size, MaxTimestamp: record.NoTimestamp})
	}
	c := &x.Chunks[len(x.Chunks)-1]
	c.End, c.Size, c.CRC = end, c.Size+size, Checksum(c.CRC, batch)
	c.MaxTimestamp = max(c.MaxTimestamp, MaxTimestamp(batch))
	x.End, x.Size, x.MaxTimestamp = end, x.Size+size, max(x.MaxTimestamp, c.MaxTimestamp)
	if batch.IsControl() {
		b.markers[batch.ProducerID()] = append(b.markers[batch.ProducerID()], batch.BaseOffset())
	}
	return nil
}

// Finish returns the footer, which the caller appends to at least one batch. aborted lists the aborted transactions
// that overlap the batches, in any order and possibly repeated. It may also list later transactions, but no earlier ones.
func (b *Builder) Finish(aborted []record.AbortedTxn) (footer []byte, info Info) {
	x := b.index
	for _, txn := range aborted {
		if txn.First >= x.End {
			continue
		}
		a, markers := Aborted{AbortedTxn: txn, Last: MarkerFollows}, b.markers[txn.ProducerID]
		if i, _ := slices.BinarySearch(markers, txn.First); i < len(markers) {
			a.Last = markers[i]
		}
		x.Aborted = append(x.Aborted, a)
	}
	slices.SortFunc(x.Aborted, func(a, b Aborted) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	x.Aborted = slices.Compact(x.Aborted)
	footer = x.encode()
	x.FooterSize = int64(len(footer))
	x.Size += x.FooterSize
	return footer, x.Info
}
