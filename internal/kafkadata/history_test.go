package kafkadata

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/storage"
)

// migratedMeta is what a broker keeps after a migration from ZooKeeper.
const migratedMeta = "#\n#Mon Jan 05 10:00:00 UTC 2026\nbroker.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nversion=0\n"

func TestBrokerMigratedFromZooKeeper(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write(metaName, migratedMeta)
	before := f.tree()
	f.mustImport()
	_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
	f.wantLog(l, wholeLog)
	stop()
	must(Undo(f.fs, f.dirs, UndoOptions{}))
	f.wantTree(before)
}

// Kafka does not notice the loss of a transaction index while the segment has its offset index.
func TestVerifyFindsALostTransactionIndex(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inTransaction(10)), batch(2))
	f.segment(4, abortMarker(4, 10), abortMarker(5, 11))
	verify := func() error {
		return must(Check(f.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1, Verify: true})).Findings.Err()
	}
	f.ok(verify())
	f.remove(ordersFile(4, txnIndexSuffix))
	f.wantError(verify(), "04.log: position 0: offset 4: the transaction index lacks")

	f.checkpoint(logStartsName, 2) // the aborted records are deleted
	f.ok(verify())
	f.remove(logStartsName)
	f.remove(ordersFile(4, indexSuffix)) // the remedy
	f.ok(verify())
}
