package storage

import (
	"cmp"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// The scan for abort markers ends after the last one, so a raised base offset must not pass for the end of the scan.
func TestACorruptBaseOffsetHidesNoAbortMarker(t *testing.T) {
	const producer, now = 4, 1_700_000_000_000
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, 0, true
	b.Add(now, nil, []byte("aborted"))
	aborted, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 1, aborted)
	mustAppend(t, l, 1, record.NewMarker(producer, 0, record.Marker{}, now))
	for range 10 {
		mustAppend(t, l, 1, makeBatch(batchSpec{records: 2, valueSize: 4000, timestamp: now, pid: -1}))
	}
	setMarkerOffset := func(offset int64) error {
		return overwrite(fsys, at(0, logSuffix), func(p []byte) { record.Batch(p[len(aborted):]).SetBaseOffset(offset) })
	}
	if err := cmp.Or(d.Close(t.Context()), setMarkerOffset(5), fsys.Remove(at(0, txnIndexSuffix)),
		fsys.Remove(filepath.Join(dataDir, "orders-0", txnCheckpointName))); err != nil {
		t.Fatal(err)
	}

	l = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true }).Log("orders", 0)
	if err := setMarkerOffset(1); err != nil { // like a repair
		t.Fatal(err)
	}
	l.maint.Lock()
	l.maint.aborted.rebuildAt = time.Time{}
	l.rebuildAborted()
	l.maint.Unlock()
	got, err := l.collectAborted(*l.segments.Load(), 0, l.End())
	if want := []record.AbortedTxn{{ProducerID: producer}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the aborted transactions are %v, error %v; want %v", got, err, want)
	}
}
