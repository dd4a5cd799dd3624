package kafkadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

const wholeLog = "0 [0 2 4 6 8 10 12 14 16] 18"

// logCases change the log of threeSegments.
var logCases = map[string]struct {
	change func(*fixture)
	want   string
}{
	"clean":                  {func(*fixture) {}, wholeLog},
	"killed":                 {func(f *fixture) { f.killed(6) }, wholeLog},
	"empty active segment":   {func(f *fixture) { f.segment(18) }, wholeLog},
	"no epochs":              {func(f *fixture) { f.remove("orders-0/leader-epoch-checkpoint") }, wholeLog},
	"stale epochs":           {func(f *fixture) { f.write("orders-0/leader-epoch-checkpoint", "0\n2\n1 0\n5 14\n") }, wholeLog},
	"preallocated index":     {func(f *fixture) { f.write(ordersFile(6, indexSuffix), zeros(800)) }, wholeLog},
	"deleted records":        {func(f *fixture) { f.checkpoint(logStartsName, 9) }, "9 [8 10 12 14 16] 18"},
	"checkpoint with CRLF":   {func(f *fixture) { f.write(logStartsName, "0\r\n1\r\norders 0 14\r\n") }, "14 [14 16] 18"},
	"start above the end":    {func(f *fixture) { f.killed(0); f.checkpoint(logStartsName, 30) }, "30 [] 30"},
	"retention":              {func(f *fixture) { f.remove(ordersFile(0, logSuffix)) }, "6 [6 8 10 12 14 16] 18"},
	"gaps around a batch":    {func(f *fixture) { f.segment(0, batch(2)) }, "0 [2 6 8 10 12 14 16] 18"},
	"gap inside a segment":   {func(f *fixture) { f.segment(6, batch(6), batch(10)) }, "0 [0 2 4 6 10 12 14 16] 18"},
	"emptied segments":       {func(f *fixture) { f.segment(0); f.segment(6) }, "0 [12 14 16] 18"},
	"gap beyond 32 bits":     {func(f *fixture) { f.segment(5e9) }, "0 [0 2 4 6 8 10 12 14 16] 5000000000"},
	"lost tail of a segment": {func(f *fixture) { f.killed(6); f.loseTail() }, "0 [0 2 4 6] 8"},
	"gap above the recovery point": {func(f *fixture) {
		f.killed(0)
		f.checkpoint(cleanPointsName, 12)
		f.compactedWithGap(1, 2)
	}, "0 [0 2 4 6 12 14 16] 18"},
	"lost tail above the clean point": {func(f *fixture) {
		f.killed(6)
		f.checkpoint(cleanPointsName, 0)
		f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, LeaderEpoch: 4})
		f.loseTail()
	}, "0 [0 2 4 6] 8"},
	"lost tail of a compacted topic":   {func(f *fixture) { f.compactedWithGap(1, 2); f.killed(6) }, "0 [0 2 4 6] 8"},
	"gap in the last complete replica": {func(f *fixture) { f.compactedWithGap(1); f.killed(6) }, "0 [0 2 4 6 12 14 16] 18"},
	"gap without a recovery point":     {func(f *fixture) { f.compactedWithGap(1, 2); f.remove(cleanShutdownName) }, "0 [0 2 4 6 12 14 16] 18"},
	"gap without any checkpoint":       {func(f *fixture) { f.loseTail(); f.remove(cleanShutdownName) }, "0 [0 2 4 6 12 14 16] 18"},
	"lost tail of a new log": {func(f *fixture) {
		f.killed(0)
		f.write(recoveryPointsName, "0\n1\nother 0 0\n")
		f.loseTail()
	}, "0 [0 2 4 6] 8"},
	"lost tail of a new compacted log": {func(f *fixture) { f.newCompactedLog(1) }, "0 [0 2 4 6] 8"},
	"gap in a reassigned log":          {func(f *fixture) { f.newCompactedLog(4); f.copyGap() }, "0 [0 2 4 6 12 14 16] 18"},
	"lost tail before an election":     {func(f *fixture) { f.newCompactedLog(4) }, "0 [0 2 4 6] 8"},
	"lost tail without index entries":  {func(f *fixture) { f.newCompactedLog(1); f.copyGap() }, "0 [0 2 4 6] 8"},
	"lost tail and time index": {func(f *fixture) {
		f.killed(0)
		f.segment(0, batch(0))
		f.write(ordersFile(0, timeIndexSuffix), "")
	}, "0 [0] 2"},
	"lost tail with older timestamps": {func(f *fixture) {
		f.killed(0)
		index := f.read(ordersFile(6, indexSuffix))
		f.copyGap()
		f.write(ordersFile(6, indexSuffix), index)
	}, "0 [0 2 4 6] 8"},
	"lost tail before empty segments": {func(f *fixture) { f.killed(0); f.loseTail(); f.segment(12); f.segment(18) }, "0 [0 2 4 6] 8"},
	"copied gap of a compacted topic": {func(f *fixture) { f.compactedWithGap(1, 2); f.copyGap(); f.killed(0) }, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap of an earlier policy": {func(f *fixture) { f.copyGap(); f.killed(0) }, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap at the start":         {func(f *fixture) { f.segment(0); f.killed(0) }, "0 [6 8 10 12 14 16] 18"},
	"copied gap with stale metadata": {func(f *fixture) {
		f.newCompactedLog(1)
		f.metadataSegment(5, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, ISR: []int32{2}, LeaderEpoch: 1})
		f.copyGap()
	}, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap with empty indexes":     {func(f *fixture) { f.copyGapWithBlankIndexes(0) }, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap with untrimmed indexes": {func(f *fixture) { f.copyGapWithBlankIndexes(240) }, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap under the broker's policy": {func(f *fixture) {
		f.copyGapWithBlankIndexes(0)
		f.metadataSegment(5, kraft.Config{ResourceType: 2, ResourceName: "orders", Name: "cleanup.policy"},
			kraft.Config{ResourceType: 4, Name: "log.cleanup.policy", Value: new("compact")})
	}, "0 [0 2 4 6 12 14 16] 18"},
	"copied gap of an earlier policy with empty indexes": {func(f *fixture) {
		f.copyGap()
		f.segment(12, batch(14), batch(16))
		f.killed(0)
		f.write(ordersFile(6, timeIndexSuffix), "")
	}, "0 [0 2 4 6 14 16] 18"},
	"copied gap without indexes": {func(f *fixture) {
		f.copyGap()
		f.killed(0)
		f.removeAll(indexSuffix, timeIndexSuffix)
	}, "0 [0 2 4 6 12 14 16] 18"},
	"lost tail after a recent compaction": {func(f *fixture) { f.compactedUpTo(6, batch(4)) }, "0 [4 6] 8"},
	"gap after a copied compaction":       {func(f *fixture) { f.compactedUpTo(0, batch(4)) }, "0 [4 6 12 14 16] 18"},
	"lost segment after a compacted tail": {func(f *fixture) {
		f.compactedUpTo(6, batch(0))
		f.write(ordersFile(6, logSuffix), "")
	}, "0 [0] 2"},
	"torn batch": {func(f *fixture) {
		f.killed(6)
		f.write(ordersFile(6, logSuffix), string(batch(6))+string(batch(8)[:100]))
	}, "0 [0 2 4 6] 8"},
	"preallocated segments": {func(f *fixture) {
		f.killed(12)
		f.write(ordersFile(12, logSuffix), f.read(ordersFile(12, logSuffix))+zeros(9000))
		f.write(ordersFile(18, logSuffix), zeros(9000))
	}, wholeLog},
	"committed compaction": {func(f *fixture) {
		f.killed(12)
		f.write(ordersFile(0, ".log.swap"), string(batch(8)))
	}, "0 [8 12 14 16] 18"},
	"uncommitted compaction": {func(f *fixture) {
		f.killed(12)
		f.write(ordersFile(0, ".log.swap"), string(batch(8)))
		f.write(ordersFile(0, ".index.cleaned"), "")
		f.write(ordersFile(3, ".log.deleted"), string(batch(3)))
	}, wholeLog},
}

