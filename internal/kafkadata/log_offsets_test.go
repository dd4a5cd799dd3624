package kafkadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

func TestWrongBaseOffsetBlocksTheImport(t *testing.T) {
	for name, stop := range map[string]func(*fixture){
		"killed": func(f *fixture) { f.killed(12) },
		"clean":  func(f *fixture) { f.checkpoint(recoveryPointsName, 18) },
		"sole replica": func(f *fixture) {
			f.metadataSegment(2, kraft.Partition{TopicID: ordersID, Replicas: []int32{1}, LeaderEpoch: 4})
			f.killed(12)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.threeSegments()
			stop(f)
			file := ordersFile(12, logSuffix)
			intact := f.read(file)
			for i, base := range []int64{12, 14, 16} {
				for _, wrong := range []int64{base - 4, base + 1, base + 1024, base + 1<<40} {
					pos := i * len(intact) / 3
					b := batch(base)
					b.SetFrame(wrong, 1)
					f.write(file, intact[:pos]+string(b)+intact[pos+len(b):])
					f.wantBlocking(f.check(Full), fmt.Sprintf("position %d: record: corrupt batch: base offset %d, expected %d", pos, wrong, base))
				}
			}
			f.write(file, intact)
			f.mustImport()
			_, l, closeLog := f.open(storage.DirectoryOptions{})
			defer closeLog()
			f.wantLog(l, wholeLog)
		})
	}
}

// A follower copies the gaps of its leader's compacted segments into its active one.
func TestGapBeforeTheLastBatch(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0), batch(10))
	f.killed(0)
	f.wantBlocking(f.check(Quick), "base offset 10, expected 2")
	f.checkpoint(watermarksName, 12)
	f.wantBlocking(f.check(Quick))

	f.checkpoint(cleanPointsName, 0)
	f.checkpoint(watermarksName, 2)
	f.wantBlocking(f.check(Quick))
	f.checkpoint(watermarksName, 4)
	f.wantBlocking(f.check(Quick), "base offset 10 is out of order")
}

func TestWrongBaseOffsetInATransaction(t *testing.T) {
	for _, c := range []struct {
		index int
		wrong int64
	}{{1, 6}, {3, 262}, {3, 2}} {
		for _, rebuilt := range []bool{false, true} { // whether Kafka has indexed the wrong offset
			f := newFixture(t)
			all := slices.Concat([]record.Batch{batch(0), batch(2, inTransaction(7)), batch(4), abortMarker(6, 7)}, batches(7, 15))
			right := all[c.index].BaseOffset()
			f.segment(0, all...)
			all[c.index].SetFrame(c.wrong, 1)
			f.write(ordersFile(0, logSuffix), string(slices.Concat(all...)))
			if rebuilt {
				entry := txnindex.Entry{ProducerID: 7, First: all[1].BaseOffset(), Last: all[3].BaseOffset(), Stable: all[3].BaseOffset() + 1}
				f.write(ordersFile(0, txnIndexSuffix), string(txnindex.Encode(nil, []txnindex.Entry{entry})))
			}
			f.wantBlocking(f.check(Quick), fmt.Sprintf("base offset %d, expected %d", c.wrong, right))
		}
	}
}

func TestRaisedLastBatchOfASegment(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0), batch(66))
	f.segment(4, batch(4))
	f.wantBlocking(f.check(Quick), fmt.Sprintf("%s: position %d: record: corrupt batch: base offset 66, expected 2", offsetName(0, logSuffix), len(batch(0))))

	f.checkpoint(cleanPointsName, 4)
	if findings := f.check(Quick).Findings; !slices.ContainsFunc(findings, func(x Finding) bool { return strings.Contains(x.Remedy, "correct the offset") }) {
		t.Errorf("findings %q do not advise correcting the offset", findings)
	}
}
