package kafkadata

import (
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// shortLived returns batches of one record, each from a new producer.
func shortLived(from, to int64) (all []record.Batch) {
	for at := from; at < to; at++ {
		b := record.NewBuilder()
		b.BaseOffset, b.LeaderEpoch, b.ProducerID, b.ProducerEpoch, b.BaseSequence = at, 1, at, 0, 0
		b.Add(firstTime, nil, nil)
		all = append(all, must(b.Build()))
	}
	return all
}

func TestRebuiltSnapshotsDoNotOutgrowTheLog(t *testing.T) {
	f := newFixture(t)
	for base := int64(0); base < 1000; base += 50 {
		f.segment(base, shortLived(base, base+50)...)
	}
	f.removeAll(indexSuffix, snapshotSuffix)
	f.mustImport()
	sizes := map[string]int64{}
	for _, info := range must(f.fs.ReadDir(f.path("orders-0"))) {
		sizes[filepath.Ext(info.Name)] += info.Size
	}
	if sizes[snapshotSuffix] > 2*sizes[logSuffix] {
		t.Errorf("bytes by suffix: %v", sizes)
	}
	d, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	f.ok(truncate(d, l, 920))
	if n := len(l.Producers()); n != 920 {
		t.Errorf("%d producers after a truncation, want 920", n)
	}
}

func TestAnOpenTransactionGetsASnapshot(t *testing.T) {
	f := newFixture(t)
	f.segment(0, append(shortLived(0, 100), batch(100, inTransaction(500)))...)
	f.segment(102, abortMarker(102, 500))
	f.removeAll(indexSuffix, snapshotSuffix)
	f.mustImport()
	if !must(producers.Decode([]byte(f.read(ordersFile(102, snapshotSuffix))))).HasOpen() {
		t.Error("the snapshot lacks the transaction")
	}
}

func TestAReplayLimitsTheProducers(t *testing.T) {
	const end = storage.MaxProducers + 1
	f := newFixture(t)
	var log []byte
	for _, b := range shortLived(0, end) {
		log = append(log, b...)
	}
	f.write(ordersFile(0, logSuffix), string(log))
	f.mustImport()
	state := must(producers.Decode([]byte(f.read(ordersFile(end, snapshotSuffix)))))
	if state.Len() > storage.MaxProducers || state.LastOffset() != end-1 {
		t.Errorf("%d producers up to offset %d", state.Len(), state.LastOffset())
	}
}

func TestTheSpaceCheckCoversProducers(t *testing.T) {
	f := newFixture(t)
	f.fs = smallVolume{f.fs, "/data", 128<<20 + 300<<10, 1000}
	f.segment(0, shortLived(0, 10)...)
	f.wantBlocking(f.check(Quick))
	f.segment(10, shortLived(10, 5000)...)
	f.wantBlocking(f.check(Quick), "the import needs")
}

func TestEvictionKeepsTheProducersOfSegmentsWithoutSnapshots(t *testing.T) {
	f := newFixture(t)
	for base := int64(0); base < 400; base += 100 {
		f.segment(base, shortLived(base, base+100)...)
	}
	f.removeAll(indexSuffix, snapshotSuffix)
	f.mustImport()
	for _, start := range []int64{100, 200} {
		_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
		l.SetTiered(0, 400)
		f.ok(l.TrimBefore(start))
		if n := must(producers.Decode(must(l.Prefix(start)).Producers)).Len(); int64(n) != start {
			t.Errorf("a new replica gets %d producers, want %d", n, start)
		}
		stop()
	}

	// An eviction is also the repair of a corrupt segment.
	f.corrupt(ordersFile(200, logSuffix), 63)
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	l.SetTiered(0, 400)
	f.ok(l.TrimBefore(300))
	if left := l.SealedSegments(); len(left) != 1 || l.Err() != nil || len(l.Corruptions()) > 0 {
		t.Errorf("segments %v, error %v, corruptions %v", left, l.Err(), l.Corruptions())
	}
}

func TestANewReplicaGetsIdleProducersDespiteACorruptSnapshot(t *testing.T) {
	f := newFixture(t)
	f.segment(0, shortLived(0, 10)...)
	f.segment(10, shortLived(10, 20)...)
	f.removeAll(indexSuffix, snapshotSuffix)
	f.mustImport()
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	l.SetTiered(0, 20)
	f.ok(l.TrimBefore(10))
	intact := must(l.Prefix(10)).Producers
	f.corrupt(ordersFile(10, snapshotSuffix), 20)
	got := must(l.Prefix(10)).Producers
	if n := must(producers.Decode(got)).Len(); n != 10 || string(got) != string(intact) {
		t.Errorf("a new replica gets %d producers, want the 10 of the intact snapshot", n)
	}
}
