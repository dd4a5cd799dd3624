package backup

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// chainTo returns a chain with an extent for every ten offsets.
func chainTo(end int64, tracked bool) point.Chain {
	chain := point.Chain{Position: point.Position{End: end}, Tracked: tracked}
	for start := int64(0); start < end; start += 10 {
		chain.Extents = append(chain.Extents, point.Extent{Size: 1, Start: start, End: start + 10})
	}
	return chain
}

// check advances the only entry of a catalog to a point at a time, and returns how far the erasure has come.
func (c *catalog) check(e *entry, now int64) (erasedUntil int64) {
	checked := c.lastCheck(e)
	e.advance(&point.Log{Start: e.Start, End: e.End})
	e.recordRemovals(checked)
	c.logs, c.state.Latest.Time = entries{{}: e}, now
	return c.erasedUntil(now)
}

func catalogAt(time int64) *catalog {
	p := metadata.BackupPoint{Time: time}
	return &catalog{state: metadata.BackupState{Latest: p, Complete: p}}
}

func TestARewriteKeepsTheTimeOfARemovalThatItHasMissed(t *testing.T) {
	for name, remove := range map[string]func(*entry){
		"compaction": func(e *entry) { e.cleanPoint = 5 },
		"truncation": func(e *entry) { e.Start = 11 },
	} {
		c, e := catalogAt(1000), &entry{Log: point.Log{End: 30, Chain: chainTo(30, true), Next: new(chainTo(20, true))}}
		remove(e)
		c.check(e, 2000)
		c.check(e, 3000)
		c.extend(e, e.Next, &backupv1.Result{
			Position: &backupv1.Position{End: 30}, Extents: []*backupv1.Extent{{Size: 1, Start: 20, End: 30}}, CleanPoint: new(e.cleanPoint),
		})
		if until := c.check(e, 4000); until != 1000 || e.Next != nil {
			t.Errorf("%s: the erasure has reached the time %d, want 1000; the log is %+v", name, until, e.Log)
		}
	}
}

func TestRemovalsOfAnEarlierReleaseHaveAnUnknownAge(t *testing.T) {
	policy := rewritePolicy{now: (48 * time.Hour).Milliseconds(), erasureDelay: time.Hour, mergeAt: maxMergeAt}
	for name, test := range map[string]struct {
		cleanPoint *int64
		due        bool
		until      int64
	}{
		"an old leader":   {nil, false, 0},
		"nothing removed": {new(int64(0)), false, policy.now},
		"compacted":       {new(int64(5)), true, 0},
	} {
		c, e := catalogAt(policy.now-1), &entry{Log: point.Log{End: 10, Chain: chainTo(10, false)}}
		c.extend(e, &e.Chain, &backupv1.Result{Position: e.Chain.Message(), CleanPoint: test.cleanPoint})
		until := c.check(e, policy.now)
		if _, due := e.dueRewrite(policy); due != test.due || until != test.until {
			t.Errorf("%s: a rewrite is due: %t, and the erasure has reached the time %d", name, due, until)
		}
	}
}

func TestPartialPointsDoNotShortenTheErasureDelay(t *testing.T) {
	c, e := catalogAt(1000), &entry{Log: point.Log{End: 10, Chain: chainTo(10, true)}}
	c.check(e, 2000)
	e.cleanPoint = 5
	c.check(e, 3000)
	if e.Chain.CompactedAt != 2000 {
		t.Errorf("the delay starts at %d, want the time of the last partial point", e.Chain.CompactedAt)
	}
	e.Stale = true
	if checked := c.lastCheck(e); checked != 1000 {
		t.Errorf("an offline partition was checked at %d, want the time of the last complete point", checked)
	}
}
