package kafkadata

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestFlippedBitOutsideTheCRC(t *testing.T) {
	for _, killed := range []bool{false, true} {
		f := newFixture(t)
		f.segment(0, batch(0, inTransaction(7)), batch(2), batch(4), batch(6), batch(8))
		if killed {
			f.killed(0)
		}
		file := ordersFile(0, logSuffix)
		intact := f.read(file)
		pos := len(intact) / 5
		for at, mask := range map[int]byte{pos: 0x80, pos + 8: 1, pos + 11: 4, pos + 16: 1} {
			flipped := []byte(intact)
			flipped[at] ^= mask
			f.write(file, string(flipped))
			f.wantBlocking(f.check(Quick), fmt.Sprintf("byte %d of the file is %#02x, expected %#02x", at, flipped[at], intact[at]))
		}
	}
}

// A running Kafka can write a batch where the scanner has just read preallocated zeros.
func TestIntactBatchHasNoFlippedBit(t *testing.T) {
	b := batch(6)
	if err := explainBatch(record.ErrCorrupt, bytes.NewReader(b), &segmentPlan{base: 6, size: int64(len(b))}, 0); errors.Is(err, errFlippedBit) {
		t.Error(err)
	}
}
