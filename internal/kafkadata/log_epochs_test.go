package kafkadata

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// segmentInEpochs writes a segment with one batch for each epoch.
func (f *fixture) segmentInEpochs(base int64, epochs ...int32) {
	var all []record.Batch
	for i, epoch := range epochs {
		all = append(all, batch(base+2*int64(i), inEpoch(epoch)))
	}
	f.segment(base, all...)
}

func TestBatchesCorrectTheEpochsInsideASegment(t *testing.T) {
	const intact = "2 6"
	for _, entry := range []string{intact, "2 2", "2 4", "2 7", "2 8", "3 6"} {
		t.Run(entry, func(t *testing.T) {
			f := newFixture(t)
			f.segmentInEpochs(0, 1, 1, 1, 2, 2, 2, 4, 4)
			f.write("orders-0/"+leaderEpochsName, "0\n3\n1 0\n"+entry+"\n4 12\n")
			if sampled := f.mustImport().logs[0].segments[0].indexed; sampled != (entry == intact) {
				t.Errorf("sampled = %v", sampled)
			}
			_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
			f.wantLog(l, "0 [0 2 4 6 8 10 12 14] 16")
			if got := fmt.Sprint(l.Epochs()); got != "[{1 0} {2 6} {4 12}]" {
				t.Error(got)
			}
		})
	}
}

func TestAFlippedEpochNamesItsByte(t *testing.T) {
	third := 2 * len(batch(0))
	for want, epochs := range map[string][]int32{
		"byte 15 of the file is 0x03, expected 0x01":                        {3, 1, 1},
		fmt.Sprintf("byte %d of the file is 0x00, expected 0x01", third+15): {1, 1, 0},
		fmt.Sprintf("byte %d of the file is 0x02, expected 0x00", third+14): {1, 1, 513},
		"epoch 1 follows 3": {3, 3, 1},
		"epoch 1 follows 2": {2, 1, 1},
	} {
		f := newFixture(t)
		f.threeSegments()
		f.segmentInEpochs(6, epochs...)
		f.wantError(f.check(Quick).Findings.Err(), want)
	}
}

func TestARaisedLastEpochBlocks(t *testing.T) {
	f := newFixture(t)
	f.segmentInEpochs(0, 1, 1, 3)
	f.wantBlocking(f.check(Quick), "offset 4 has leader epoch 3, expected 1")
	f.killed(0)
	f.wantBlocking(f.check(Quick), "offset 4 has leader epoch 3, expected 1")
	f.write("orders-0/"+leaderEpochsName, "0\n2\n1 0\n3 4\n")
	f.wantBlocking(f.check(Quick))
	f.remove("orders-0/" + leaderEpochsName)
	f.wantBlocking(f.check(Quick))
}
