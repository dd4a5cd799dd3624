package kafkadata

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

func TestUndoRejectsOriginalsThatLostFiles(t *testing.T) {
	const data = "/data/kafka.original/"
	for path, needed := range map[string]bool{
		data + ordersFile(0, logSuffix):           true,
		data + ordersFile(3, logSuffix):           true,
		data + ordersFile(0, txnIndexSuffix):      true,
		data + "orders-0/partition.metadata":      true,
		data + "orders-0/leader-epoch-checkpoint": true,
		data + ordersFile(5, logSuffix):           true, // it is empty, but its name is the log end offset
		data + ordersFile(0, timeIndexSuffix):     true,
		data + logStartsName:                      true,
		data + ordersFile(0, indexSuffix):         false,

		"/metadata/kafka.original/" + metadataLogName + "/" + offsetName(0, logSuffix): true,
	} {
		t.Run(path, func(t *testing.T) {
			f := newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data", Metadata: "/metadata"})
			f.segment(0, batch(0, inTransaction(7)), abortMarker(2, 7))
			f.segment(3, batch(3))
			f.segment(5)
			f.checkpoint(logStartsName, 1)
			f.mustImport()
			f.remove(path)
			if needed {
				before := f.tree()
				_, err := Undo(f.fs, f.dirs, accepted)
				f.wantError(err, "deleted or truncated")
				lost, err := Undo(f.fs, f.dirs, UndoOptions{AcceptIncomplete: true})
				if !errors.Is(err, ErrNotAccepted) || len(lost.Incomplete) != 1 {
					t.Fatal(lost, err)
				}
				f.wantTree(before)
			}
			must(Undo(f.fs, f.dirs, UndoOptions{Accept: needed, AcceptIncomplete: needed}))
		})
	}
}

func TestUndoAcceptsASegmentWithoutBothIndexes(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.mustImport()
	f.remove("kafka.original/" + ordersFile(0, indexSuffix))
	f.remove("kafka.original/" + ordersFile(0, timeIndexSuffix))
	must(Undo(f.fs, f.dirs, UndoOptions{}))
}

func TestAnotherSegmentDoesNotHideALostOriginal(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0))
	f.mustImport()
	f.remove("kafka.original/" + ordersFile(0, logSuffix))
	f.write("kafka.original/"+ordersFile(2, logSuffix), string(batch(2)))
	_, err := Undo(f.fs, f.dirs, accepted)
	f.wantError(err, ordersFile(0, logSuffix))
}

func TestUndoWithAJournalWithoutSizes(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0))
	f.mustImport()
	j := must(loadJournal(f.fs, f.dirs.Data, datadir.Imported))
	j.Sizes = nil
	f.ok(j.save())
	must(Undo(f.fs, f.dirs, UndoOptions{DryRun: true}))

	f.remove("kafka.original/" + ordersFile(0, logSuffix))
	_, err := Undo(f.fs, f.dirs, accepted)
	f.wantError(err, "deleted or truncated")
}

func TestUndoWithoutSizesInfersLostFiles(t *testing.T) {
	for _, lost := range []string{ordersFile(6, logSuffix), ordersFile(6, timeIndexSuffix), "orders-0/" + leaderEpochsName} {
		f := newFixture(t)
		f.threeSegments()
		f.ok(f.fs.Rename(f.path(ordersFile(0, logSuffix)), f.path(ordersFile(0, ".log.deleted")))) // Kafka was killed during retention
		f.mustImport()
		j := must(loadJournal(f.fs, f.dirs.Data, datadir.Imported))
		j.Sizes = nil
		f.ok(j.save())
		must(Undo(f.fs, f.dirs, UndoOptions{DryRun: true}))

		f.remove("kafka.original/" + lost)
		_, err := Undo(f.fs, f.dirs, accepted)
		f.wantError(err, lost)
	}
}

func TestUndoRejectsCorruptOriginals(t *testing.T) {
	const data, metadataLog = "/data/kafka.original/", "/metadata/kafka.original/" + metadataLogName + "/"
	for _, path := range []string{
		data + "orders-0/partition.metadata", data + "orders-0/" + leaderEpochsName, data + ordersFile(0, txnIndexSuffix), data + logStartsName,
		metadataLog + offsetName(0, logSuffix),
	} {
		t.Run(path, func(t *testing.T) {
			f := newFixtureOn(t, vfstest.NewMem(), Dirs{Data: "/data", Metadata: "/metadata"})
			f.segment(0, batch(0, inTransaction(7)), abortMarker(2, 7))
			f.checkpoint(logStartsName, 1)
			f.mustImport()
			f.corrupt(path, int64(len(f.read(path))-2))
			before := f.tree()
			_, err := Undo(f.fs, f.dirs, accepted)
			f.wantError(err, path)
			f.wantTree(before)
			if lost := must(Undo(f.fs, f.dirs, UndoOptions{Accept: true, AcceptIncomplete: true})); !slices.Equal(lost.Incomplete, []string{path}) {
				t.Errorf("the undo reports %v", lost.Incomplete)
			}
		})
	}
}

func TestUndoWithoutChecksumsReadsTheMetadataLog(t *testing.T) {
	f := newFixture(t)
	f.metadataSegment(2, kraft.ProducerIDs{NextProducerID: 1000})
	f.segment(0, batch(0))
	f.mustImport()
	j := must(loadJournal(f.fs, f.dirs.Data, datadir.Imported))
	j.Sizes, j.Checksums = nil, nil
	f.ok(j.save())
	f.corrupt("kafka.original/"+metadataLogName+"/"+offsetName(0, logSuffix), 70)
	_, err := Undo(f.fs, f.dirs, accepted)
	f.wantError(err, metadataLogName)
}

