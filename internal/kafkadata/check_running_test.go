package kafkadata

import "testing"

// checkWhile runs a check, and calls change before each opening of a file, with the number of earlier ones.
func (f *fixture) checkWhile(depth Depth, name string, change func(opened int)) (*Plan, error) {
	running, opened := racingFS{f.fs, map[string]func(){}}, 0
	var before func()
	before = func() {
		change(opened)
		running.before[f.path(name)], opened = before, opened+1
	}
	running.before[f.path(name)] = before
	return Check(f.Context(), running, Options{Dirs: f.dirs, NodeID: 1, Depth: depth})
}

func (f *fixture) wantPass(p *Plan, err error) {
	f.Helper()
	f.ok(err)
	f.wantBlocking(p)
}

func TestCheckDuringATopicDeletion(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.killed(12)
	f.wantPass(f.checkWhile(Thorough, "orders-0/partition.metadata", func(int) { f.remove("orders-0") }))
}

func TestCheckWhileACompactionMergesTransactionIndexes(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inTransaction(7)), abortMarker(2, 7))
	f.segment(3, batch(3, inTransaction(7)), abortMarker(5, 7))
	f.segment(6, batch(6))
	f.killed(6)
	f.wantPass(f.checkWhile(Thorough, ordersFile(0, txnIndexSuffix), func(opened int) {
		if opened == 1 {
			f.remove(ordersFile(3, logSuffix))
			f.segment(0, batch(3, inTransaction(7)), abortMarker(5, 7))
		}
	}))
}

func TestCheckDuringACompactionOfTheRegistry(t *testing.T) {
	for at := range 3 {
		f := registryFixture(t, "counter/0/")
		f.killed(0)
		f.wantPass(f.checkWhile(Thorough, registrySegment, func(opened int) {
			if opened == at {
				f.write(registrySegment, "")
			}
		}))
	}
}

func TestRetentionDoesNotHideCorruption(t *testing.T) {
	const last = 40
	f := newFixture(t)
	for base := int64(0); base <= last; base += 2 {
		f.segment(base, batch(base))
	}
	f.killed(last + 2)
	f.corrupt(ordersFile(last, logSuffix), 70)
	p, err := f.checkWhile(Full, ordersFile(last, logSuffix), func(opened int) { f.remove(ordersFile(int64(2*opened), logSuffix)) })
	f.ok(err)
	f.wantBlocking(p, "CRC")
}

func TestNewPreallocatedLogNeedsNoTopicID(t *testing.T) {
	f := newFixture(t)
	f.killed(0)
	f.remove("orders-0/partition.metadata")
	f.write(ordersFile(0, logSuffix), string(batch(0))+zeros(4096))
	f.wantBlocking(f.check(Quick), "partition.metadata")
	f.write(ordersFile(0, logSuffix), zeros(4096))
	f.mustImport()
}