// loseTail removes the end of the second segment, but not its index entries.
func (f *fixture) loseTail() { f.write(ordersFile(6, logSuffix), string(batch(6))) }

// copyGap writes the second segment like a follower whose leader has compacted its end.
func (f *fixture) copyGap() { f.segment(6, batch(6)) }

// copyGapWithBlankIndexes is copyGap in a reassigned log whose indexes have only zeros.
func (f *fixture) copyGapWithBlankIndexes(size int) {
	f.newCompactedLog(4)
	f.copyGap()
	f.write(ordersFile(6, indexSuffix), string(make([]byte, size)))
	f.write(ordersFile(6, timeIndexSuffix), string(make([]byte, size)))
}

// compactedWithGap makes the topic compacted, and removes the end of its second segment.
func (f *fixture) compactedWithGap(isr ...int32) {
	f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, ISR: isr, LeaderEpoch: 4},
		kraft.Config{ResourceType: 2, ResourceName: "orders", Name: "cleanup.policy", Value: new("compact")})
	f.loseTail()
}

// compactedUpTo is like compactedWithGap, but the first segment has also shrunk to one batch since the recovery point was saved.
func (f *fixture) compactedUpTo(cleanPoint int64, kept record.Batch) {
	f.compactedWithGap(1, 2)
	f.segment(0, kept)
	f.checkpoint(cleanPointsName, cleanPoint)
	f.killed(0)
}

