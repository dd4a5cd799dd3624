package remote

import (
	"errors"
	"fmt"
	"io"
	"sort"
	"sync"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/cache"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

var chunkBuffers = sync.Pool{New: func() any { return new([object.ChunkBytes]byte) }}

// Read implements replica.Remote.
func (r *Reader) Read(l replica.RemoteLog, q replica.RemoteRead) (storage.Slice, []record.AbortedTxn, error) {
	s, aborted, err := r.polling(l, q.Wake).read(q)
	if errors.Is(err, cache.ErrPending) {
		err = replica.ErrDownloading
	}
	return s, aborted, err
}

func (h *history) read(q replica.RemoteRead) (s storage.Slice, aborted []record.AbortedTxn, err error) {
	x, err := h.objectAt(q.From)
	if err != nil {
		return s, nil, err
	}
	b := x.blockAt(q.From, h.r.blockBytes)
	f, err := h.r.files.Get(b.bytes(), h.download(b), q.Wake)
	if errors.Is(err, object.ErrCorrupt) { // the block's other chunks may be intact
		b = x.chunkAt(q.From)
		f, err = h.r.files.Get(b.bytes(), h.download(b), q.Wake)
	}
	if err != nil {
		return s, nil, err
	}
	s, err = b.locate(f.Data(), q)
	if err == nil && q.Verified {
		err = b.verify(f.Data(), q.From, s.Off+int64(s.Len))
	}
	if err != nil {
		f.Discard()
		const msg = "discarding corrupt block of the remote read cache"
		h.r.failures.warnings.Warn(h.r.o.Logger, msg, msg, "topic", h.log.Topic, "partition", h.log.Index, "file", f.Data().Name(), "error", err)
		s, err = storage.Slice{}, fmt.Errorf("read %s: %w", f.Data().Name(), err)
	}
	if s.Len == 0 {
		f.Release()
		return storage.Slice{}, nil, err
	}
	end := b.offsets().End
	if s.Next == end {
		f.Consume()
	}
	h.readAhead(x, end, f.Prefetched())
	if q.Committed {
		aborted = x.AbortedIn(q.From, s.Next)
	}
	s.File = f.Data()
	return s.Borrowed(f), aborted, nil
}

// chunksFrom returns the chunk with an offset, and those that follow.
func (b block) chunksFrom(offset int64) []object.Chunk {
	return b.chunks[sort.Search(len(b.chunks), func(i int) bool { return b.chunks[i].End > offset }):]
}

// verify checks the block's file from the chunk with an offset to the chunk that reaches a position. That includes the
// headers that locate has skipped.
func (b block) verify(file io.ReaderAt, offset, end int64) error {
	buffer := chunkBuffers.Get().(*[object.ChunkBytes]byte)
	defer chunkBuffers.Put(buffer)
	v := verifier{chunks: b.chunksFrom(offset)}
	for pos := v.chunks[0].Pos - b.bytes().Pos; ; {
		p := buffer[:min(v.chunks[0].Size-v.seen, object.ChunkBytes)]
		if err := segment.ReadFull(file, p, pos); err != nil {
			return err
		}
		pos += int64(len(p))
		if err := v.add(p); err != nil || v.seen == 0 && pos >= end {
			return err
		}
	}
}

// locate returns the range of the block's file that answers a read. It scans the headers of at most two chunks.
func (b block) locate(file io.ReaderAt, q replica.RemoteRead) (storage.Slice, error) {
	whole := b.bytes()
	chunks := b.chunksFrom(q.From)
	scan := segment.NewScanner(file, chunks[0].Pos-whole.Pos, whole.Size, segment.Headers)
	defer scan.Close()
	first, err := scan.Next()
	for err == nil && first.NextOffset() <= q.From {
		first, err = scan.Next()
	}
	if err != nil {
		return storage.Slice{}, err
	}
	if first.NextOffset() > b.offsets().End { // otherwise no read would return the batch, and none would fail
		return storage.Slice{}, fmt.Errorf("%w: the batch at position %d ends after its block", record.ErrCorrupt, first.Pos)
	}
	fits := func(end, next int64) bool { return end-first.Pos <= int64(q.MaxBytes) && next <= q.Below }
	end, next := first.End(), first.NextOffset()
	if next > q.Below || !q.MinOne && !fits(end, next) {
		return storage.Slice{}, nil
	}
	for _, c := range chunks {
		if !fits(c.Pos+c.Size-whole.Pos, c.End) {
			break
		}
		end, next = c.Pos+c.Size-whole.Pos, c.End
	}
	for scan.Pos = end; end < whole.Size; {
		batch, err := scan.Next()
		if err != nil {
			return storage.Slice{}, err
		}
		if !fits(batch.End(), batch.NextOffset()) {
			break
		}
		end, next = batch.End(), batch.NextOffset()
	}
	return storage.Slice{Off: first.Pos, Len: int(end - first.Pos), Next: next}, nil
}

// readAhead starts to download the blocks from an offset on. A seek gets one, and a reader that has reached a
// prefetched block gets the full window.
func (h *history) readAhead(x indexed, from int64, sequential bool) {
	r, blocks, end := h.r, 1, min(h.log.Pointer.End, h.log.LocalStart)
	if len(r.quotaTurn) > 0 {
		return // leave the quota to readers that wait
	}
	ahead := r.polling(h.log, nil)
	if sequential {
		blocks = aheadBlocks
		if x.End < end {
			_, _ = ahead.objectAt(x.End) // the window must not stall at the next footer
		}
	}
	for ; blocks > 0 && from < end; blocks-- {
		if from >= x.End {
			var err error
			if x, err = ahead.objectAt(from); err != nil {
				return
			}
		}
		b := x.blockAt(from, r.blockBytes)
		if !r.files.Prefetch(b.bytes(), h.download(b)) {
			return
		}
		from = b.offsets().End
	}
}
