package storage

import (
	"cmp"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// abortedSegments returns a closed log with one batch per segment. The offsets 1 and 3 are abort markers.
func abortedSegments(t *testing.T) *vfstest.Mem {
	t.Helper()
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 100})
	for _, producer := range []int64{4, 5} {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, 0, true
		b.Add(1_700_000_000_000, nil, []byte("aborted"))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 1, batch)
		mustAppend(t, l, 1, record.NewMarker(producer, 0, record.Marker{}, 1_700_000_000_000))
	}
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return fsys
}

func closedLog(t *testing.T, fsys vfs.FS) ClosedLog {
	t.Helper()
	logs, err := ReadClosedLogs(fsys, dataDir)
	if err != nil || len(logs) != 1 {
		t.Fatalf("the closed logs are %v, error %v", logs, err)
	}
	return logs[0]
}

func TestFilesThatKafkaTrustsAreChecked(t *testing.T) {
	snapshots := []string{at(1, snapshotSuffix), at(2, snapshotSuffix), at(3, snapshotSuffix), at(4, snapshotSuffix)}
	for name, c := range map[string]struct {
		remove  []string
		flip    string
		want    string
		rebuilt bool // by a restart
	}{
		"lost segment":              {remove: []string{at(1, logSuffix)}, want: "ends at offset 1, but the next segment starts at offset 2"},
		"corrupt segment":           {flip: at(2, logSuffix), want: offsetName(2, logSuffix)},
		"lost transaction index":    {remove: []string{at(1, txnIndexSuffix)}, want: "would serve aborted records", rebuilt: true},
		"corrupt transaction index": {flip: at(3, txnIndexSuffix), want: "would serve aborted records", rebuilt: true},
		"lost checkpoint":           {remove: []string{filepath.Join(dataDir, "orders-0", txnCheckpointName)}, want: txnCheckpointName, rebuilt: true},
		"lost topic ID":             {remove: []string{filepath.Join(dataDir, "orders-0", partitionName)}, want: "would discard the log", rebuilt: true},
		"lost leader epochs":        {remove: []string{filepath.Join(dataDir, "orders-0", epochsName)}, want: "could diverge", rebuilt: true},
		"lost snapshots":            {remove: snapshots, want: "forget open transactions", rebuilt: true},
		"corrupt snapshot":          {flip: at(4, snapshotSuffix), want: "as duplicates", rebuilt: true},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := abortedSegments(t)
			err := closedLog(t, fsys).Err
			for _, file := range c.remove {
				err = cmp.Or(err, fsys.Remove(file))
			}
			if err != nil {
				t.Fatal(err)
			}
			if c.flip != "" {
				flip(t, fsys, c.flip, 9)
			}
			if err := closedLog(t, fsys).Err; err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got error %v, want %q", err, c.want)
			}
			if !c.rebuilt {
				return
			}
			d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
			if err := cmp.Or(d.Close(t.Context()), closedLog(t, fsys).Err); err != nil {
				t.Errorf("after a restart: %v", err)
			}
		})
	}
}

func TestTheLastBatchHeaderIsChecked(t *testing.T) {
	for field, pos := range map[string]int64{"base offset": 7, "length": 11, "magic": 16, "last offset delta": 26} {
		fsys := abortedSegments(t)
		flip(t, fsys, at(3, logSuffix), pos)
		if err := closedLog(t, fsys).Err; err == nil || !strings.Contains(err.Error(), offsetName(3, logSuffix)) {
			t.Errorf("a corrupt %s gives the error %v", field, err)
		}
	}
}

func TestACleanShutdownAfterACrashLeavesASnapshot(t *testing.T) {
	fsys := tenBatches(t)
	d := memDirectory(t, fsys)
	d.checkpoints.pass(t.Context())
	if err := cmp.Or(d.Close(t.Context()), closedLog(t, fsys).Err); err != nil {
		t.Fatal(err)
	}
	if _, err := fsys.Stat(at(20, snapshotSuffix)); err != nil {
		t.Error(err)
	}
}