// newCompactedLog is like compactedWithGap, but Kafka was killed before it saved the log's recovery point. The records have epoch 1.
func (f *fixture) newCompactedLog(leaderEpoch int32) {
	f.compactedWithGap(1, 2)
	f.metadataSegment(4, kraft.Partition{TopicID: ordersID, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, LeaderEpoch: leaderEpoch})
	f.killed(0)
	f.write(recoveryPointsName, "0\n1\nother 0 0\n")
}

func TestImportedLogs(t *testing.T) {
	for name, c := range logCases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.threeSegments()
			c.change(f)
			before := f.tree()
			f.mustImport()
			if damage := must(storage.FindCorruptLogs(f.fs, "/data", "orders-0")); len(damage) > 0 {
				t.Fatal(damage[0].Reason)
			}
			for _, clean := range []bool{true, false} {
				_, l, stop := f.open(storage.DirectoryOptions{Clean: clean})
				if f.wantLog(l, c.want); l.Intact() != clean {
					t.Errorf("Intact() = %v", !clean)
				}
				stop()
			}
			f.remove("recovery-point") // forces a scan of all segments, and loses the log start
			_, l, stop := f.open(storage.DirectoryOptions{})
			_, batches, _ := strings.Cut(c.want, "[")
			if got, err := describe(l); err != nil || !strings.HasSuffix(got, batches) {
				t.Errorf("after a full scan: %s, %v", got, err)
			}
			stop()
			must(Undo(f.fs, f.dirs, UndoOptions{}))
			f.wantTree(before)
		})
	}
}

func TestACutAtAGapNamesTheMissingOffsets(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.killed(6)
	f.loseTail()
	if got := fmt.Sprint(f.check(Thorough).Findings); !strings.Contains(got, "offsets 8 to 11 are missing") {
		t.Error(got)
	}
}

