package fetch

import (
	"fmt"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// flip inverts bits of one byte in the log of partition 0.
func (b *broker) flip(position int, bits byte) {
	b.t.Helper()
	f, err := b.fs.OpenReadWrite("/data/jobs-0/00000000000000000000.log")
	b.must(err)
	defer f.Close()
	value := make([]byte, 1)
	_, err = f.ReadAt(value, int64(position))
	b.must(err)
	value[0] ^= bits
	_, err = f.WriteAt(value, int64(position))
	b.must(err)
}

// The log does not verify recent records, and no consumer sees the offsets that are archived as a gap.
func TestACorruptHeaderIsNoGap(t *testing.T) {
	for name, c := range map[string]struct {
		position int // in the batch with the offsets 4 to 7
		bits     byte
	}{
		"higher base offset": {7, 8},
		"lower base offset":  {7, 4},
		"shifted by one":     {7, 1},
		"control batch":      {22, 32},
		"lower last offset":  {26, 2},
		"higher last offset": {26, 8},
		"no records":         {60, 4},
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.produce(0, 4, 4, 4, 4, 4)
				b.flip(len(b.batch(record.NewBuilder(), 4))+c.position, c.bits)
				m := b.member("a")
				m.join(0)
				m.fetch().wantRecords("0:0-3x1")
			})
		})
	}
}

// Java's consumer rejects a batch whose checksum is wrong, but another replica may have an intact copy.
func TestACorruptBatchIsNotDelivered(t *testing.T) {
	for intactDeliveries := range 3 {
		t.Run(fmt.Sprint(intactDeliveries), func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.produce(0, 4)
				m := b.member("a")
				m.join(0)
				for delivery := range intactDeliveries {
					m.fetch().wantRecords(fmt.Sprintf("0:0-3x%d", delivery+1))
					pass(31 * time.Second) // the locks expire
				}
				b.flip(record.HeaderSize+50, 1)
				m.fetch().wantErrors(nil, storage.ErrCorrupt)
			})
		})
	}
}
