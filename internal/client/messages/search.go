package messages

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// concurrentWindows is the number of partitions that a search reads at a time.
	concurrentWindows = 3
	// windowBytes is the size up to which windows grow. At the end of each, part of one fetch is wasted.
	windowBytes  = 32 * fetchBytes
	previewBytes = 400
	followEvery  = 500 * time.Millisecond
)

// Hit is the summary of a matching record.
type Hit struct {
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value Preview
	Size       int64
	Outcome    Outcome
	Undecoded  bool // in whole or in part

	// rank orders hits by time, except that it never decreases along a partition. The hits of a page are therefore a
	// prefix of each partition, whatever the timestamps, and the next page can start at offsets.
	rank int64
}

// Preview is the start of a decoded key or value.
type Preview struct {
	Data   []byte
	Format serde.Format
}

func preview(p serde.Payload) Preview {
	shown := p.Shown()
	return Preview{bytes.Clone(shown[:min(len(shown), previewBytes)]), p.Format()}
}

// Progress is the state of a search.
type Progress struct {
	Tally
	Hits           []Hit // the first Limit among those found
	Covered, Total int64 // offsets
}

// Search finds the first or the last matching records of a topic, with memory that does not depend on the topic's
// size. It reads the partitions in turns, each in windows of growing size, so that early results are usually final.
type Search struct {
	Query       // with a filter, the search scans its ranges completely, to count the matches
	NewestFirst bool
	Limit       int

	mu       sync.Mutex
	progress Progress
}

// cursor is the state of a search in one partition.
type cursor struct {
	Range        // remains to be read
	window int64 // offsets to read next
	hits   int
	rank   int64             // of the last hit
	latest kadm.ListedOffset // the record with the greatest timestamp, if it is known
}

// Progress may be called while the search runs.
func (s *Search) Progress() Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress
}

// Run scans ranges, at most one for each partition.
func (s *Search) Run(ctx context.Context, ranges []Range) error {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return r.Start >= r.End })
	var latest map[int32]kadm.ListedOffset
	if s.NewestFirst && len(ranges) > 1 {
		latest = s.Reader.latest(ctx)
	}
	var cursors []*cursor
	s.mu.Lock()
	for _, r := range ranges {
		cursors = append(cursors, &cursor{Range: r, window: int64(s.Limit) + 1, rank: math.MinInt64, latest: latest[r.Partition]})
		s.progress.Total += r.End - r.Start
	}
	s.mu.Unlock()
	for {
		// One hit beyond the limit shows that there is another page.
		cursors = slices.DeleteFunc(cursors, func(c *cursor) bool { return c.Start >= c.End || s.Filter == nil && c.hits > s.Limit })
		if len(cursors) == 0 {
			return nil
		}
		turn, ctx := errgroup.WithContext(ctx)
		turn.SetLimit(concurrentWindows)
		for _, c := range cursors {
			turn.Go(func() error { return s.scanWindow(ctx, c) })
		}
		if err := turn.Wait(); err != nil {
			return err
		}
	}
}

func (s *Search) scanWindow(ctx context.Context, c *cursor) error {
	window := c.Range
	if s.NewestFirst {
		window.Start = max(c.Start, c.End-c.window)
		c.End = window.Start
	} else {
		window.End = min(c.End, c.Start+c.window)
		c.Start = window.End
	}
	found := Progress{Covered: window.End - window.Start}
	wanted := s.Limit + 1 - c.hits
	rank := s.ranking(c)
	err := s.scan(ctx, window, &found.Tally, func(r Record, d *serde.Decoded) error {
		if s.NewestFirst && wanted > 0 && len(found.Hits) == wanted {
			found.Hits = found.Hits[1:]
		}
		if len(found.Hits) < wanted {
			found.Hits = append(found.Hits, Hit{
				Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: preview(d.Key), Value: preview(d.Value),
				Size: Size(r.Record), Outcome: r.Outcome, Undecoded: d.Problem() != nil, rank: rank(r),
			})
		}
		return nil
	})
	if err != nil {
		return err
	}
	if found.Bytes < windowBytes/2 {
		c.window *= 4
	}
	s.merge(c, found)
	return nil
}

// ranking returns the function that ranks the hits of one window, in the order of their offsets. Among the newest, a
// record is as recent as any record before it. Otherwise one old timestamp would hide the rest of its partition.
func (s *Search) ranking(c *cursor) func(Record) int64 {
	if !s.NewestFirst {
		return func(r Record) int64 { return r.Timestamp.UnixMilli() }
	}
	const clockSkew = time.Minute
	plausible, recent := time.Now().Add(clockSkew).UnixMilli(), int64(0)
	return func(r Record) int64 {
		own := r.Timestamp.UnixMilli()
		if c.latest.Err == nil && c.latest.Offset <= r.Offset && c.latest.Timestamp <= plausible {
			recent = max(recent, c.latest.Timestamp)
		}
		if own <= plausible {
			recent = max(recent, own)
		}
		return -max(recent, own)
	}
}

// merge adds the result of one window.
func (s *Search) merge(c *cursor, found Progress) {
	if s.NewestFirst {
		slices.Reverse(found.Hits)
	}
	for i, h := range found.Hits {
		c.rank = max(c.rank, h.rank)
		found.Hits[i].rank = c.rank
	}
	c.hits += len(found.Hits)

	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.progress
	hits := slices.Concat(p.Hits, found.Hits) // callers of Progress share the old slice
	slices.SortStableFunc(hits, func(a, b Hit) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.Partition, b.Partition))
	})
	p.Hits = hits[:min(len(hits), s.Limit)]
	p.Covered += found.Covered
	p.add(found.Tally)
}

// Rest returns the ranges of the next page after Run has completed, or nil if there are no more matches.
func (s *Search) Rest(ranges []Range) []Range {
	p := s.Progress()
	if p.Matches <= int64(s.Limit) {
		return nil
	}
	rest := slices.Clone(ranges)
	for _, h := range p.Hits {
		r := &rest[slices.IndexFunc(rest, func(r Range) bool { return r.Partition == h.Partition })]
		if s.NewestFirst {
			r.End = h.Offset
		} else {
			r.Start = h.Offset + 1
		}
	}
	return slices.DeleteFunc(rest, func(r Range) bool { return r.Start >= r.End })
}

// Follow scans the records that arrive after the given ranges until ctx is done, and puts them before earlier hits.
// Without partitions, it includes those that are added later. The search must be NewestFirst.
func (s *Search) Follow(ctx context.Context, partitions []int32, after []Range) error {
	next := map[int32]int64{}
	for {
		for _, r := range after {
			next[r.Partition] = r.End
		}
		err := clock.Sleep(ctx, followEvery)
		if err == nil {
			after, _, err = s.Reader.Ranges(ctx, partitions, client.OffsetSpec{Kind: client.AtStart}, client.OffsetSpec{Kind: client.AtEnd})
		}
		if err != nil {
			return err
		}
		for i, r := range after {
			after[i].Start = min(max(r.Start, next[r.Partition]), r.End)
		}
		s.demoteHits()
		if err := s.Run(ctx, after); err != nil {
			return err
		}
	}
}

// demoteHits ranks the current hits after all future ones, in their current order.
func (s *Search) demoteHits() {
	s.mu.Lock()
	defer s.mu.Unlock()
	hits := slices.Clone(s.progress.Hits)
	for i := range hits {
		hits[i].rank = math.MaxInt64 - int64(len(hits)-i)
	}
	s.progress.Hits = hits
}

// Size returns the uncompressed size of a record's key, value and headers.
func Size(r *kgo.Record) int64 {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return int64(n)
}