// Kafka would skip the records between the entry's offset and its position.
func TestAnExportRebuildsAnIndexThatIsOutOfOrder(t *testing.T) {
	for suffix, pos := range map[string]int64{indexSuffix: 5, timeIndexSuffix: 9, "": 0} {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{IndexIntervalBytes: 1})
		for i := range int64(5) {
			b := record.NewBuilder()
			b.Add(1_700_000_000_000+i, nil, []byte("value"))
			batch, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, 1, batch)
		}
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if suffix != "" {
			flip(t, fsys, at(0, suffix), pos) // in the first entry
		}
		if err := closedLog(t, fsys).Export(fsys, dataDir); err != nil {
			t.Fatal(err)
		}
		// The segment is shorter than the interval of a rebuilt index.
		if p := fileContent(t, fsys, at(0, indexSuffix)); (len(p) > 0) != (suffix == "") {
			t.Errorf("with a corrupt %q, the offset index is %x", suffix, p)
		}
	}
}

// Kafka's retention would delete a segment early if its time index were too old.
func TestAnExportRebuildsAWrongTimeIndex(t *testing.T) {
	fsys := abortedSegments(t)
	p := fileContent(t, fsys, at(2, timeIndexSuffix))
	want := string(p)
	p[2] = 0
	if err := cmp.Or(vfs.ReplaceFile(fsys, at(2, timeIndexSuffix), p), closedLog(t, fsys).Export(fsys, dataDir)); err != nil {
		t.Fatal(err)
	}
	if got := fileContent(t, fsys, at(2, timeIndexSuffix)); string(got) != want {
		t.Errorf("the time index is %x, want %x", got, want)
	}
}

// Kafka replays the log from the last snapshot, so an older one would restore the forgotten producers.
func TestAnExportKeepsProducersForgotten(t *testing.T) {
	fsys := abortedSegments(t)
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
	l := d.Logs()[0]
	l.SetProducerBarrier(ProducerBarrier{Offset: 4, LeaderEpoch: 2})
	mustAppend(t, l, 2, simpleBatch(1, 8))
	if err := cmp.Or(d.Close(t.Context()), closedLog(t, fsys).Export(fsys, dataDir)); err != nil {
		t.Fatal(err)
	}
	if state, err := producers.Decode(fileContent(t, fsys, at(5, snapshotSuffix))); err != nil || state.Len() > 0 {
		t.Errorf("the snapshot at the log end is %v, error %v", state, err)
	}
}

func TestALogWhoseAbortMarkerWasTruncatedPassesTheCheck(t *testing.T) {
	fsys := abortedSegments(t)
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
	err := d.Log("orders", 0).TruncateTo(3)
	if err := cmp.Or(err, d.Close(t.Context()), closedLog(t, fsys).Err); err != nil {
		t.Error(err)
	}
}

// emptyLogWith returns a closed log without records, one of whose files has been overwritten.
func emptyLogWith(t *testing.T, name, content string) *vfstest.Mem {
	t.Helper()
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	createLog(t, d, "orders", LogOptions{})
	if err := cmp.Or(d.Close(t.Context()), vfs.ReplaceFile(fsys, filepath.Join(dataDir, "orders-0", name), []byte(content))); err != nil {
		t.Fatal(err)
	}
	return fsys
}

func TestTheEpochsOfAnEmptyLogAreChecked(t *testing.T) {
	fsys := emptyLogWith(t, epochsName, "1\n0\n")
	if err := closedLog(t, fsys).Err; err == nil || !strings.Contains(err.Error(), epochsName) {
		t.Errorf("got error %v", err)
	}
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
	if err := cmp.Or(d.Close(t.Context()), closedLog(t, fsys).Err); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

func TestAnExportWritesTheTopicIDOfAnEmptyLog(t *testing.T) {
	fsys := emptyLogWith(t, partitionName, "")
	l := closedLog(t, fsys)
	if err := cmp.Or(l.Err, l.Export(fsys, dataDir)); err != nil {
		t.Fatal(err)
	}
	id, err := decodePartitionMetadata(fileContent(t, fsys, filepath.Join(dataDir, "orders-0", partitionName)))
	if err != nil || id != l.ID.TopicID {
		t.Errorf("the topic ID is %x, error %v", id, err)
	}
}
