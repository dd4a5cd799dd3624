package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// TestCompaction runs random appends, cleanings, truncations, trims and restarts on compacted logs that
// crash, as those of TestPowerLoss do, at any call to the file system. What is left must be, by itself,
// what a plain map of all records is: the last value of every key, and none of a key that was deleted;
// every record at the offset that it was given, and no other there; and the producers' windows.
func TestCompaction(t *testing.T) {
	eachSeed(t, 500, func(seed uint64, verbose bool) error {
		w := &compacted{machine: newMachine(seed, 11, verbose)}
		w.choose()
		return w.run(3+w.rng.IntN(4), w.moment, w.operate)
	})
}

// keyed is a record as it was appended.
type keyed struct {
	offset    int64
	key       string
	value     []byte // nil: a tombstone
	timestamp int64
	absent    bool // the leader's compaction has removed it
}

func (k *keyed) equal(o *keyed) bool {
	return k.offset == o.offset && k.key == o.key && (k.value == nil) == (o.value == nil) && bytes.Equal(k.value, o.value) && k.timestamp == o.timestamp
}

// compacted is a run of TestCompaction with the model of its one log.
type compacted struct {
	*machine
	log   *Log
	codec record.Codec

	options  LogOptions
	cleaner  CleanerOptions
	records  []keyed  // by offset
	batches  []mbatch // of producers, by offset
	ghosts   []keyed  // an append that a crash has cut short
	ghost    []mbatch
	acked    int64
	bound    int64
	start    int64
	maxStart int64
	touched  int64 // below it passes may have removed records
	fill     uint64
}

// choose draws the settings of the run.
func (w *compacted) choose() {
	rng := w.rng
	w.codec = record.Codec(max(0, rng.IntN(8)-3))
	w.options = LogOptions{
		Compacted: true, SegmentBytes: 1 << (10 + rng.IntN(4)), IndexIntervalBytes: testInterval, SegmentIndexBytes: 32 << rng.IntN(6),
		DeleteRetentionMillis: []int64{0, 60_000, 900_000}[rng.IntN(3)], MinCompactionLagMillis: int64(rng.IntN(2)) * int64(rng.IntN(60_000)),
		MaxCompactionLagMillis: int64(rng.IntN(2)) * 200_000, MinCleanableDirtyRatio: float64(rng.IntN(3)) * .25,
		CompactActiveFrom: int64(rng.IntN(2)) << rng.IntN(12),
	}
	w.cleaner = CleanerOptions{DedupeBytes: compaction.SlotSize * int64(2+rng.IntN(20)), BufferBytes: 512 << rng.IntN(8)}
}

// moment is a crash at any time, or while segments are being replaced.
func (w *compacted) moment() vfstest.Rule {
	if w.rng.IntN(2) == 0 {
		return vfstest.Rule{Nth: 1 + w.rng.IntN(30), Ops: vfstest.OpRename | vfstest.OpSyncDir | vfstest.OpCreate}
	}
	return vfstest.Rule{Nth: 1 + w.rng.IntN([]int{100, 400, 1500}[w.rng.IntN(3)])}
}

func (w *compacted) operate() error {
	err := w.open(DirectoryOptions{Cleaner: w.cleaner, OnFlush: func(moved []*Log) {
		if !w.crashed.Load() {
			w.acked = max(w.acked, moved[0].Flushed())
		}
	}})
	if err == nil && !w.crashed.Load() {
		err = w.begin()
	}
	for i := 0; i < 20+w.rng.IntN(120) && err == nil && !w.crashed.Load(); i++ {
		err = w.step()
	}
	if err != nil || w.crashed.Load() {
		return err
	}
	return w.verify()
}

// begin finds the log, or makes it, and compares it with the model.
func (w *compacted) begin() error {
	w.log = w.dir.Log("a", 0)
	if w.log == nil {
		if w.acked > 0 {
			return errors.New("the log is gone")
		}
		w.records, w.batches, w.ghosts, w.ghost = nil, nil, nil, nil
		w.start, w.maxStart, w.bound, w.touched = 0, 0, 0, 0
		var err error
		w.log, err = w.dir.Create(LogID{Topic: "a", TopicID: [16]byte{1}}, w.options)
		return err
	}
	if err := w.log.Err(); err != nil {
		return fmt.Errorf("does not open: %w", err)
	}
	if missing := w.dir.Missing(); len(missing) > 0 {
		return fmt.Errorf("recovery misses %v", missing)
	}
	end := w.log.End()
	if end < w.acked {
		return fmt.Errorf("end %d, acknowledged %d", end, w.acked)
	}
	if n := int64(len(w.records)); end > n && len(w.ghosts) > 0 && w.ghosts[0].offset <= n {
		w.records = append(w.records[:w.ghosts[0].offset], w.ghosts...)
		w.batches = append(w.batches, w.ghost...)
	}
	if end > int64(len(w.records)) {
		return fmt.Errorf("end %d, appended %d", end, len(w.records))
	}
	w.cut(end)
	w.acked, w.ghosts, w.ghost = end, nil, nil
	if s := w.log.Start(); s < w.start || s > w.maxStart {
		return fmt.Errorf("start %d, promised %d, asked for %d", s, w.start, w.maxStart)
	}
	w.start = w.log.Start()
	if w.start == end && len(w.log.Producers()) == 0 { // it was trimmed into records that were not flushed
		w.batches = nil
	}
	w.log.SetOptions(w.options)
	w.log.SetRetentionBound(w.bound)
	return w.verify()
}

