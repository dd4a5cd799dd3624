package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

func TestWhenAChainIsRewritten(t *testing.T) {
	const mib, limit = 1 << 20, 4
	now := (48 * time.Hour).Milliseconds()
	own := func(size int64) point.Extent { return point.Extent{Size: size} }
	packed := func(size int64, age time.Duration) point.Extent {
		return point.Extent{Size: size, PackedAt: now - age.Milliseconds()}
	}
	for _, c := range []struct {
		name      string
		extents   []point.Extent
		compacted int64
		kept      int // -1: no rewrite
	}{
		{"only objects of its own", []point.Extent{own(64 * mib), own(9 * mib)}, 0, -1},
		{"small and recent", []point.Extent{own(64 * mib), packed(mib, 23*time.Hour)}, 0, -1},
		{"a day old", []point.Extent{own(64 * mib), packed(mib, 24*time.Hour), packed(mib, 0)}, 0, 1},
		{"64 MiB", []point.Extent{packed(7*mib, 0), own(57 * mib)}, 0, 0},
		{"too many", slices.Repeat([]point.Extent{packed(1, 0)}, limit), 0, 0},
		{"too many after a merged one", []point.Extent{packed(9, 0), packed(1, 0), packed(1, 0), packed(1, 0)}, 0, 1},
		{"too many merged ones", []point.Extent{packed(3, 0), packed(3, 0), packed(2, 0), packed(1, 0)}, 0, 0},
		{"too many of its own", []point.Extent{own(64 * mib), own(mib), own(mib), own(mib), own(mib)}, 0, 1},
		{"many, but large", slices.Repeat([]point.Extent{own(20 * mib)}, 2*limit), 0, -1},
		{"compacted to more than half", []point.Extent{own(20 * mib)}, 11 * mib, -1},
		{"compacted to less than half", []point.Extent{own(20 * mib)}, 9 * mib, 0},
	} {
		e := &entry{compactedBytes: c.compacted}
		for i, extent := range c.extents {
			extent.Start, extent.End, extent.LastEpoch = int64(i), int64(i+1), int32(i)
			e.Chain.Extents, e.Chain.End = append(e.Chain.Extents, extent), extent.End
		}
		if r, due := e.dueRewrite(rewritePolicy{now: now, erasureDelay: 7 * 24 * time.Hour, mergeAt: limit}); due {
			e.start(r)
		}
		switch next := e.Next; {
		case (next == nil) != (c.kept < 0):
			t.Errorf("%s: the rewrite is %+v", c.name, next)
		case next != nil && (len(next.Extents) != c.kept || next.End != int64(c.kept)):
			t.Errorf("%s: the rewrite keeps %+v, want %d extents", c.name, next, c.kept)
		}
	}
}

func TestWhenRemovedRecordsAreRewritten(t *testing.T) {
	const removedAt, delay = 1000, time.Hour
	for _, c := range []struct {
		name   string
		remove func(*entry)
		want   *rewrite
	}{
		{"nothing", func(*entry) {}, nil},
		{"a whole extent", func(e *entry) { e.Start = 10 }, nil},
		{"a part of an extent", func(e *entry) { e.Start = 11 }, &rewrite{head: true}},
		{"compaction", func(e *entry) { e.cleanPoint = 5 }, &rewrite{}},
		{"compaction before the upload", func(e *entry) { e.cleanPoint, e.Chain.Cleaned = 5, 5 }, nil},
		{"a part of a compacted log", func(e *entry) { e.Start, e.Chain.Purged = 1, 5 }, &rewrite{}},
	} {
		e := &entry{Log: point.Log{End: 20, Chain: point.Chain{
			Position: point.Position{End: 20}, Extents: []point.Extent{{Size: 1, End: 10}, {Size: 1, Start: 10, End: 20}}, Tracked: true,
		}}}
		c.remove(e)
		for _, now := range []int64{removedAt, 2 * removedAt} {
			e.advance(&point.Log{Start: e.Start, End: e.End})
			e.recordRemovals(now)
		}
		policy := rewritePolicy{now: removedAt + delay.Milliseconds() - 1, erasureDelay: delay, mergeAt: maxMergeAt}
		if _, due := e.dueRewrite(policy); due {
			t.Errorf("%s: a rewrite is due before the delay", c.name)
		}
		policy.now++
		if r, due := e.dueRewrite(policy); due != (c.want != nil) || due && r != *c.want {
			t.Errorf("%s: the rewrite is %+v (due: %t), want %+v", c.name, r, due, c.want)
		}
		until := (&catalog{logs: entries{{}: e}}).erasedUntil(policy.now)
		if (until == removedAt) != (c.want != nil) {
			t.Errorf("%s: the erasure has reached the time %d", c.name, until)
		}
	}
}