// A Kafka follower that has copied a compacted log has gaps, but no clean point.
func TestImportedGapsSurviveLostCheckpoints(t *testing.T) {
	const ends, points = "import-offset-checkpoint", "recovery-point"
	for name, lose := range map[string]func(*fixture){
		"missing":      func(f *fixture) { f.remove(ends) },
		"finished":     func(f *fixture) { f.ok(Finish(f.Context(), f.fs, f.dirs)); f.remove(ends) },
		"secondary":    func(f *fixture) { f.ok(FinishOther(f.Context(), f.fs, "/data")); f.remove(ends) },
		"both missing": func(f *fixture) { f.remove(ends); f.remove(points) },
		"both corrupt": func(f *fixture) { f.corrupt(ends, 8); f.corrupt(points, 8) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.threeSegments()
			f.segment(6, batch(6), batch(10))
			f.mustImport()
			lose(f)
			for range 2 { // the next start must find the gaps recorded
				if damage := must(storage.FindCorruptLogs(f.fs, "/data", "orders-0")); len(damage) > 0 {
					t.Error(damage[0].Reason)
				}
				_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
				f.wantLog(l, "0 [0 2 4 6 10 12 14 16] 18")
				stop()
			}
		})
	}
}

func TestSegmentLostAfterImportIsDetected(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.segment(0, batch(2))
	f.mustImport()
	f.remove(ordersFile(6, logSuffix))
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	if got, err := describe(l); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatal(got, err)
	}
}

func TestImportKeepsTransactionsAndCheckpoints(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"clean":            func(*fixture) {},
		"killed":           func(f *fixture) { f.killed(5); f.remove(ordersFile(5, txnIndexSuffix)) },
		"no indexes":       func(f *fixture) { f.removeAll(indexSuffix, timeIndexSuffix, txnIndexSuffix) },
		"only segments":    func(f *fixture) { f.removeAll(indexSuffix, timeIndexSuffix, txnIndexSuffix, snapshotSuffix) },
		"no snapshots":     func(f *fixture) { f.killed(8); f.removeAll(snapshotSuffix) },
		"no later indexes": func(f *fixture) { f.remove(ordersFile(5, indexSuffix)); f.remove(ordersFile(5, txnIndexSuffix)) },
		"corrupt index":    func(f *fixture) { f.write(ordersFile(0, txnIndexSuffix), "torn") },
		"corrupt snapshot": func(f *fixture) { f.corrupt(ordersFile(8, snapshotSuffix), 20) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.segment(0, batch(0, inTransaction(10)), abortMarker(2, 10), batch(3, inTransaction(11)))
			f.segment(5, batch(5, inTransaction(12)), abortMarker(7, 11))
			f.checkpoint(watermarksName, 7)
			f.checkpoint(cleanPointsName, 2)
			change(f)
			f.mustImport()
			d, l, _ := f.open(storage.DirectoryOptions{Clean: true})
			s, aborted, err := l.ReadCommitted(0, 5, 1<<20, true)
			s.Release()
			if want := []record.AbortedTxn{{ProducerID: 10}, {ProducerID: 11, First: 3}}; err != nil || !slices.Equal(aborted, want) {
				t.Errorf("aborted transactions %v, %v", aborted, err)
			}
			if got := fmt.Sprint(len(l.Producers()), l.LastStable(8), l.RetentionBound(), l.PurgeOffset()); got != "3 5 7 2" {
				t.Errorf("producers, last stable offset, high watermark and clean point: %s", got)
			}
			if f.ok(truncate(d, l, 7)); l.LastStable(7) != 3 {
				t.Error("truncating a marker did not reopen its transaction")
			}
		})
	}
}

func TestImportKeepsEpochsOfCompactedBatches(t *testing.T) {
	f := newFixture(t)
	f.write("orders-0/leader-epoch-checkpoint", "0\n4\n1 0\n2 4\n3 8\n4 14\n")
	f.segment(0, batch(0))
	f.segment(10, batch(12, inEpoch(3)))
	f.mustImport()
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	if f.wantLog(l, "0 [0 12] 14"); fmt.Sprint(l.Epochs()) != "[{1 0} {2 4} {3 8}]" {
		t.Fatal(l.Epochs())
	}
}

