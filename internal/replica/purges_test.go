package replica

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/patch"
)

func TestAFollowerEitherJoinsTheISROrDiscardsItsLog(t *testing.T) {
	for _, proposedFirst := range []bool{false, true} {
		l, m := ledPartition(t, 1, 2)
		if err := l.note(at(3, 100, 100), m); err != nil {
			t.Fatal(err)
		}
		if proposedFirst {
			l.change(100, m, true)
		}
		l.sourcePurges = 200
		discards, err := l.missedPurge(at(3, 100, 100), 0, m)
		l.change(100, m, true)
		if joins := len(l.proposed) == 3; joins != proposedFirst || discards == joins || err != nil {
			t.Errorf("the leader proposes %v, and the follower discards its log: %v, %v", l.proposed, discards, err)
		}
	}
}

func TestWhoHasMissedAPurge(t *testing.T) {
	const purged = 50
	l, m := ledPartition(t, 1, 2)
	restart := func() {
		b := *m.img.Broker(3)
		b.Epoch++
		m.img, _ = m.img.Apply(2, []*metadata.Record{metadata.BrokerRecord(&b)})
	}
	restarted := func(end int64) *FollowerFetch {
		return &FollowerFetch{Broker: 3, BrokerEpoch: 14, End: end, Flushed: end}
	}
	for _, step := range []struct {
		name   string
		before func()
		q      *FollowerFetch
		missed bool
		err    error
	}{
		{name: "at the purge offset", q: at(3, 50, 50)},
		{name: "below it", q: at(3, 49, 49), missed: true},
		{name: "a member of the ISR", q: at(2, 49, 49)},
		{name: "an empty log", q: at(3, 0, 0)},
		{name: "the copy", q: at(3, 20, 20)},
		{name: "the copy is complete", q: at(3, 60, 50)},
		{name: "below it after the copy", q: at(3, 20, 20), missed: true},
		{name: "an empty log again", q: at(3, 0, 0)},
		{name: "a process that the image does not know", q: restarted(20), err: errPurged},
		{name: "another process continues the copy", before: restart, q: restarted(20), missed: true},
		{name: "a member of the ELR", before: func() { l.elr = []int32{3} }, q: restarted(20)},
	} {
		if step.before != nil {
			step.before()
		}
		if missed, err := l.missedPurge(step.q, purged, m); missed != step.missed || !errors.Is(err, step.err) {
			t.Errorf("%s: missed is %v with error %v, want %v and %v", step.name, missed, err, step.missed, step.err)
		}
	}
}

func TestWhoHasMissedThePurgesOfAMirrorsSource(t *testing.T) {
	for _, follows := range []bool{false, true} {
		l, m := ledPartition(t, 1, 2)
		if follows {
			if err := l.note(at(3, 10, 10), m); err != nil {
				t.Fatal(err)
			}
		}
		l.expectPurges(0, 200, m.img)
		for _, end := range []int64{20, 100, 20} { // reaching the leader's current end changes nothing
			if missed, err := l.missedPurge(at(3, end, end), 100, m); missed == follows || err != nil {
				t.Errorf("at offset %d, missed is %v with error %v; the replica has followed before: %v", end, missed, err, follows)
			}
		}
	}
}

func TestARepairThatTakesPurgesRestartsACopy(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		b.commit(metadata.ConfigRecord("t", map[string]string{"cleanup.policy": "compact"}))
		f := b.fetched(p, LeaderLog{End: 4, Watermark: 4, PurgeOffset: 4}, 1, 1, 1, 1)
		b.take(f)
		b.lead(p)
		b.settle()
		log := p.LocalLog()
		_, epoch := p.LeaderEpoch()
		recopies := func(end int64) bool {
			q := FollowerFetch{Broker: 2, BrokerEpoch: b.img.Broker(2).Epoch, LeaderEpoch: epoch, End: end, Flushed: end, LastEpoch: log.EpochAt(end - 1)}
			l, err := p.Fetched(&q, new(Notifications))
			b.must(err)
			return l.recopies()
		}
		if recopies(0) || recopies(2) {
			t.Fatal("a copy from an empty log starts again")
		}

		file, err := b.fs.OpenReadWrite("/data/t-0/00000000000000000000.log")
		b.must(err)
		_, err = file.WriteAt([]byte("corrupt"), int64(3*len(f.Batches[0])-len("corrupt")))
		b.must(errors.Join(err, file.Close()))
		log.Suspect(2)
		synctest.Wait()
		purged := func(_ context.Context, _, to int64) (patch.Copy, error) {
			c := patch.Copy{Next: to, Epoch: f.LeaderEpoch, HighWatermark: 4, Compaction: patch.Compaction{CleanPoint: 4, PurgeOffset: 3}}
			if to == 4 {
				c.Batches = f.Batches[3]
			}
			return c, nil
		}
		b.must(log.Repair(t.Context(), []patch.Source{purged}))
		if log.Repairs() != 1 {
			t.Fatalf("%d repairs, want 1", log.Repairs())
		}

		if _, err := p.ReadFollower(2, epoch, 2, 1<<20, true); !errors.Is(err, errPurged) {
			t.Errorf("a fetch from before the repair returns %v, want %v", err, errPurged)
		}
		if !recopies(2) {
			t.Error("the copy continues, although the repair may have removed the tombstones of its records")
		}
		if recopies(0) || recopies(2) {
			t.Error("the new copy starts again")
		}
	})
}

