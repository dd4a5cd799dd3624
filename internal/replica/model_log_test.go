package replica

import "slices"

// modelLog is a log in memory, with the rules of storage.Log: it may begin inside a batch, and is cut between batches only.
type modelLog struct {
	first   int64 // offset of records[0], the first of its batch
	start   int64 // what lies below it was deleted
	records []modelRecord
	epochs  []modelEpoch
	synced  int64
}

// modelRecord is the leader epoch of a record, a value that no other record has, and the offset of the first record of its batch.
type modelRecord struct {
	epoch int32
	value int
	batch int64
}

type modelEpoch struct {
	epoch int32
	start int64
}

func (l *modelLog) Start() int64 { return l.start }

func (l *modelLog) LocalStart() int64 { return l.start }
func (l *modelLog) End() int64        { return l.first + int64(len(l.records)) }

// from returns the records from offset on.
func (l *modelLog) from(offset int64) []modelRecord { return l.records[offset-l.first:] }

func (l *modelLog) EpochAt(offset int64) int32 {
	if offset < l.start || offset >= l.End() {
		return -1
	}
	return l.records[offset-l.first].epoch
}

func (l *modelLog) EpochEnd(epoch int32) (int32, int64) {
	if len(l.epochs) == 0 || epoch < 0 {
		return -1, -1
	}
	if l.epochs[0].epoch > epoch {
		return epoch, l.epochs[0].start
	}
	for i, e := range l.epochs {
		if i+1 == len(l.epochs) {
			return e.epoch, l.End()
		}
		if l.epochs[i+1].epoch > epoch {
			return e.epoch, l.epochs[i+1].start
		}
	}
	panic("unreachable")
}

// begin notes that a leader epoch begins at start; an epoch without records gives way.
func (l *modelLog) begin(epoch int32, start int64) {
	if n := len(l.epochs); n > 0 && l.epochs[n-1].epoch >= epoch {
		return
	}
	for n := len(l.epochs); n > 0 && l.epochs[n-1].start >= start; n-- {
		l.epochs = l.epochs[:n-1]
	}
	l.epochs = append(l.epochs, modelEpoch{epoch, start})
}

// append adds a batch, and reports whether it continues the log. The first one of an empty log may begin below the start. An epoch that this replica began
// as a leader, and wrote nothing in, gives way to the history of the present leader.
func (l *modelLog) append(batch []modelRecord) bool {
	end, base, epoch := l.End(), batch[0].batch, batch[0].epoch
	if base < end && l.start == end && base+int64(len(batch)) > end {
		l.first, l.records = base, nil
	} else if base != end {
		return false
	}
	for n := len(l.epochs); n > 0 && l.epochs[n-1].start >= end && l.epochs[n-1].epoch > epoch; n-- {
		l.epochs = l.epochs[:n-1]
	}
	l.begin(epoch, max(base, l.start))
	l.records = append(l.records, batch...)
	return true
}

// cut removes the records from end on, and reports whether that is possible: no batch loses a part of its records.
func (l *modelLog) cut(end int64) bool {
	if end < l.End() && l.from(end)[0].batch != end {
		return false
	}
	l.records = slices.Clone(l.records[:end-l.first])
	l.synced = min(l.synced, end)
	l.epochs = slices.DeleteFunc(slices.Clone(l.epochs), func(e modelEpoch) bool { return e.start >= end })
	return true
}

// anew empties the log, which goes on at offset.
func (l *modelLog) anew(offset int64) { *l = modelLog{first: offset, start: offset, synced: offset} }

// trim deletes the records below start.
func (l *modelLog) trim(start int64) {
	if start <= l.start {
		return
	}
	l.start = start
	i := len(l.epochs)
	for i > 0 && l.epochs[i-1].start > start {
		i--
	}
	if i > 0 {
		l.epochs = slices.Clone(l.epochs[i-1:])
		l.epochs[0].start = start
	}
}

// losePower removes a part of what is not synced, from the batch at offset on.
func (l *modelLog) losePower(offset int64) {
	if offset < l.End() {
		offset = l.from(offset)[0].batch
	}
	if offset = max(offset, l.first); offset < l.start {
		l.anew(l.start) // the start is durable
		return
	}
	l.cut(offset)
}