func TestIndexesOfKafka3AreNotRebuilt(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batches(0, 600)...)
	size := int32(len(batch(0)))
	f.write(ordersFile(0, indexSuffix), string(segment.EncodeOffsetEntries([]segment.OffsetEntry{{Rel: 399, Pos: 100 * size}, {Rel: 599, Pos: 200 * size}})))
	f.write(ordersFile(0, timeIndexSuffix), string(segment.EncodeTimeEntries([]segment.TimeEntry{{Timestamp: firstTime + 398, Rel: 398}, {Timestamp: firstTime + 598, Rel: 598}})))
	f.mustImport()
	var log strings.Builder
	_, l, stop := f.open(storage.DirectoryOptions{Clean: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for _, offset := range []int64{190, 398, 590, 190, 398, 590} { // verified at first, and then trusted
		s := must(l.Read(offset, 600, int(3*size), true))
		if s.Release(); s.Off != offset/2*int64(size) || s.Next != offset+6 || must(l.OffsetForTime(firstTime+offset)).Offset != offset {
			t.Errorf("offset %d: position %d, next offset %d", offset, s.Off, s.Next)
		}
	}
	if stop(); log.Len() > 0 || !must(f.fs.Stat(f.path(ordersFile(0, indexSuffix)))).Shared {
		t.Errorf("the index was rebuilt: %s", &log)
	}
}

// meteredFS counts the bytes that are read.
type meteredFS struct {
	vfs.FS
	read *int
}

type meteredFile struct {
	vfs.File
	read *int
}

func (m meteredFS) Open(name string) (vfs.File, error) {
	f, err := m.FS.Open(name)
	return meteredFile{f, m.read}, err
}

func (m meteredFile) ReadAt(p []byte, off int64) (int, error) {
	*m.read += len(p)
	return m.File.ReadAt(p, off)
}

func TestImportDoesNotReadFlushedRecords(t *testing.T) {
	for _, clean := range []bool{true, false} {
		f, read := newFixture(t), 0
		f.segment(0, batches(0, 1000)...)
		if f.segment(1000, batch(1000)); !clean {
			f.killed(1000)
		}
		f.fs = meteredFS{f.fs, &read}
		f.mustImport()
		if space := must(OriginalSpace(f.Context(), f.fs, "/data")); int64(read) > space.Total/50 || space.Held > space.Total/50 {
			t.Errorf("clean=%v: read %d bytes of %+v", clean, read, space)
		}
		if o := must(LoadOrigin(f.fs, "/data")); o.Clean != clean || clean != (o.BrokerEpoch == 42) {
			t.Errorf("origin %+v", o)
		}
	}
}

func TestImportSkipsObsoleteLogs(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write("orders-0/partition.metadata", "version: 0\ntopic_id: "+kraft.UUID{9}.String())
	for _, suffix := range []string{"-delete", "-stray", "-future"} {
		f.write("orders-0."+strings.Repeat("a", 32)+suffix+"/"+offsetName(0, logSuffix), string(batch(0)))
	}
	f.write("certs-2026/node.pem", "not Kafka's")
	if found := fmt.Sprint(f.mustImport().Findings); !strings.Contains(found, "earlier topic") || !strings.Contains(found, "-future") {
		t.Error(found)
	}
	for name := range f.tree() {
		if strings.HasPrefix(name, "/data/orders") || strings.Contains(name, "original/certs") {
			t.Errorf("%s exists", name)
		}
	}
}

// oldMessage returns a message in format 0 or 1 with an empty key and value.
func oldMessage(offset int64, magic byte) string {
	be, body := binary.BigEndian, append([]byte{magic}, zeros(9+8*int(magic))...)
	return string(be.AppendUint32(be.AppendUint32(be.AppendUint64(nil, uint64(offset)), uint32(4+len(body))), crc32.ChecksumIEEE(body))) + string(body)
}

func (f *fixture) faults() *vfstest.Faults {
	faults := vfstest.NewFaults(f.fs)
	f.fs = faults
	return faults
}

func TestBlockedImportChangesNothing(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"runs in ZooKeeper mode": func(f *fixture) { f.write(metaName, migratedMeta); f.remove(metadataLogName) },
		"has never run in KRaft mode": func(f *fixture) {
			f.write(metaName, migratedMeta)
			f.write(metadataLogName+"/"+offsetName(0, logSuffix), "")
		},
		"belongs to node 3":                  func(f *fixture) { f.write(metaName, strings.Replace(migratedMeta, "id=1", "id=3", 1)) },
		"lacks broker.id or cluster.id":      func(f *fixture) { f.write(metaName, "version=0\nbroker.id=1\n") },
		"flushed it up to offset 18":         func(f *fixture) { f.checkpoint(recoveryPointsName, 18); f.remove(ordersFile(12, logSuffix)) },
		"belongs to node 2":                  func(f *fixture) { f.write(metaName, strings.Replace(kafkaMeta, "id=1", "id=2", 1)) },
		"other than printable ASCII":         func(f *fixture) { f.write(metaName, strings.Replace(kafkaMeta, "Mk", `\u201CMk`, 1)) },
		"but cluster.id names":               func(f *fixture) { f.write(metaName, strings.Replace(kafkaMeta, "Mk", "Xy", 1)) },
		"meta.properties is missing":         func(f *fixture) { f.remove(metaName) },
		"meta.properties is empty":           func(f *fixture) { f.write(metaName, "") },
		"metadata log is missing":            func(f *fixture) { f.remove(metadataLogName) },
		"do not start Kafka on such":         func(f *fixture) { f.remove(metadataLogName) },
		"earlier import":                     func(f *fixture) { f.write("kafka.original/x", "") },
		"deleted records reappear":           func(f *fixture) { f.write(logStartsName, "0\n2\norders 0") },
		"partition.metadata is missing":      func(f *fixture) { f.remove("orders-0/partition.metadata") },
		"00.log: position 0: message format": func(f *fixture) { f.write(ordersFile(0, logSuffix), oldMessage(0, 0)+string(batch(4))) },
		"18.log: position 0: message format": func(f *fixture) { f.killed(0); f.write(ordersFile(18, logSuffix), oldMessage(18, 1)) },
		"ends inside a batch":                func(f *fixture) { f.write(ordersFile(12, logSuffix), string(batch(12)[:99])) },
		"overlaps":                           func(f *fixture) { f.segment(4, batch(4)) },
		"1 MiB are free":                     func(f *fixture) { f.faults().SetUsage(1<<30, 1<<20) },
		"is in use":                          func(f *fixture) { must(f.fs.Lock(f.path(lockName))) },
		"chown": func(f *fixture) {
			f.faults().Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: ordersFile(6, logSuffix), Nth: 2, Err: fs.ErrPermission})
		},
		"no hard links": func(f *fixture) {
			f.segment(18, batches(18, 1000)...)
			f.faults().SetUsage(1<<30, 129<<20)
			f.faults().Inject(vfstest.Rule{Ops: vfstest.OpLink, Err: syscall.EPERM})
		},
		"unknown KRaft record type 99": func(f *fixture) {
			b := record.NewBuilder()
			b.BaseOffset, b.LeaderEpoch = 2, 1
			b.Add(firstTime, nil, []byte{1, 99, 0})
			f.write(metadataLogName+"/"+offsetName(2, logSuffix), string(must(b.Build())))
		},
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			f.threeSegments()
			change(f)
			before := f.tree()
			_, err := f.tryImport()
			f.wantError(err, want)
			f.wantTree(before)
		})
	}
}

// Kafka flushes the snapshot at the end of a segment before the segment itself.
func TestSnapshotAfterALostSegmentIsIgnored(t *testing.T) {
	for _, remains := range []string{"", zeros(100)} {
		f := newFixture(t)
		f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1}, LeaderEpoch: 4})
		f.segment(0, batch(0), batch(2, inTransaction(7)))
		f.segment(4, abortMarker(4, 7))
		f.segment(5, batch(5))
		f.write(ordersFile(4, logSuffix), remains)
		f.killed(4)
		end := f.mustImport().logs[0].End
		if state := must(producers.Decode([]byte(f.read(ordersFile(end, snapshotSuffix))))); !state.HasOpen() {
			t.Errorf("with %d bytes left, the aborted records count as committed", len(remains))
		}
	}
}
