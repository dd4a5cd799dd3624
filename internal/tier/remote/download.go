package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/tier/cache"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// bufferBytes is small enough that bytes stay in the CPU's cache between their read, checksum and write.
const bufferBytes = 256 << 10

var buffers = sync.Pool{New: func() any { return new([bufferBytes]byte) }}

// request runs a request for a range that describes or contains some offsets, and records its outcome. It repeats one
// that finds corruption.
func (h *history) request(ctx context.Context, what cache.Range, offsets manifest.Extent, do func(context.Context) error) error {
	r := h.r
	err := objectstore.Confirm(func() error {
		r.metrics.requests.Inc()
		return do(ctx)
	}, object.ErrCorrupt, manifest.ErrCorrupt)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		if !strings.Contains(err.Error(), what.Key) {
			err = fmt.Errorf("%s: %w", what.Key, err)
		}
		err = fmt.Errorf("offsets %d to %d: %w", offsets.Start, offsets.End-1, err)
		r.metrics.errors.Inc()
	}
	if permanent(err) {
		r.o.Suspect(manifest.Partition{Topic: h.log.TopicID, Index: h.log.Index}, what.Key)
	}
	r.failures.record(&h.log, what, err)
	return err
}

// lookup is request for small ranges, which neither the quota nor the downloads of blocks delay.
func (h *history) lookup(ctx context.Context, what cache.Range, offsets manifest.Extent, do func(context.Context) error) error {
	if err := h.r.lookups.acquire(ctx); err != nil {
		return err
	}
	defer h.r.lookups.release()
	return h.request(ctx, what, offsets, do)
}

// download returns the function that copies a block into the cache.
func (h *history) download(b block) cache.DownloadFunc {
	return func(ctx context.Context, w io.Writer) error {
		r, what := h.r, b.bytes()
		if err := r.awaitQuota(ctx, what.Size); err != nil {
			return err
		}
		written := false
		return h.request(ctx, what, b.offsets(), func(ctx context.Context) error {
			body, err := r.o.Store.Get(ctx, what.Key, what.Pos, what.Size)
			if err != nil {
				return err
			}
			defer body.Close()
			if written { // w has bytes of the corrupt download, so this one only decides the cause
				return cmp.Or(r.copyVerified(ctx, io.Discard, body, b), objectstore.ErrUnreliable)
			}
			written = true
			return r.copyVerified(ctx, w, body, b)
		})
	}
}

func (r *Reader) copyVerified(ctx context.Context, w io.Writer, body io.Reader, b block) error {
	if err := r.o.Memory.Take(ctx, bufferBytes, 0, memory.Large); err != nil {
		return err
	}
	defer r.o.Memory.Give(bufferBytes)
	buffer := buffers.Get().(*[bufferBytes]byte)
	defer buffers.Put(buffer)
	v := verifier{chunks: b.chunks}
	for left := b.bytes().Size; left > 0; left -= bufferBytes {
		p := buffer[:min(left, bufferBytes)]
		if _, err := io.ReadFull(body, p); err != nil {
			return err
		}
		r.metrics.bytes.Add(float64(len(p)))
		if err := v.add(p); err != nil {
			return err
		}
		if _, err := w.Write(p); err != nil {
			return fmt.Errorf("write to the local cache: %w", err)
		}
	}
	return nil
}

// verifier checks consecutive chunks as their bytes arrive.
type verifier struct {
	chunks []object.Chunk
	seen   int64 // bytes of chunks[0]
	crc    uint32
}

func (v *verifier) add(p []byte) error {
	for len(p) > 0 {
		c := v.chunks[0]
		n := min(int64(len(p)), c.Size-v.seen)
		v.crc, v.seen, p = object.Checksum(v.crc, p[:n]), v.seen+n, p[n:]
		if v.seen == c.Size {
			if err := c.Verify(v.crc); err != nil {
				return err
			}
			*v = verifier{chunks: v.chunks[1:]}
		}
	}
	return nil
}

// awaitQuota admits downloads in the order of their arrival.
func (r *Reader) awaitQuota(ctx context.Context, bytes int64) error {
	if r.o.BytesPerSecond() == math.MaxInt64 {
		return nil
	}
	if err := r.quotaTurn.acquire(ctx); err != nil {
		return err
	}
	defer r.quotaTurn.release()
	for wait := r.throttle.Charge(0); wait > 0; wait = r.throttle.Charge(0) {
		wait = min(wait, time.Second) // the operator may raise the quota
		select {
		case <-time.After(wait):
			r.metrics.throttled.Add(wait.Seconds())
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	r.throttle.Charge(int(bytes))
	return nil
}
