package storage

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestCachedReadsEqualOtherReads(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 64 << 10}, CleanerOptions{}, func(o *DirectoryOptions) { o.TailBytes = 4 << 10 })
	rng := rand.New(rand.NewPCG(1, 2))
	hits, misses := 0, 0
	for producer := int64(1); producer <= 2000; producer++ {
		switch rng.IntN(20) {
		case 0:
			l.put("a=" + strings.Repeat("x", smallBatch))
		case 1:
			l.transact(producer, 0, "a=1")
			l.marker(producer, false)
		default:
			l.put("a=1", "b=2")
		}
		from, below := max(0, l.End()-rng.Int64N(40)), l.End()-rng.Int64N(3)
		maxBytes, minOne, committed := rng.IntN(2000), rng.IntN(2) == 0, rng.IntN(2) == 0

		calls := l.fs.Count(vfstest.OpOpen | vfstest.OpRead)
		cached, ok := l.ReadCached(from, below, maxBytes, minOne, committed)
		got, _ := cached.AppendCached(nil)
		cached.Release()
		if l.fs.Count(vfstest.OpOpen|vfstest.OpRead) != calls {
			t.Fatalf("the cached read from %d used the disk", from)
		}
		if !ok {
			misses++
			continue
		}
		hits += min(len(got), 1)
		s, aborted, err := l.ReadCommitted(from, below, maxBytes, minOne)
		if err != nil {
			t.Fatal(err)
		}
		want, err := s.ReadBytes(nil)
		s.Release()
		if err != nil || !bytes.Equal(got, want) || cached.Next != s.Next || committed && len(aborted) > 0 {
			t.Fatalf("from %d: %d bytes up to %d; want %d bytes up to %d, aborted %v (%v)", from, len(got), cached.Next, len(want), s.Next, aborted, err)
		}
	}
	if hits < 200 || misses < 200 {
		t.Errorf("%d reads were cached and %d were not; want many of both", hits, misses)
	}
}
