package offline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

const txnIndexSuffix = ".txnindex"

// appendMarker adds the outcome of a control batch to its fields, unless compaction has emptied it.
func appendMarker(fields []field, b record.Batch) ([]field, error) {
	m, ok, err := b.Marker()
	if !ok {
		return fields, err
	}
	outcome := "abort"
	if m.Commit {
		outcome = "commit"
	}
	return append(fields, field{"marker", outcome}, field{"coordinatorEpoch", m.CoordinatorEpoch}), nil
}

// txnIndex prints the aborted transactions in a file whose markers are at or above an offset.
func (d *dump) txnIndex(path string, from int64) error {
	x, err := d.readIndex(path, txnindex.EntrySize)
	if err != nil {
		return err
	}
	if err := d.show(item{kind: "txnindex", fields: []field{{"file", path}, {"bytes", len(x.data)}}}); err != nil {
		return err
	}
	entries, invalid := txnindex.Decode(x.data)
	for _, e := range entries {
		if e.Last < from {
			continue
		}
		fields := []field{{"producerId", e.ProducerID}, {"first", e.First}, {"last", e.Last}, {"lastStable", e.Stable}}
		if err := d.show(item{kind: "aborted", name: strconv.FormatInt(e.First, 10), indent: "  ", fields: fields}); err != nil {
			return err
		}
	}
	if invalid != nil {
		return d.problem(fmt.Sprintf("%s:%d", path, len(entries)*txnindex.EntrySize), invalid)
	}
	return nil
}

// abortedProducer returns the producer whose transaction a batch aborts, or -1.
func abortedProducer(b record.Batch) int64 {
	if m, ok, _ := b.Marker(); ok && !m.Commit { // the caller reports a corrupt batch
		return b.ProducerID()
	}
	return -1
}

// abortedEntry checks the entries of a transaction index in order: each ends at a later abort marker of its producer.
// A marker without an entry is no problem, because the broker writes entries late and restores lost ones.
func (v *verification) abortedEntry() func([]byte) error {
	last := int64(-1)
	return func(entry []byte) error {
		entries, err := txnindex.Decode(entry)
		if err != nil {
			return err
		}
		e := entries[0]
		if e.Last <= last {
			return fmt.Errorf("the marker at offset %d follows the marker at offset %d", e.Last, last)
		}
		last = e.Last
		i, found := slices.BinarySearchFunc(v.batches, e.Last, func(b batchPlace, offset int64) int { return cmp.Compare(b.base, offset) })
		if !found || v.batches[i].aborts != e.ProducerID {
			return fmt.Errorf("the segment has no abort marker of producer %d at offset %d", e.ProducerID, e.Last)
		}
		return nil
	}
}
