package storage

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// lostMarkers recreates the transaction markers of corrupt ranges from the transaction indexes. Without its marker, a transaction
// would share the outcome of its producer's next one. An index lists each abort. It reveals a commit if the producer's next
// aborted transaction starts after the range.
type lostMarkers struct {
	described txnindex.Checkpoint
	base      int64            // of the segment that is being scanned
	entries   []txnindex.Entry // of that segment
	trusted   int64            // entries has exactly the segment's aborts below this offset
	uncertain bool             // a lost range may have had unknown aborts, so no commit can be inferred

	latest map[int64]producerHeader // by producer ID
	open   map[int64]bool           // the producers with intact records after their last marker
	// interrupted has, by producer ID, the ranges that may have had the commit marker of those records.
	interrupted map[int64][]interruption
}

// producerHeader is what a marker takes from the last intact batch of its producer.
type producerHeader struct {
	epoch     int16
	timestamp int64
}

// lostRange is the offsets [from, to), with the markers that are recreated in them.
type lostRange struct {
	from, to int64
	markers  map[int64]lostMarker // by offset
}

type lostMarker struct {
	producerID int64
	producerHeader
	commit bool
}

type interruption struct {
	*lostRange
	last producerHeader
}

func newLostMarkers(fsys vfs.FS, dir string) *lostMarkers {
	content, _ := vfs.ReadFile(fsys, filepath.Join(dir, txnCheckpointName))
	described, _ := txnindex.DecodeCheckpoint(content) // an unusable file describes nothing
	return &lostMarkers{
		described: described, latest: map[int64]producerHeader{}, open: map[int64]bool{}, interrupted: map[int64][]interruption{},
	}
}

// startSegment reads a segment's index. The index may be missing or corrupt too, so it keeps the entries that it can read.
func (m *lostMarkers) startSegment(fsys vfs.FS, dir string, base int64) {
	content, _ := vfs.ReadFile(fsys, filepath.Join(dir, offsetName(base, txnIndexSuffix)))
	m.entries, _ = txnindex.Decode(content)
	m.base, m.trusted = base, 0
	if m.described.Digests[base].Matches(content) {
		m.trusted = m.described.Offset
	}
}

// observe takes the intact batches in order. It needs only their headers.
func (m *lostMarkers) observe(h record.Batch) {
	if !h.IsTransactional() {
		return
	}
	m.latest[h.ProducerID()] = producerHeader{h.ProducerEpoch(), h.MaxTimestamp()}
	if !h.IsControl() {
		m.open[h.ProducerID()] = true
		return
	}
	if aborts := m.abortsIn(h.BaseOffset(), h.BaseOffset()+1); len(aborts) > 0 {
		m.commitBefore(aborts[0])
	}
	m.end(h.ProducerID())
}

// lose returns a range with its abort markers. Later calls can add commit markers to it.
func (m *lostMarkers) lose(from, to int64) *lostRange {
	r := &lostRange{from, to, map[int64]lostMarker{}}
	m.uncertain = m.uncertain || !m.knowsAborts(from, to)
	aborts := m.abortsIn(from, to)
	for _, e := range aborts {
		r.markers[e.Last] = lostMarker{e.ProducerID, m.latest[e.ProducerID], false}
	}
	for id := range m.open {
		m.interrupted[id] = append(m.interrupted[id], interruption{r, m.latest[id]})
	}
	for _, e := range aborts {
		m.commitBefore(e)
		m.end(e.ProducerID)
	}
	return r
}

// knowsAborts reports whether entries has all aborts of a range, which can also cover missing segments.
func (m *lostMarkers) knowsAborts(from, to int64) bool {
	for base := range m.described.Digests {
		if m.base < base && base < to {
			return false
		}
	}
	return m.base <= from && to <= m.trusted
}

// commitBefore adds the commit marker of the producer's open records, if they precede its aborted transaction. It uses the last
// range before that transaction, because the producer may have further committed records between the ranges.
func (m *lostMarkers) commitBefore(abort txnindex.Entry) {
	if m.uncertain || abort.Last >= m.trusted {
		return
	}
	for _, r := range slices.Backward(m.interrupted[abort.ProducerID]) {
		for offset := r.from; offset < min(r.to, abort.First); offset++ {
			if _, taken := r.markers[offset]; !taken {
				r.markers[offset] = lostMarker{abort.ProducerID, r.last, true}
				return
			}
		}
	}
}

func (m *lostMarkers) end(producerID int64) {
	delete(m.open, producerID)
	delete(m.interrupted, producerID)
}

// abortsIn returns the entries whose markers have the offsets [from, to).
func (m *lostMarkers) abortsIn(from, to int64) []txnindex.Entry {
	byMarker := func(e txnindex.Entry, offset int64) int { return cmp.Compare(e.Last, offset) }
	i, _ := slices.BinarySearchFunc(m.entries, from, byMarker)
	j, _ := slices.BinarySearchFunc(m.entries, to, byMarker)
	return m.entries[i:max(i, j)]
}

// batches returns the markers in order.
func (r *lostRange) batches(epochs []Epoch) (batches []record.Batch) {
	for _, offset := range slices.Sorted(maps.Keys(r.markers)) {
		m := r.markers[offset]
		b := record.NewMarker(m.producerID, m.epoch, record.Marker{Commit: m.commit}, m.timestamp)
		b.SetFrame(offset, max(0, epochAt(epochs, offset)))
		batches = append(batches, b)
	}
	return batches
}
