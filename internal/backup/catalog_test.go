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
		{"too many", slices.Repeat([]point.Extent{packed(1, 0)}, limit+1), 0, 0},
		{"compacted to more than half", []point.Extent{own(20 * mib)}, 11 * mib, -1},
		{"compacted to less than half", []point.Extent{own(20 * mib)}, 9 * mib, 0},
	} {
		e := &entry{compactedBytes: c.compacted}
		for i, extent := range c.extents {
			extent.Start, extent.End, extent.LastEpoch = int64(i), int64(i+1), int32(i)
			e.Chain.Extents, e.Chain.End = append(e.Chain.Extents, extent), extent.End
		}
		switch next := e.dueRewrite(now, limit); {
		case (next == nil) != (c.kept < 0):
			t.Errorf("%s: the rewrite is %+v", c.name, next)
		case next != nil && (len(next.Extents) != c.kept || next.End != int64(c.kept)):
			t.Errorf("%s: the rewrite keeps %+v, want %d extents", c.name, next, c.kept)
		}
	}
}

func TestRewritesThatAreDueTogetherStartInTurns(t *testing.T) {
	c := &catalog{logs: entries{}}
	for i := range int32(8) {
		chain := point.Chain{Position: point.Position{End: 1}, Extents: []point.Extent{{End: 1, Size: rewriteBytes, PackedAt: 1}}}
		c.logs[manifest.Partition{Index: i}] = &entry{Log: point.Log{Chain: chain}}
	}
	for turn, want := range []int{2, 4, 5, 6, 7, 8, 8} {
		unfinished, started := c.startRewrites(1), 0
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
