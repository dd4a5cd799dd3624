package storage

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// lostAborts recreates the abort markers that a segment's transaction index lists in a corrupt range. Without its marker, an
// aborted transaction would extend over the producer's later ones, or be committed with them.
type lostAborts struct {
	entries []txnindex.Entry         // of the segment that is being scanned
	latest  map[int64]producerHeader // by producer id
}

// producerHeader is what a marker takes from the last intact batch of its producer.
type producerHeader struct {
	epoch     int16
	timestamp int64
}

// startSegment reads a segment's index. The index may be missing or corrupt too, so it keeps the entries that it can read.
func (a *lostAborts) startSegment(fsys vfs.FS, dir string, base int64) {
	content, _ := vfs.ReadFile(fsys, filepath.Join(dir, offsetName(base, txnIndexSuffix)))
	a.entries, _ = txnindex.Decode(content)
}

func (a *lostAborts) observe(h record.Batch) {
	if !h.IsTransactional() {
		return
	}
	if a.latest == nil {
		a.latest = map[int64]producerHeader{}
	}
	a.latest[h.ProducerID()] = producerHeader{h.ProducerEpoch(), h.MaxTimestamp()}
}

// markers returns the abort markers of the offsets [from, to), in order.
func (a *lostAborts) markers(from, to int64, epochs []Epoch) (markers []record.Batch) {
	for _, e := range a.entries {
		if from <= e.Last && e.Last < to {
			last := a.latest[e.ProducerID]
			m := record.NewMarker(e.ProducerID, last.epoch, record.Marker{}, last.timestamp)
			m.SetFrame(e.Last, max(0, epochAt(epochs, e.Last)))
			markers = append(markers, m)
		}
	}
	return markers
}
