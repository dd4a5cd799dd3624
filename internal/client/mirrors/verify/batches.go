package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/record"
)

// afterEpoch is the size of a batch's offset, length and leader epoch.
const afterEpoch = 16

// pair is a range of offsets that both sides of a partition have.
type pair struct {
	source, copied mirrors.Reader
	from, to       int64
	compacted      bool // gaps are expected
}

// cursor yields the batches of a range. It holds one response.
type cursor struct {
	read     mirrors.Reader
	next, to int64
	buffered []byte
	// The leader epochs of the last batch and of its predecessor; math.MinInt32 if unknown.
	epoch, previousEpoch int32
}

func (p pair) cursor(read mirrors.Reader) *cursor {
	return &cursor{read: read, next: p.from, to: p.to, epoch: math.MinInt32}
}

// batch returns the next batch with records, or nil at the end. Batches without records only mark offsets.
func (c *cursor) batch(ctx context.Context) (record.Batch, error) {
	for reads := 0; c.next < c.to; {
		b, rest, err := record.Next(c.buffered)
		switch {
		case errors.Is(err, io.EOF) || errors.Is(err, record.ErrIncomplete):
			reads++
			if reads > mirrors.MaxEmptyReads {
				return nil, fmt.Errorf("no records are returned at offset %d", c.next)
			}
			resp, err := c.read(ctx, c.next, false)
			if err != nil {
				return nil, err
			}
			c.buffered = resp.GetBatches()
		case err != nil:
			return nil, fmt.Errorf("at offset %d: %w", c.next, err)
		case b.LastOffset() < c.next:
			c.buffered = rest
		default:
			c.buffered, c.next, reads = rest, b.LastOffset()+1, 0
			c.previousEpoch, c.epoch = c.epoch, b.LeaderEpoch()
			if b.BaseOffset() < c.to && b.Count() != 0 {
				return b, nil
			}
		}
	}
	return nil, nil
}

// compareBatches returns the first difference between the bytes of both sides, or "".
func (p pair) compareBatches(ctx context.Context) (string, error) {
	source, copied := p.cursor(p.source), p.cursor(p.copied)
	transactions := outcomes{pair: p, open: map[int64]int64{}}
	for {
		s, err := source.batch(ctx)
		if err != nil {
			return "", fmt.Errorf("the source: %w", err)
		}
		c, err := copied.batch(ctx)
		switch {
		case err != nil:
			return "", fmt.Errorf("the copy: %w", err)
		case s == nil && c == nil:
			return "", nil
		case c == nil || s != nil && s.BaseOffset() < c.BaseOffset():
			return fmt.Sprintf("the copy lacks the batch at offset %d", s.BaseOffset()), nil
		case s == nil || c.BaseOffset() < s.BaseOffset():
			return fmt.Sprintf("the source lacks the batch at offset %d", c.BaseOffset()), nil
		case !bytes.Equal(s[afterEpoch:], c[afterEpoch:]):
			return fmt.Sprintf("the batch at offset %d differs", s.BaseOffset()), nil
		}
		// The mirror replaces a missing or decreasing epoch with its predecessor.
		replaced := s.LeaderEpoch() < c.LeaderEpoch() && (copied.previousEpoch == math.MinInt32 || copied.previousEpoch == c.LeaderEpoch())
		if s.LeaderEpoch() != c.LeaderEpoch() && !replaced {
			return fmt.Sprintf("the batch at offset %d has leader epoch %d at the source, but %d here", s.BaseOffset(), s.LeaderEpoch(), c.LeaderEpoch()), nil
		}
		if p.compacted {
			continue
		}
		if difference, err := transactions.add(ctx, s); difference != "" || err != nil {
			return difference, err
		}
	}
}
