package kafkadata

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/storage"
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
				if name == "clean" && base < 16 { // the node corrects the inner batches of a flushed segment
					continue
				}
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
