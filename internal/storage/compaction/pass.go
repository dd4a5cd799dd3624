// Package compaction decides which records a compacted log keeps: the latest record of each key. It works on
// batches in memory. docs/development/formats/compaction.md describes the rules.
package compaction

import (
	"errors"
	"math"
	"sort"

	"github.com/chronik-stream/chronik/internal/record"
)

// Options configure one pass.
type Options struct {
	// From and To are the dirty part of the log: no pass has seen its records.
	From, To int64
	// Now is the wall-clock time, and DeleteRetention how long a tombstone stays after its first pass. Both are
	// in milliseconds.
	Now, DeleteRetention int64
	// PurgeBelow protects the tombstones and markers at or above it, even after their delete horizon.
	PurgeBelow int64
	// MapBytes is the maximum size of the offset map, and LoadFactor how full it may get.
	MapBytes   int64
	LoadFactor float64
	// Deltas stay until a snapshot supersedes them.
	Deltas Deltas
	// Needed reports whether a batch must stay even if none of its records does. It is called once per batch,
	// in order.
	Needed func(record.Batch) bool
}

// Pass is one compaction pass over a log. The caller reads the log three times, always in offset order:
//
//  1. Scan with the header of each batch from From on, and EndTransaction with each marker, as far as To, and behind it
//     while a transaction is Open.
//  2. Learn with each batch of the dirty part, until the pass is full.
//  3. Append with each batch of the log's segments up to End.
type Pass struct {
	opts    Options
	end     int64 // the pass knows all records below this offset
	records int64 // approximate number in the dirty part
	purged  int64 // see Purged
	last    *offsetMap

	open    map[int64]int64         // first offsets of open transactions by producer id
	aborted map[int64][]offsetRange // transactions by producer id
	// transacted holds the producers whose current transaction had data before this pass, and whether any stays.
	transacted map[int64]bool

	compactor record.Compactor
	batch     record.Batch // the batch that keep is deciding on
	gone      bool         // its records are removed, whatever their keys
	skipped   bool         // an earlier batch was too large or malformed to decode
	postpone  bool         // see PostponeHorizons
}

// offsetRange is a range of offsets that includes both ends.
type offsetRange struct{ first, last int64 }

// New begins a pass.
func New(o Options) *Pass {
	return &Pass{
		opts: o, end: o.To, open: map[int64]int64{}, aborted: map[int64][]offsetRange{}, transacted: map[int64]bool{},
		compactor: record.Compactor{Limit: record.MaxDecompressed},
	}
}

// End returns the offset up to which the pass knows all records: To, or less if the map was full before.
func (p *Pass) End() int64 { return p.end }

// Skipped reports whether a batch was malformed or expands beyond record.MaxDecompressed. Such a batch stays
// unchanged, and so do all later tombstones, because its keys are unknown.
func (p *Pass) Skipped() bool { return p.skipped }

// Purged returns the offset after the last tombstone or marker that Append has purged, 0 if there is none.
func (p *Pass) Purged() int64 { return p.purged }

// Scan records a batch's header.
func (p *Pass) Scan(h record.Batch) {
	if h.BaseOffset() >= p.opts.To {
		return
	}
	p.records += int64(h.Count())
	if _, open := p.open[h.ProducerID()]; h.IsTransactional() && !h.IsControl() && h.Count() > 0 && !open {
		p.open[h.ProducerID()] = h.BaseOffset()
	}
}

// EndTransaction records a marker. A marker that compaction has emptied aborts nothing.
func (p *Pass) EndTransaction(marker record.Batch, aborted bool) {
	id := marker.ProducerID()
	first, open := p.open[id]
	delete(p.open, id)
	if open && aborted {
		p.aborted[id] = append(p.aborted[id], offsetRange{first: first, last: marker.BaseOffset()})
	}
}

// Open reports whether a transaction of the dirty part still lacks its marker.
func (p *Pass) Open() bool { return len(p.open) > 0 }

// errFull ends a walk over records.
var errFull = errors.New("compaction: the offset map is full")