func TestANewHeadMustJoinItsChain(t *testing.T) {
	rest := point.Extent{Start: 10, End: 20, LastEpoch: 3}
	for _, c := range []struct {
		name string
		head point.Extent
		want []point.Extent // of Next
	}{
		{"the same end", point.Extent{Start: 4, End: 10, LastEpoch: 2}, []point.Extent{{Start: 4, End: 10, LastEpoch: 2}, rest}},
		{"a diverged log", point.Extent{Start: 4, End: 10, LastEpoch: 4}, nil},
		{"unfinished", point.Extent{Start: 4, End: 7, LastEpoch: 2}, nil},
		{"a leader that ignores the end", point.Extent{Start: 4, End: 15, LastEpoch: 3}, []point.Extent{{Start: 4, End: 15, LastEpoch: 3}}},
	} {
		e := &entry{Log: point.Log{Chain: point.Chain{
			Position: point.Position{Start: 4, End: 20, LastEpoch: 3}, Extents: []point.Extent{{End: 10, LastEpoch: 2}, rest},
		}}}
		reached := point.Position{Start: c.head.Start, End: c.head.End, LastEpoch: c.head.LastEpoch}
		new(catalog).replaceHead(e, &backupv1.Result{Restarted: true, Position: reached.Message(), Extents: []*backupv1.Extent{c.head.Message()}})
		switch {
		case e.Outdated || (e.Next == nil) != (c.want == nil):
			t.Errorf("%s: the log is %+v", c.name, e.Log)
		case e.Next != nil && (!slices.Equal(e.Next.Extents, c.want) || e.Next.End != c.want[len(c.want)-1].End):
			t.Errorf("%s: the next chain is %+v, want the extents %+v", c.name, e.Next, c.want)
		}
	}
}

func TestRewritesThatAreDueTogetherStartInTurns(t *testing.T) {
	c := &catalog{logs: entries{}}
	for i := range int32(8) {
		chain := point.Chain{Position: point.Position{End: 1}, Extents: []point.Extent{{End: 1, Size: rewriteBytes, PackedAt: 1}}}
		c.logs[manifest.Partition{Index: i}] = &entry{Log: point.Log{Chain: chain}}
	}
	for turn, want := range []int{2, 4, 6, 8, 8} {
		unfinished, started := c.startRewrites(rewritePolicy{now: 1, erasureDelay: time.Hour, mergeAt: maxMergeAt}), 0
		for _, e := range c.logs {
			if e.rewriting() {
				started++
			}
		}
		if !unfinished || started != want {
			t.Fatalf("after turn %d, %d rewrites have started (unfinished: %v), want %d", turn, started, unfinished, want)
		}
	}
}

func TestALogThatDivergesAfterARewriteDropsBothChains(t *testing.T) {
	chain := func(nonce uint64, end int64) point.Chain {
		return point.Chain{Position: point.Position{End: end}, Extents: []point.Extent{{Object: point.Name{Nonce: nonce}, End: end}}}
	}
	e, shorter := &entry{Log: point.Log{End: 10, Chain: chain(1, 10), Next: new(chain(2, 10))}}, chain(3, 8)
	result := &backupv1.Result{Restarted: true, Position: shorter.Message(), Extents: []*backupv1.Extent{shorter.Extents[0].Message()}}
	new(catalog).extend(e, e.current(), result)
	if e.advance(&point.Log{End: 8}); !slices.Equal(e.Extents(0), shorter.Extents) {
		t.Errorf("the point has the extents %+v, want %+v", e.Extents(0), shorter.Extents)
	}
}
