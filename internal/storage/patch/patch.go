// Package patch assembles the replacement for a corrupt range of a log from the copies on other replicas. It
// decides which copies are safe to use, and knows nothing about files or the network.
package patch

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/chronik-stream/chronik/internal/record"
)

var (
	// ErrNoCopy means that every source responded, and none has the records.
	ErrNoCopy = errors.New("no replica has an intact copy")
	// ErrIncompatible means that the records may exist elsewhere, but only a copy of the whole log can restore them.
	ErrIncompatible = errors.New("the range cannot be copied separately")
	// ErrCompaction is the ErrIncompatible that BuildPrefix may overcome.
	ErrCompaction = fmt.Errorf("%w: the replicas have compacted it differently", ErrIncompatible)
)

// Compaction is how far a replica has compacted its log. Both offsets are 0 for a log that is not compacted.
type Compaction struct {
	CleanPoint  int64 // records that were superseded below this offset have been removed
	PurgeOffset int64 // tombstones and markers below this offset may have been removed
}

// Copy is what a replica has from a requested offset up to Next.
type Copy struct {
	Next    int64
	Missing bool   // the replica has no intact copy of these offsets; the other fields are unset
	Batches []byte // empty if compaction has removed them all

	Epoch         int32 // the leader epoch of the offset before Next
	HighWatermark int64
	Compaction

	// CheckPrefix is set by a source in another cluster, which may have lost records that the target has. It fails
	// unless the source's records may replace the intact ones below an offset.
	CheckPrefix func(ctx context.Context, to int64) error
	// CheckNeighbor is set by such a source too, because it can reuse a leader epoch for other records. It fails if the
	// source has lost or replaced one of Target.Neighbors.
	CheckNeighbor func(ctx context.Context, header record.Batch) error
}

// Source reads the start of a range from one replica.
type Source func(ctx context.Context, from, to int64) (Copy, error)

// Target describes the range to replace.
type Target struct {
	From, To int64
	Start    int64 // the log start offset; earlier records are not needed
	Size     int64 // the bytes that the range occupies now
	// Last is set if the range ends its segment. The patch may then stop early, once it exceeds Limit bytes.
	Last  bool
	Limit int64

	// EpochAt returns the local leader epoch of an offset. Replicas that agree on the epoch of an offset have the
	// same history up to it.
	EpochAt func(offset int64) int32
	// Neighbors returns the headers of the intact batches on both sides of the range, where they exist.
	Neighbors func() ([]record.Batch, error)
	// Committed restricts the patch to committed records, for a range whose epochs are only presumed.
	Committed bool
	Compaction
}

// Patch describes the bytes that Build has written.
type Patch struct {
	Size    int64
	Partial bool // some offsets are still missing
	Sparse  bool // compaction or retention has removed records
	// PurgeOffset bounds the tombstones and markers that the patch may lack.
	PurgeOffset int64
}

// Fits reports whether the patch can overwrite a range of the given size in place.
func (p Patch) Fits(size int64) bool { return p.Size == size && !p.Partial }

// Build writes the replacement for t to out, taking each part from the first source that has it. In place of a
// part that none has, it writes invalid bytes, so that the loss remains detectable. It fails if it finds nothing.
func Build(ctx context.Context, t *Target, sources []Source, out io.WriterAt) (Patch, error) {
	p, err := (&builder{target: t, sources: sources, out: out}).run(ctx)
	if !errors.Is(err, ErrCompaction) {
		return p, err
	}
	// Compaction only removes records, so a copy of the original size has the original records, however
	// differently the rest of its log is compacted.
	for i := range sources {
		b := &builder{target: t, sources: sources[i : i+1], out: out, anyCompaction: true}
		if p, err := b.run(ctx); err == nil && p.Fits(t.Size) && p.Size > 0 {
			return p, nil
		}
	}
	return Patch{}, err
}

// BuildPrefix is Build for a target that reaches from the start of the log to at least its purge offset. It takes
// everything from one source, so the result is consistent however the two replicas have compacted their logs.
func BuildPrefix(ctx context.Context, t Target, sources []Source, out io.WriterAt) (Patch, error) {
	t.Committed = true
	failed := ErrCompaction
	for i, read := range sources {
		c, err := read(ctx, max(t.From, t.Start), t.To)
		if err != nil || c.Missing {
			continue
		}
		if c.CheckPrefix != nil {
			if err := c.CheckPrefix(ctx, t.To); err != nil {
				failed = fmt.Errorf("%w; %v", ErrCompaction, err)
				continue
			}
		}
		// The source must not purge the tombstone of a value that has already been copied.
		t.Compaction = Compaction{CleanPoint: max(c.CleanPoint, c.PurgeOffset)}
		if p, err := (&builder{target: &t, sources: sources[i : i+1], out: out}).run(ctx); err == nil && !p.Partial {
			return p, nil
		}
	}
	return Patch{}, failed
}