// Learn records the keys of a batch. It reports true if the map has no room for another key. The pass then ends
// before that record.
func (p *Pass) Learn(b record.Batch) (full bool, err error) {
	if b.LastOffset() < p.opts.From || b.IsControl() || p.isAborted(b) {
		return false, nil
	}
	last, learnt := p.lastOffsets(), false
	err = b.Walk(record.MaxDecompressed, func(r record.Record) error {
		offset := b.BaseOffset() + int64(r.OffsetDelta)
		if r.Key == nil || offset < p.opts.From || last.put(r.Key, offset) {
			learnt = learnt || r.Key != nil && offset >= p.opts.From
			return nil
		}
		p.end = offset
		return errFull
	})
	switch {
	case errors.Is(err, errFull):
		return true, nil
	case errors.Is(err, record.ErrLimit), errors.Is(err, record.ErrInvalidRecord) && !learnt: // Append leaves it as it is
		return false, nil
	}
	return false, err
}

// lastOffsets returns the offset map, which it creates on first use for the number of scanned records.
func (p *Pass) lastOffsets() *offsetMap {
	if p.last == nil {
		p.last = newOffsetMap(p.records, p.opts.MapBytes, p.opts.LoadFactor)
	}
	return p.last
}

// isAborted reports whether a batch holds data of a transaction that was aborted.
func (p *Pass) isAborted(b record.Batch) bool {
	if !b.IsTransactional() || b.IsControl() {
		return false
	}
	ranges := p.aborted[b.ProducerID()]
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].last >= b.BaseOffset() })
	return i < len(ranges) && ranges[i].first <= b.BaseOffset()
}

// PostponeHorizons sets whether the next batches get their delete horizons only in a later pass. A horizon
// makes a batch larger.
func (p *Pass) PostponeHorizons(postpone bool) { p.postpone = postpone }

// Append appends the surviving part of a batch to dst. If whole is set, the batch itself stays even if it loses
// all its records.
func (p *Pass) Append(dst []byte, b record.Batch, whole bool) ([]byte, record.Left, error) {
	fate := p.fate(b)
	fate.Empty = p.opts.Needed(b) || whole
	dst, left, err := p.compactor.Append(dst, b, fate)
	if errors.Is(err, record.ErrLimit) || errors.Is(err, record.ErrInvalidRecord) {
		dst, left, err = append(dst, b...), record.Left{Records: b.Count(), Same: true}, nil
		p.skipped = true
	}
	if err == nil && b.IsTransactional() && !b.IsControl() && b.Count() > 0 {
		p.transacted[b.ProducerID()] = p.transacted[b.ProducerID()] || left.Records > 0
	}
	return dst, left, err
}

// fate decides how a batch is compacted.
func (p *Pass) fate(b record.Batch) record.Fate {
	p.batch, p.gone = b, false
	f := record.Fate{Keep: p.keep, Horizon: record.NoTimestamp}
	if b.LastOffset() >= p.end {
		return f // the pass has not seen all its records, so the next pass sets its horizon
	}
	if !p.postpone {
		f.Horizon = p.opts.Now + min(p.opts.DeleteRetention, math.MaxInt64-p.opts.Now)
	}
	if b.IsControl() {
		id := b.ProducerID()
		dataStays, hadData := p.transacted[id]
		delete(p.transacted, id)
		f.Marker = !dataStays
		p.gone = !hadData && p.purgeable()
		if p.gone {
			p.purged = b.LastOffset() + 1
		}
		return f
	}
	p.gone = p.isAborted(b)
	return f
}

// keep reports whether a record of p.batch survives.
func (p *Pass) keep(r record.Record) bool {
	b := p.batch
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	switch {
	case offset >= p.end:
		return true
	case p.gone:
		return false
	case b.IsControl():
		return true
	case r.Key == nil: // from a time when the topic was not compacted
		return false
	case p.lastOffsets().superseded(p.opts.Deltas.supersededBy(r.Key), offset):
		return false
	case r.Value == nil && p.purgeable() && !p.skipped: // a skipped batch may hold the deleted value
		p.purged = offset + 1
		return false
	}
	return true
}

// purgeable reports whether the tombstones or the marker in p.batch may be purged.
//
// A batch in the dirty part can have a horizon that another replica's cleaner has set. It stays for one more
// pass, so that a pass never removes a value together with its tombstone: a follower could have read the value
// just before.
func (p *Pass) purgeable() bool {
	b := p.batch
	return b.HasDeleteHorizon() && b.BaseTimestamp() <= p.opts.Now && b.LastOffset() < min(p.opts.From, p.opts.PurgeBelow)
}
