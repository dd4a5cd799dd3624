package storage

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

func TestMarkedSinceReadsOnlyBackToTheMarker(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 30}, CleanerOptions{})
	now := l.clock.NowMillis()
	search := func(ts int64, want bool, maxReads int64) {
		t.Helper()
		before := l.fs.Count(vfstest.OpRead)
		marked, known, err := l.MarkedSince(ts, 0, &producers.Unmarked{ProducerID: 1, FirstOffset: l.End()})
		if reads := l.fs.Count(vfstest.OpRead) - before; marked != want || !known || err != nil || reads > maxReads {
			t.Errorf("marked=%v known=%v err=%v after %d reads, want %v after at most %d", marked, known, err, reads, want, maxReads)
		}
	}
	mustAppend(t, l.Log, l.epoch, record.NewMarker(1, 0, record.Marker{}, now))
	for range 5000 {
		l.put("k=v")
	}
	search(now, true, 300)
	search(now, true, 0) // a request that has timed out is repeated
	mustAppend(t, l.Log, l.epoch, record.NewMarker(1, 0, record.Marker{}, now+10_000))
	l.put("k=v")
	search(now+10_000, true, 20)
	search(now+20_000, false, 20)
}

func TestMarkedSinceAllowsForACompactedMarker(t *testing.T) {
	l := newCleanable(t, LogOptions{DeleteRetentionMillis: 60_000}, CleanerOptions{})
	for range 20 {
		l.put("k=v")
	}
	l.clean()
	l.clock.Add(time.Hour)
	search := func(age time.Duration, want bool) {
		t.Helper()
		marked, known, err := l.MarkedSince(l.clock.NowMillis()-age.Milliseconds(), l.clock.NowMillis(), &producers.Unmarked{FirstOffset: l.End()})
		if marked || known != want || err != nil {
			t.Errorf("age %v: marked=%v known=%v err=%v, want known=%v", age, marked, known, err, want)
		}
	}
	search(time.Second, true)
	search(2*time.Minute, false)
	// Nothing was removed after this earlier marker.
	mustAppend(t, l.Log, l.epoch, record.NewMarker(1, 0, record.Marker{}, l.clock.NowMillis()))
	l.clock.Add(time.Hour)
	search(2*time.Minute, true)
}

func TestCompactionIsHeldForCopiedRecordsOfKafka(t *testing.T) {
	for importEpoch, want := range []int64{0, 1, 2} {
		o := LogOptions{HoldImported: true, ImportEpoch: int32(importEpoch)}
		l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", o)
		mustAppend(t, l, 0, keyedBatch(7, "k", 0))
		noError(t, l.BeginEpoch(1))
		mustAppend(t, l, 1, keyedBatch(8, "k", 0))
		plan := cleaningPlan{options: o, now: l.dir.clock.NowMillis()}
		if held := !plan.takeDirty(l.active(), true); max(l.KafkaEnd(), 0) != want || held != (want > 0) {
			t.Errorf("import epoch %d: Kafka's records end at %d, and held is %v", importEpoch, l.KafkaEnd(), held)
		}
	}
}