type builder struct {
	target        *Target
	sources       []Source
	out           io.WriterAt
	anyCompaction bool

	Patch
	end int64 // the offset after the last batch or missing part
}

func (b *builder) run(ctx context.Context) (Patch, error) {
	var missing error
	t, found := b.target, false
	b.end = t.From
	for at := max(t.From, t.Start); at < t.To; {
		if t.Last && found && b.Size > t.Limit {
			b.Partial = true
			return b.Patch, nil
		}
		c, err := b.fetch(ctx, at)
		if err != nil {
			if missing == nil || errors.Is(missing, ErrNoCopy) {
				missing = err
			}
			b.Partial, b.end, c.Batches = true, c.Next, make([]byte, record.HeaderSize)
		}
		found = found || err == nil && len(c.Batches) > 0
		if err := errors.Join(ctx.Err(), b.write(c.Batches)); err != nil {
			return Patch{}, err
		}
		at = c.Next
	}
	if missing != nil && !found {
		return Patch{}, missing
	}
	if t.Last && b.end < t.To { // a segment must reach the base offset of the next one
		if err := b.write(record.Empty(t.To-1, t.To-1, t.EpochAt(t.To-1))); err != nil {
			return Patch{}, err
		}
	}
	return b.Patch, nil
}

func (b *builder) write(p []byte) error {
	n, err := b.out.WriteAt(p, b.Size)
	b.Size += int64(n)
	return err
}

// fetch returns the first usable copy from an offset. With an error, Next is the next offset worth requesting.
func (b *builder) fetch(ctx context.Context, at int64) (Copy, error) {
	var errs []error
	next := b.target.To
	for _, read := range b.sources {
		c, err := read(ctx, at, b.target.To)
		switch {
		case err != nil:
		case c.Next <= at || c.Next > b.target.To:
			err = fmt.Errorf("a replica responded up to offset %d for the range from %d to %d", c.Next, at, b.target.To)
		case c.Missing:
			next = min(next, c.Next)
			continue
		case c.Epoch < 0 && len(c.Batches) == 0 && b.target.EpochAt(c.Next-1) >= 0:
			// The source has copied a log in which compaction had removed the whole first epoch. The records are obsolete
			// and not lost, but only a longer range can show that both replicas have the same history.
			err = ErrCompaction
		case c.Epoch != b.target.EpochAt(c.Next-1), b.target.Committed && c.HighWatermark < c.Next:
			continue // these may be different records
		default:
			if err = b.accept(ctx, &c, at); err == nil {
				return c, nil
			}
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		return Copy{Next: next}, ErrNoCopy
	}
	return Copy{Next: next}, errors.Join(errs...)
}

// accept verifies a copy from an offset, and accounts for it if it is usable.
func (b *builder) accept(ctx context.Context, c *Copy, at int64) error {
	if err := b.checkNeighbors(ctx, c); err != nil {
		return err
	}
	batches, complete, err := c.Split(b.end)
	if err != nil {
		return err
	}
	// Either mismatch would bring a deleted key or an aborted record back.
	restoresPurged := b.target.PurgeOffset > at && c.CleanPoint < b.target.PurgeOffset
	lacksTombstones := !complete && c.PurgeOffset > at && b.target.CleanPoint < min(c.Next, c.PurgeOffset)
	if (restoresPurged || lacksTombstones) && !b.anyCompaction {
		return ErrCompaction
	}
	if !complete {
		b.Sparse, b.PurgeOffset = true, max(b.PurgeOffset, min(c.PurgeOffset, c.Next))
	}
	if len(batches) > 0 {
		b.end = batches[len(batches)-1].LastOffset() + 1
	}
	return nil
}

func (b *builder) checkNeighbors(ctx context.Context, c *Copy) error {
	if c.CheckNeighbor == nil {
		return nil
	}
	headers, err := b.target.Neighbors()
	for _, header := range headers {
		if err := c.CheckNeighbor(ctx, header); err != nil {
			return err
		}
	}
	return err
}

// Split verifies and returns the batches of a copy, which must not start below from. complete reports whether
// they have a record for every offset from there.
func (c *Copy) Split(from int64) (batches []record.Batch, complete bool, err error) {
	missing := c.Next - from
	for rest := c.Batches; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil {
			err = b.Check()
		}
		if err != nil {
			return nil, false, fmt.Errorf("a replica sent an invalid batch for offset %d: %w", from, err)
		}
		if b.BaseOffset() < from || b.LastOffset() >= c.Next {
			return nil, false, fmt.Errorf("%w: the batch with offsets %d to %d exceeds it", ErrIncompatible, b.BaseOffset(), b.LastOffset())
		}
		batches, from, missing = append(batches, b), b.LastOffset()+1, missing-int64(b.Count())
	}
	return batches, missing == 0, nil
}