func TestUndoRejectsAnOriginalThatTheNodeHasRepaired(t *testing.T) {
	name, original := ordersFile(0, logSuffix), "kafka.original/"+ordersFile(0, logSuffix)
	for field, pos := range map[string]int64{"base offset": 1, "leader epoch": 14, "records": 65} {
		t.Run(field, func(t *testing.T) {
			f := newFixture(t)
			f.segment(0, batch(0), batch(2))
			f.mustImport()
			intact := f.read(name)
			f.corrupt(name, pos)
			f.write(name, intact) // a repair replaces the file
			_, err := Undo(f.fs, f.dirs, accepted)
			f.wantError(err, original)
			f.write(original, intact)
			must(Undo(f.fs, f.dirs, UndoOptions{}))
		})
	}
}

func TestUndoRejectsACorruptOriginalOfAMovedLog(t *testing.T) {
	f := movingFixture(t)
	f.mustImport()
	f.addDirectory("/added")
	f.remove(filepath.Join(secondDir, "orders-1")) // as the node does after a move
	original := filepath.Join(originals(secondDir), "orders-1", offsetName(0, logSuffix))
	intact := f.read(original)
	f.corrupt(original, 65)
	_, err := Undo(f.fs, f.dirs, accepted)
	f.wantError(err, original)
	f.write(original, intact)
	must(Undo(f.fs, f.dirs, accepted))
}

func TestUndoRejectsAWrongEpochInTheLastRepairedBatch(t *testing.T) {
	for _, pos := range []int64{14, 15} { // raised and lowered
		f := newFixture(t)
		f.segment(0, batch(0), batch(2))
		f.mustImport()
		name := ordersFile(0, logSuffix)
		intact := f.read(name)
		f.corrupt(name, int64(len(batch(0)))+pos)
		f.write(name, intact)
		_, err := Undo(f.fs, f.dirs, accepted)
		f.wantError(err, "kafka.original/"+name)
	}
}

// retireOrders removes the log as a running node does, which keeps its links for a while.
func (f *fixture) retireOrders() {
	f.ok(f.fs.Rename(f.path("orders-0"), f.path("orders-0.0123456789abcdef0123456789abcdef-delete")))
	f.remove("recovery-point")
	f.write(raftLogName+"/log", "")
}

func TestUndoRejectsACorruptOriginalOfAReassignedReplica(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		f := newFixture(t)
		f.segment(0, batch(0), batch(2))
		f.mustImport()
		f.retireOrders()
		original := "kafka.original/" + ordersFile(0, logSuffix)
		f.corrupt(original, 65)
		var loss ClusterLoss
		if deleted {
			loss.DeletedTopics = [][16]byte{ordersID}
		}
		_, err := Undo(f.fs, f.dirs, UndoOptions{Accept: true, ReadClusterLoss: func(Dirs) (ClusterLoss, error) { return loss, nil }})
		if deleted { // no node has a better copy
			f.ok(err)
		} else {
			f.wantError(err, original)
		}
	}
}

func TestUndoRejectsATimeIndexThatWouldExpireItsSegmentEarly(t *testing.T) {
	for _, replaced := range []string{logSuffix, timeIndexSuffix} {
		t.Run(replaced, func(t *testing.T) {
			f := newFixture(t)
			f.segment(0, batches(0, 6)...)
			f.mustImport()
			f.write(ordersFile(0, replaced), f.read(ordersFile(0, replaced)))
			must(Undo(f.fs, f.dirs, UndoOptions{DryRun: true}))

			original := "kafka.original/" + ordersFile(0, timeIndexSuffix)
			entries := segment.DecodeTimeEntries([]byte(f.read(original)))
			entries[len(entries)-1].Timestamp = firstTime - 1
			f.write(original, string(segment.EncodeTimeEntries(entries)))
			_, err := Undo(f.fs, f.dirs, accepted)
			f.wantError(err, original)
			f.remove("kafka.original/" + ordersFile(0, indexSuffix)) // Kafka then rebuilds both
			must(Undo(f.fs, f.dirs, accepted))
		})
	}
}

func TestUndoAcceptsAPreallocatedTimeIndex(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batches(0, 6)...)
	f.write(ordersFile(0, timeIndexSuffix), f.read(ordersFile(0, timeIndexSuffix))+zeros(120))
	f.killed(0)
	f.mustImport()
	must(Undo(f.fs, f.dirs, UndoOptions{}))
}

func TestUndoAcceptsAnOriginalThatKafkaLeftTorn(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0), batch(2))
	f.write(ordersFile(0, logSuffix), f.read(ordersFile(0, logSuffix))+string(batch(4)[:70]))
	f.killed(0)
	before := f.tree()
	f.mustImport()
	must(Undo(f.fs, f.dirs, UndoOptions{}))
	f.wantTree(before)
}

func TestUndoRejectsACorruptOptionalFileUntilItIsDeleted(t *testing.T) {
	for _, name := range []string{watermarksName, cleanPointsName, metadataLogName + "/quorum-state"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.write(name, "0\n0\n")
			f.mustImport()
			f.corrupt("kafka.original/"+name, 0)
			_, err := Undo(f.fs, f.dirs, accepted)
			f.wantError(err, "delete them")
			f.remove("kafka.original/" + name)
			must(Undo(f.fs, f.dirs, accepted))
		})
	}
}