func TestPurgeLimit(t *testing.T) {
	l, m := ledPartition(t, 1, 2)
	want := func(when string, limit int64) {
		t.Helper()
		if got := l.purgeLimit(m.img); got != limit {
			t.Errorf("%s: the limit is %d, want %d", when, got, limit)
		}
	}
	fence := func(id int32) {
		b := *m.img.Broker(id)
		b.Fenced = true
		m.img, _ = m.img.Apply(m.img.Index()+1, []*metadata.Record{metadata.BrokerRecord(&b)})
	}
	want("before the first fetch", -1)
	if err := errors.Join(l.note(at(2, 100, 90), m), l.note(at(3, 40, 30), m)); err != nil {
		t.Fatal(err)
	}
	want("a live follower lags", 30)
	fence(3)
	want("it is fenced", 90)
	fence(2)
	want("both are fenced", math.MaxInt64)
	l.find(3).copier = 13
	want("a fenced follower is copying", 30)
}

// A leader of version 0.2.0 reports no purge offset, so the follower judges by the gaps in what it fetches.
func TestFollowingALeaderThatReportsNoPurges(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		p := b.followed("t")
		fetch := func(gap, leaderEnd int64) (end int64) {
			f := b.fetched(p, LeaderLog{Legacy: true, End: leaderEnd, Watermark: leaderEnd}, 2)
			f.Batches[0].SetBaseOffset(f.FetchOffset + gap)
			b.take(f)
			return p.LocalLog().End()
		}
		for _, step := range []struct {
			name                 string
			gap, leaderEnd, want int64
		}{
			{"a gap in an empty log", 1, 8, 3},
			{"a gap during the copy", 1, 8, 6},
			{"the end of the copy", 0, 8, 8},
			{"no gap", 0, 20, 10},
			{"a gap after the copy", 1, 20, 0},
			{"the new copy", 5, 20, 7},
		} {
			if end := fetch(step.gap, step.leaderEnd); end != step.want {
				t.Fatalf("%s: the log ends at %d, want %d", step.name, end, step.want)
			}
		}
		if got := p.LocalLog().PurgeOffset(); got != 7 {
			t.Errorf("the purge offset of the copy is %d, want 7", got)
		}
	})
}

func TestDeletionsDoNotWaitForAnOfflineDirectory(t *testing.T) {
	l, m := ledPartition(t, 1, 2)
	trimmed := at(2, 100, 90)
	trimmed.Start = 40
	if err := errors.Join(l.note(trimmed, m), l.note(at(3, 40, 30), m)); err != nil {
		t.Fatal(err)
	}
	b := *m.img.Broker(3)
	b.MetadataDirectory, l.find(3).directory = b.Directories[0], metadata.ID{1}
	m.img, _ = m.img.Apply(m.img.Index()+1, []*metadata.Record{metadata.BrokerRecord(&b)})
	if limit, low := l.purgeLimit(m.img), l.lowWatermark(40, m.img); limit != 90 || low != 40 {
		t.Errorf("the purge limit is %d and the low watermark %d, want 90 and 40", limit, low)
	}
	l.elr = []int32{3}
	if low := l.lowWatermark(40, m.img); low != 0 {
		t.Errorf("the low watermark is %d, although the offline replica can be elected", low)
	}
}
