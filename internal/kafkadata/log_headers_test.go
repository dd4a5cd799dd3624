package kafkadata

import (
	"fmt"
	"testing"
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
