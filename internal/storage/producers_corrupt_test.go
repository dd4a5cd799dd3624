package storage

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestProducerStateIsNotRebuiltFromCorruptHeaders(t *testing.T) {
	fields := map[string]struct{ at, mask byte }{
		"transactional flag": {22, 0x10}, "sign of the id": {43, 0x80}, "id": {50, 1}, "epoch": {52, 1}, "sequence": {56, 4},
	}
	for name, f := range fields {
		for _, offset := range []int64{0, 1, 3} { // the first batch, a later one, and the first after a marker
			l := newCleanable(t, LogOptions{}, CleanerOptions{})
			for sequence := range int32(3) {
				l.batch(func(b *record.Builder) {
					b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 5, 0, sequence, true
				}, "a=1")
				if sequence > 0 {
					l.marker(5, false)
				}
			}
			s, err := l.Read(offset, l.End(), 1, true)
			noError(t, err)
			s.Release()
			noError(t, overwrite(l.mem, l.file(offsetName(0, logSuffix)), func(p []byte) { p[s.Off+int64(f.at)] ^= f.mask }))
			l.active().closeFile()
			if _, err := l.producersAt(l.End()); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s at offset %d: %v", name, offset, err)
			}
		}
	}
}

func TestProducerStateIsNotRebuiltWithoutAHiddenMarker(t *testing.T) {
	fields := map[string]func(plain []byte, markerSize int){
		"length":            func(p []byte, markerSize int) { p[11] += byte(markerSize) },
		"last offset delta": func(p []byte, _ int) { p[26] = 2 },
	}
	for name, corrupt := range fields {
		l := newCleanable(t, LogOptions{SegmentBytes: 4096}, CleanerOptions{})
		l.batch(func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 5, 0, 0, true
		}, "a=1")
		l.put("x=1")
		l.marker(5, true)
		l.put("x=2")
		plain, markerSize := len(firstAt(l.Log, 0)), len(firstAt(l.Log, 2))
		noError(t, overwrite(l.mem, l.file(offsetName(0, logSuffix)), func(p []byte) { corrupt(p[plain:], markerSize) }))
		l.active().closeFile()
		if _, err := l.producersAt(l.End()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