// cut makes the model end at an offset.
func (w *compacted) cut(end int64) {
	w.records = w.records[:end]
	for len(w.batches) > 0 && w.batches[len(w.batches)-1].last >= end {
		w.batches = w.batches[:len(w.batches)-1]
	}
}

func (w *compacted) step() error {
	w.clock.Add(time.Duration(w.rng.IntN(20)) * time.Second)
	l := w.log
	switch n := w.rng.IntN(100); {
	case n < 50:
		return w.append()
	case n < 60:
		w.dir.round()
	case n < 70:
		w.dir.checkpoints.pass(context.Background())
	case n < 74:
		w.bound += int64(w.rng.IntN(int(max(w.bound, l.Flushed())-w.bound) + 1))
		l.SetRetentionBound(w.bound)
	case n < 77:
		w.bound = max(w.bound, l.Flushed())
		l.SetRetentionBound(w.bound)
	case n < 90:
		return w.compact()
	case n < 92:
		return w.truncate()
	case n < 93:
		return w.trim()
	case n < 95:
		w.dir.sweepUp()
	case n < 97:
		w.faults.Inject(vfstest.Rule{Ops: vfstest.OpWrite | vfstest.OpCreate | vfstest.OpRename, Path: "*.cleaned", Err: syscall.ENOSPC, Nth: 1 + w.rng.IntN(3)})
	default:
		return w.verify()
	}
	return nil
}

func (w *compacted) append() error {
	b := record.NewBuilder()
	b.Codec = w.codec
	now, base := w.clock.NowMillis(), w.log.End()
	var records []keyed
	replicated := w.rng.IntN(5) == 0
	for replicated && w.rng.IntN(4) > 0 {
		records = append(records, keyed{offset: base, absent: true})
		base++
	}
	hole := len(records)
	if w.rng.IntN(3) == 0 {
		b.ProducerID, b.ProducerEpoch = int64(1+w.rng.IntN(3)), 0
		b.BaseSequence = 0
		for _, old := range w.batches {
			if old.bytes.ProducerID() == b.ProducerID {
				b.BaseSequence = record.AddSequence(old.bytes.LastSequence(), 1)
			}
		}
	}
	for i := range 1 + w.rng.IntN(4) {
		w.fill++
		r := keyed{offset: base + int64(i), key: fmt.Sprint("key ", w.rng.IntN(12)), timestamp: now - int64(w.rng.IntN(3000))}
		if w.rng.IntN(4) > 0 {
			r.value = bytes.Repeat(fmt.Append(nil, w.fill, " "), 1+w.rng.IntN(40))
		}
		records = append(records, r)
		b.Add(r.timestamp, []byte(r.key), r.value)
	}
	batch, err := b.Build()
	if err != nil {
		return err
	}
	in := []Append{{Batch: batch}}
	batch.SetBaseOffset(base)
	if replicated {
		batch.SetLeaderEpoch(0)
		in[0].BaseOffset = base
		err = w.log.AppendReplicated([]record.Batch{batch})
	} else {
		err = w.log.Append(0, in)
	}
	w.note("append %d records at %d, replicated: %v: %v", len(records)-hole, base, replicated, err)
	var produced []mbatch
	if batch.HasProducerID() {
		produced = []mbatch{{base: base, last: batch.LastOffset(), bytes: batch}}
	}
	if w.crashed.Load() {
		w.ghosts, w.ghost = records, produced
		return nil
	}
	if err != nil || in[0].Duplicate || in[0].BaseOffset != base {
		return fmt.Errorf("append at %d: %w, %+v", base, err, in[0])
	}
	w.records, w.batches = append(w.records, records...), append(w.batches, produced...)
	return nil
}

// compact lets the cleaner run.
func (w *compacted) compact() error {
	w.dir.cleaner.seal(context.Background())
	if p := w.log.planCleaning(w.clock.NowMillis()); p != nil {
		w.touched = max(w.touched, p.to)
	}
	w.dir.cleaner.cleanAll(context.Background())
	w.note("cleaned to %d, flushed %d, end %d, %d segments", w.log.cleaning.point.Load(), w.log.Flushed(), w.log.End(), w.log.Segments())
	if w.crashed.Load() {
		return nil
	}
	if w.log.Uncleanable() {
		return errors.New("the log is not cleanable")
	}
	if w.log.Err() != nil {
		return w.log.Err()
	}
	return w.verify()
}

