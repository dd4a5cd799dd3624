package remote

import (
	"context"
	"iter"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// maxWasted is how many batches a search opens in vain before it trusts a header, as in a local log. A producer can
// claim a timestamp in every header that no record has.
const maxWasted = 2

var notFound = storage.TimestampOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// OffsetForTime implements replica.Remote.
func (r *Reader) OffsetForTime(ctx context.Context, l replica.RemoteLog, timestamp int64) (storage.TimestampOffset, error) {
	h, wasted := r.waiting(ctx, l), 0
	match := func(e manifest.Extent) bool {
		return e.End > l.Start && e.Start < l.LocalStart && e.MaxTimestamp >= timestamp
	}
	for b, err := range h.batches(ctx, match) {
		if err != nil {
			return notFound, err
		}
		found := notFound
		err := r.open(ctx, func() {
			if b.LastOffset() < l.Start || object.MaxTimestamp(b.Batch) < timestamp {
				return
			}
			for t := range times(b.Batch, l.Start, wasted < maxWasted) {
				if t.Timestamp >= timestamp {
					found = t
					return
				}
			}
			wasted++
		})
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return notFound, nil
}

// MaxTimestamp implements replica.Remote. It descends only into the page, object and chunk that contain the log
// start, because their maximums may belong to deleted records.
func (r *Reader) MaxTimestamp(ctx context.Context, l replica.RemoteLog) (int64, error) {
	greatest := record.NoTimestamp
	containsStart := func(e manifest.Extent) bool {
		if e.Start > l.Start || e.Start == 0 && l.Start == 0 { // an object's first batch can start below the object
			greatest = max(greatest, e.MaxTimestamp)
			return false
		}
		return e.End > l.Start
	}
	for b, err := range r.waiting(ctx, l).batches(ctx, containsStart) {
		if err == nil && b.LastOffset() >= l.Start {
			err = r.open(ctx, func() {
				for t := range times(b.Batch, l.Start, b.BaseOffset() < l.Start) {
					greatest = max(greatest, t.Timestamp)
				}
			})
		}
		if err != nil {
			return record.NoTimestamp, err
		}
	}
	return greatest, nil
}

// open runs a function that may decompress a batch.
func (r *Reader) open(ctx context.Context, f func()) error {
	if err := r.opening.acquire(ctx); err != nil {
		return err
	}
	defer r.opening.release()
	f()
	return nil
}

// times yields the records of a batch from an offset on. If the batch is not to be opened, or cannot be, it yields the
// first offset with the greatest timestamp: a consumer that starts there misses nothing.
func times(b record.Batch, from int64, open bool) iter.Seq[storage.TimestampOffset] {
	return func(yield func(storage.TimestampOffset) bool) {
		at := func(offset, timestamp int64) bool {
			return yield(storage.TimestampOffset{Offset: offset, Timestamp: timestamp, LeaderEpoch: b.LeaderEpoch()})
		}
		if open {
			for rec, err := range b.Records(record.MaxDecompressed) {
				if open = err == nil; !open {
					break
				}
				if offset := b.BaseOffset() + int64(rec.OffsetDelta); offset >= from && !at(offset, b.Timestamp(rec)) {
					return
				}
			}
		}
		if !open {
			at(max(b.BaseOffset(), from), object.MaxTimestamp(b))
		}
	}
}

// position is the cache key of a BatchTimestamp. The record at an offset cannot change within a leader epoch.
type position struct {
	topic              metadata.ID
	index, leaderEpoch int32
	offset             int64
}

// nextBatch is the value for a position.
type nextBatch struct {
	found     bool
	timestamp int64
	searched  int64 // where the search ended, unless it found a batch
}

// BatchTimestamp implements replica.Remote. The result is cached, so a stalled group costs no request per scrape.
func (r *Reader) BatchTimestamp(ctx context.Context, l replica.RemoteLog, from int64) (timestamp int64, found bool, err error) {
	for from < min(l.LocalStart, l.Pointer.End) {
		at := position{l.TopicID, l.Index, l.LeaderEpoch, from}
		content, err := r.values.Wait(ctx, at, func(ctx context.Context) (any, int64, error) {
			next, err := r.waiting(ctx, l).nextBatch(ctx, at.offset)
			return next, 0, err
		})
		if err != nil {
			return record.NoTimestamp, false, err
		}
		next := content.(nextBatch)
		if next.found {
			return next.timestamp, true, nil
		}
		from = next.searched
	}
	return record.NoTimestamp, false, nil
}

// nextBatch searches the object with an offset for the first batch from there on that consumers would receive.
func (h *history) nextBatch(ctx context.Context, from int64) (nextBatch, error) {
	x, err := h.objectAt(from)
	if err != nil {
		return nextBatch{}, err
	}
	for b, err := range h.batches(ctx, func(e manifest.Extent) bool { return e.End > from && e.Start < x.End }) {
		if err != nil {
			return nextBatch{}, err
		}
		if b.LastOffset() >= from && b.Count() > 0 && !b.IsControl() && !b.aborted() {
			return nextBatch{found: true, timestamp: b.MaxTimestamp()}, nil
		}
	}
	return nextBatch{searched: x.End}, nil
}

// stored is a batch and the index of its object.
type stored struct {
	record.Batch
	index *object.Index
}

func (b stored) aborted() bool {
	return b.IsTransactional() && slices.ContainsFunc(b.index.AbortedIn(b.BaseOffset(), b.LastOffset()+1),
		func(a record.AbortedTxn) bool { return a.ProducerID == b.ProducerID() })
}

// batches yields the batches of the matching chunks, in the matching objects and pages. It stops after an error.
func (h *history) batches(ctx context.Context, match func(manifest.Extent) bool) iter.Seq2[stored, error] {
	return func(yield func(stored, error) bool) {
		for x, err := range h.objects(match) {
			if err != nil {
				yield(stored{}, err)
				return
			}
			for _, c := range x.Chunks {
				if match(manifest.Extent{Start: c.Base, End: c.End, MaxTimestamp: c.MaxTimestamp}) && !h.yieldChunk(ctx, x, c, yield) {
					return
				}
			}
		}
	}
}

func (h *history) yieldChunk(ctx context.Context, x indexed, c object.Chunk, yield func(stored, error) bool) (more bool) {
	p, err := h.readChunk(ctx, x, c)
	if err != nil {
		yield(stored{}, err)
		return false
	}
	// Waiting for the account before the request would let a hanging store hold memory that producers need.
	h.r.o.Memory.Force(c.Size)
	defer h.r.o.Memory.Give(c.Size)
	for b, err := range c.Batches(p) {
		if !yield(stored{b, x.Index}, err) || err != nil {
			return false
		}
	}
	return true
}

// readChunk reads a chunk from its cached block, or else alone from the store.
func (h *history) readChunk(ctx context.Context, x indexed, c object.Chunk) (p []byte, err error) {
	block := x.blockAt(c.Base, h.r.blockBytes).bytes()
	if f := h.r.files.Peek(block); f != nil {
		defer f.Release()
		p = make([]byte, c.Size)
		if segment.ReadFull(f.Data(), p, c.Pos-block.Pos) == nil && c.Verify(object.Checksum(0, p)) == nil {
			return p, nil
		}
		f.Discard()
	}
	alone := x.chunkAt(c.Base)
	err = h.lookup(ctx, alone.bytes(), alone.offsets(), func(ctx context.Context) error {
		p = make([]byte, c.Size)
		if err := objectstore.ReadAt(ctx, h.r.o.Store, x.key, p, c.Pos); err != nil {
			return err
		}
		return c.Verify(object.Checksum(0, p))
	})
	return p, err
}
