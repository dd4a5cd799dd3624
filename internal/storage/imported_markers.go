package storage

import (
	"errors"
	"io"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

const (
	// markerSkewMillis is how far a leader's clock may be behind the clock of a transaction coordinator.
	markerSkewMillis = 2000
	// firstMarkerRange is the number of offsets that a search scans first. Each earlier range is twice as long.
	firstMarkerRange = 64
)

// markerSearches runs a log's searches one at a time, and keeps their results. A search can outlast its request, whose
// retries would otherwise pile up and never succeed. Only transactions that were open at the import add results.
type markerSearches struct {
	ioMutex
	results map[markerQuery]markerResult
}

type (
	markerQuery  struct{ ts, cleanedUntil, producerID, below int64 }
	markerResult struct{ marked, known bool }
)

// MarkedSince reports whether a transaction marker with a timestamp of at least ts precedes open records. Their producer's
// abort markers may be markerSkewMillis older. known is false if retention, or compaction before the time cleanedUntil,
// may have removed that marker. It scans batch headers backward from the records, also below the log start.
func (l *Log) MarkedSince(ts, cleanedUntil int64, open *producers.Unmarked) (marked, known bool, err error) {
	searches, q := &l.markerSearches, markerQuery{ts, cleanedUntil, open.ProducerID, open.FirstOffset}
	searches.Lock()
	defer searches.Unlock()
	r, ok := searches.results[q]
	if !ok {
		if r, err = l.searchMarker(q); err != nil {
			return false, false, err
		}
		if searches.results == nil {
			searches.results = map[markerQuery]markerResult{}
		}
		searches.results[q] = r
	}
	return r.marked, r.known, nil
}

func (l *Log) searchMarker(q markerQuery) (markerResult, error) {
	segments, earliest := *l.segments.Load(), q.ts-markerSkewMillis
	removable := l.compacted() && q.cleanedUntil-q.ts > l.options.Load().DeleteRetentionMillis
	known := segments[0].base == 0
	for _, s := range slices.Backward(segments) {
		_, end := s.extent()
		if s.base < end && end <= q.below && !removable {
			if greatest, err := s.greatestTimestamp(); err != nil || greatest.Timestamp < earliest {
				return markerResult{known: true}, err
			}
		}
		for below, n := min(end, q.below), int64(firstMarkerRange); below > s.base; below, n = below-n, 2*n {
			newest, gap, err := s.newestMarker(q.producerID, max(below-n, s.base), below)
			switch {
			case err != nil:
				return markerResult{}, err
			case newest >= q.ts:
				return markerResult{marked: true, known: true}, nil
			case gap && removable:
				return markerResult{}, nil
			case newest >= 0 && newest < earliest:
				return markerResult{known: true}, nil
			}
			known = known || newest >= 0
		}
	}
	return markerResult{known: known}, nil
}

// newestMarker returns the greatest timestamp of the markers in a range of offsets, or -1. It adds markerSkewMillis to a
// producer's abort markers. gap is set if compaction has removed a batch of the range that no marker follows.
func (s *logSegment) newestMarker(producerID, from, below int64) (newest int64, gap bool, _ error) {
	h, err := s.acquire()
	if err != nil {
		return -1, false, s.openFailed(err)
	}
	defer h.release()
	size, _, view := s.indexed()
	w, b, err := s.seek(h, view, size, from)
	if err != nil {
		return -1, false, err
	}
	defer w.Close()
	for newest = -1; err == nil && b.Header.BaseOffset() < below; b, err = w.Next() {
		if b.Header.IsControl() {
			ts, err := markerTime(h, b, producerID)
			if err != nil {
				return -1, false, s.dataError(b.Pos, from, err)
			}
			newest, gap = max(newest, ts), false
		} else if b.Header.BaseOffset() > from || b.Header.Count() == 0 { // an empty batch closes a gap between segments
			gap = true
		}
		from = b.NextOffset()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return -1, false, s.dataError(w.Pos, from, err)
	}
	return newest, gap || from < below, nil
}

// markerTime returns the timestamp of a marker, plus markerSkewMillis if it aborts a transaction of the producer.
func markerTime(f io.ReaderAt, b segment.Batch, producerID int64) (int64, error) {
	ts := b.Header.MaxTimestamp()
	if b.Header.ProducerID() != producerID {
		return ts, nil
	}
	whole := make(record.Batch, b.Size)
	if err := segment.ReadFull(f, whole, b.Pos); err != nil {
		return -1, err
	}
	m, _, err := whole.Marker() // a marker that compaction has emptied may have been an abort
	if !m.Commit {
		ts += markerSkewMillis
	}
	return ts, err
}