// truncate removes records above the bound, as followers do.
func (w *compacted) truncate() error {
	to := w.log.End() - int64(w.rng.IntN(8))
	if to < w.bound || to < w.log.Start() {
		return nil
	}
	w.note("truncate to %d", to)
	last := to // the log ends where its last batch does
	for last > 0 && w.records[last-1].absent {
		last--
	}
	w.acked = min(w.acked, last)
	err := w.log.TruncateTo(to)
	if errors.Is(err, ErrNotContiguous) || w.crashed.Load() {
		return nil
	}
	if err == nil {
		if w.log.End() > to {
			return fmt.Errorf("the log ends at %d after a truncation to %d", w.log.End(), to)
		}
		w.cut(w.log.End())
		if w.log.Start() == w.log.End() && len(w.log.Producers()) == 0 { // the start was in the same hole: no batch is left
			w.batches = nil
		}
	}
	return err
}

func (w *compacted) trim() error {
	to := w.start + int64(w.rng.IntN(int(w.log.End()-w.start)+1))
	w.note("trim to %d", to)
	w.maxStart = max(w.maxStart, to)
	if err := w.log.TrimBefore(to); err != nil || w.crashed.Load() {
		return err
	}
	w.start = to
	return nil
}

// verify reads the log and compares it with the model.
func (w *compacted) verify() error {
	l := w.log
	start, end := l.Start(), l.End()
	found, err := readAll(l, start)
	if err != nil {
		return fmt.Errorf("reading back: %w", err)
	}
	next := int64(-1)
	last := map[string]keyed{}
	below := map[string]int64{}
	there := map[int64]bool{}
	for _, b := range found {
		if b.BaseOffset() < next {
			return fmt.Errorf("batch at offset %d follows one that ends before %d", b.BaseOffset(), next)
		}
		next = b.LastOffset() + 1
		greatest := record.NoTimestamp
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				return err
			}
			k := keyed{offset: b.BaseOffset() + int64(r.OffsetDelta), key: string(r.Key), value: r.Value, timestamp: b.Timestamp(r)}
			if k.offset >= end || !k.equal(&w.records[k.offset]) {
				return fmt.Errorf("record at offset %d is not the one that was appended there: key %q, timestamp %d; batch %d to %d", k.offset, k.key, k.timestamp, b.BaseOffset(), b.LastOffset())
			}
			greatest = max(greatest, k.timestamp)
			if k.offset < start {
				continue
			}
			there[k.offset] = true
			last[k.key] = k
			if other, twice := below[k.key]; twice && k.offset < l.cleaning.point.Load() {
				return fmt.Errorf("%s is at %d and at %d, although the log is clean to %d", k.key, other, k.offset, l.cleaning.point.Load())
			}
			below[k.key] = k.offset
		}
		if b.Count() > 0 && b.MaxTimestamp() != greatest {
			return fmt.Errorf("batch at offset %d says %d is its greatest timestamp, its records %d", b.BaseOffset(), b.MaxTimestamp(), greatest)
		}
	}
	if len(found) > 0 && next != end {
		return fmt.Errorf("batches end at %d, the log at %d", next, end)
	}
	if err := w.compareMap(last, there, start, end); err != nil {
		return err
	}
	if err := w.compareProducers(found, start); err != nil {
		return err
	}
	return indexesEqualScan(l)
}

// compareMap compares the last record of each key in the log with that in the model.
func (w *compacted) compareMap(last map[string]keyed, there map[int64]bool, start, end int64) error {
	want := map[string]keyed{}
	for _, r := range w.records[start:end] {
		if r.absent {
			continue
		}
		want[r.key] = r
		if r.offset >= max(w.touched, w.log.cleaning.point.Load()) && !there[r.offset] {
			return fmt.Errorf("offset %d is not there, nothing above %d was to be cleaned", r.offset, w.touched)
		}
	}
	for key, r := range want {
		have, found := last[key]
		switch {
		case found && !have.equal(&r):
			return fmt.Errorf("the last record of %s is at %d, it should be at %d", key, have.offset, r.offset)
		case !found && r.value != nil:
			return fmt.Errorf("%s, written at %d, is gone", key, r.offset)
		case !found && w.clock.NowMillis() < r.timestamp+w.options.DeleteRetentionMillis:
			return fmt.Errorf("the tombstone of %s, written at %d, is gone too early", key, r.offset)
		}
	}
	return nil
}

// compareProducers compares with the model the state of the producers, and the state that the remaining batches give.
func (w *compacted) compareProducers(found []record.Batch, start int64) error {
	m := mlog{producers: naiveProducers{}}
	for _, b := range w.batches {
		m.producers.add(b)
	}
	if err := m.equalState(w.log); err != nil {
		return err
	}
	if start > 0 {
		return nil
	}
	folded := producers.New()
	for _, b := range found {
		if b.HasProducerID() {
			if _, _, err := folded.Apply(b, 0); err != nil {
				return err
			}
		}
	}
	if err := m.equalProducers(folded); err != nil {
		return fmt.Errorf("by the batches that are left: %w", err)
	}
	return nil
}
