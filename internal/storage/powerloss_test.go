package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// TestPowerLoss runs random operations on the logs of a directory on the memory file system that
// crashes: at any call to the file system, by loss of power, by the death of the process, or after a
// clean stop; and again, several times over, with faults of the disk in between. After each
// start everything that was acknowledged must be there, byte for byte, and everything that is
// there must be what was appended.
func TestPowerLoss(t *testing.T) {
	eachSeed(t, 1000, func(seed uint64, verbose bool) error {
		w := &world{machine: newMachine(seed, 7, verbose), logs: map[string]*mlog{}, gone: map[[16]byte]bool{}}
		return w.run(2+w.rng.IntN(4), func() vfstest.Rule { return vfstest.Rule{Nth: 1 + w.rng.IntN([]int{40, 400, 1500}[w.rng.IntN(3)])} }, w.operate)
	})
}

// world is one seed's run.
type world struct {
	*machine
	logs   map[string]*mlog // as they should be there, by name
	gone   map[[16]byte]bool
	nextID byte
	fill   uint64
}

// operate starts the directory, checks it, and does random operations.
func (w *world) operate() error {
	if err := w.open(DirectoryOptions{OnFlush: w.acknowledge, OnFail: w.fenced}); err != nil || w.crashed.Load() {
		return err
	}
	if err := w.verifyAll(); err != nil || w.crashed.Load() {
		return err
	}
	w.lost = false
	eager := w.rng.IntN(2) == 0 // frequent rounds are small, and fill the WAL
	for range 5 + w.rng.IntN(60) {
		if err := w.step(); err != nil || w.crashed.Load() {
			return err
		}
		if eager {
			w.dir.round()
		}
		if w.crashed.Load() {
			return nil
		}
	}
	return nil
}

// acknowledge is OnFlush: the records below these offsets are promised to clients.
func (w *world) acknowledge(moved []*Log) {
	if w.crashed.Load() {
		return
	}
	for _, l := range moved {
		if m := w.logs[l.ID().String()]; m != nil && m.id == l.ID() {
			m.acked = max(m.acked, l.Flushed())
			m.durable = true
		}
	}
}

// fenced is OnFail.
func (w *world) fenced(l *Log, _ error) {
	if m := w.logs[l.ID().String()]; m != nil && m.id == l.ID() {
		m.failed = true
	}
}

// verifyAll checks every log after a start, and sets aside those that are not in the model.
func (w *world) verifyAll() error {
	for _, l := range w.dir.Logs() {
		m := w.logs[l.ID().String()]
		if m != nil && m.id == l.ID() {
			continue
		}
		if !w.gone[l.ID().TopicID] {
			return fmt.Errorf("%s has topic id %v, which was never there", l, l.ID().TopicID)
		}
		if err := w.dir.Delete(l); err != nil {
			return fmt.Errorf("delete %s, which is back after a crash: %w", l, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.logs)) {
		m := w.logs[name]
		l := w.dir.Log(m.id.Topic, m.id.Partition)
		if l == nil {
			if m.durable {
				return fmt.Errorf("%s is gone; acknowledged up to %d", name, m.acked)
			}
			w.forget(m)
			continue
		}
		if err := m.verify(l, !w.lost); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if w.rng.IntN(2) == 0 { // not always: it loads the index, which an append or a roll has to do by itself
			if err := indexesEqualScan(l); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		l.SetOptions(m.options)
		l.SetRetentionBound(l.Flushed())
	}
	if missing := w.dir.Missing(); len(missing) > 0 {
		return fmt.Errorf("recovery misses %v", missing)
	}
	return nil
}

func (w *world) forget(m *mlog) {
	delete(w.logs, m.id.String())
	w.gone[m.id.TopicID] = true
}

// step is one random operation.
func (w *world) step() error {
	w.clock.Add(1 << w.rng.IntN(20) * 1_000_000)
	m := w.pick()
	if m == nil {
		return w.create()
	}
	l := w.dir.Log(m.id.Topic, m.id.Partition)
	if l == nil {
		return fmt.Errorf("%s is not there", m)
	}
	if l.Err() != nil && w.rng.IntN(2) == 0 {
		return w.reopen(m, l)
	}
	switch n := w.rng.IntN(100); {
	case n < 45:
		return w.append(m, l)
	case n < 50:
		return w.follow(m, l)
	case n < 62:
		w.note("round")
		w.dir.round()
	case n < 66:
		w.note("flush")
		return w.dir.Flush(context.Background())
	case n < 74:
		w.note("checkpoint")
		w.dir.checkpoints.pass(context.Background())
	case n < 78:
		return w.truncate(m, l)
	case n < 81:
		return w.trim(m, l)
	case n < 84:
		w.retain()
	case n < 87:
		return w.create()
	case n < 88:
		return w.remove(m, l)
	case n < 91:
		m.epoch += 1 + int32(w.rng.IntN(2))
		w.note("%s: epoch %d", m, m.epoch)
		if err := l.BeginEpoch(m.epoch); err != nil && !m.failed {
			return err
		}
	case n < 94:
		w.disturb()
	case n < 95:
		m.options.WriteCaching = !m.options.WriteCaching
		l.SetOptions(m.options)
	case n < 97:
		w.dir.sweepUp()
	default:
		return w.look(m, l)
	}
	return nil
}

// pick chooses a log, nil now and then, and seldom one that takes no appends.
func (w *world) pick() *mlog {
	names := w.dir.Logs()
	if len(names) == 0 {
		return nil
	}
	l := names[w.rng.IntN(len(names))]
	if l.Err() != nil && w.rng.IntN(10) > 0 {
		return nil
	}
	return w.logs[l.ID().String()]
}

func (w *world) create() error {
	if len(w.logs) >= 4 {
		return nil
	}
	w.nextID++
	id := LogID{Topic: string(rune('a' + w.rng.IntN(4))), Partition: int32(w.rng.IntN(2)), TopicID: [16]byte{w.nextID}}
	if w.logs[id.String()] != nil {
		return nil
	}
	m := &mlog{id: id, ghosts: map[int64][]mbatch{}, producers: naiveProducers{}, options: LogOptions{
		SegmentBytes: 1 << (9 + w.rng.IntN(6)), IndexIntervalBytes: testInterval, WriteCaching: w.rng.IntN(4) == 0,
		LogAppendTime: w.rng.IntN(5) == 0, RetentionBytes: 1 << (11 + w.rng.IntN(5)), SegmentIndexBytes: 16 << w.rng.IntN(6),
		RetentionMillis: 1 << (33 + w.rng.IntN(8)), SegmentMillis: 1 << (32 + w.rng.IntN(8)), Preallocate: w.rng.IntN(4) == 0,
	}}
	w.note("create %s %+v", id, m.options)
	w.logs[id.String()] = m
	_, err := w.dir.Create(id, m.options)
	if err != nil {
		w.forget(m)
		if w.faultsAt(err) || errors.Is(err, fs.ErrExist) { // a directory that could not be renamed away
			return nil
		}
		return err
	}
	if w.rng.IntN(2) == 0 {
		w.note("sync created")
		if err := w.dir.SyncCreated(); err != nil {
			if w.faultsAt(err) {
				return nil
			}
			return err
		}
		if !w.crashed.Load() {
			for _, m := range w.logs {
				m.durable = true
			}
		}
	}
	return nil
}

// faultsAt tells whether an error is one that was injected.
func (w *world) faultsAt(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC) || w.crashed.Load()
}

func (w *world) remove(m *mlog, l *Log) error {
	w.note("delete %s", m)
	w.forget(m)
	take := w.dir.Delete
	if w.rng.IntN(4) == 0 {
		take = w.dir.Stray
	}
	if err := take(l); err != nil && !w.faultsAt(err) {
		return err
	}
	return nil
}

// batch makes a batch for a log: plain, or of a producer that goes on, repeats itself, or errs.
func (w *world) batch(m *mlog) record.Batch {
	w.fill++
	spec := batchSpec{
		records: 1 + w.rng.IntN(4), valueSize: 8 << w.rng.IntN(6), fill: w.fill,
		timestamp: w.clock.NowMillis() - int64(w.rng.IntN(1000)),
	}
	if w.rng.IntN(20) == 0 {
		spec.valueSize = 6000
	}
	if w.rng.IntN(2) == 0 {
		return makeBatch(spec)
	}
	spec.pid = int64(1 + w.rng.IntN(3))
	p := m.producers[spec.pid]
	switch n := w.rng.IntN(12); {
	case p == nil:
		if w.rng.IntN(4) == 0 {
			spec.seq = 1 + w.rng.Int32N(1<<30) // another one each time: the log takes the same at the second try
		}
	case n < 7:
		spec.epoch, spec.seq = p.epoch, record.AddSequence(p.batches[len(p.batches)-1].bytes.LastSequence(), 1)
	case n < 10: // one of the last ones again, or one too old
		old := p.batches[max(0, len(p.batches)-1-w.rng.IntN(7))].bytes
		return append(record.Batch(nil), old...)
	case n < 11:
		spec.epoch = p.epoch + 1
		spec.seq = int32(w.rng.IntN(8) / 7)
	default:
		spec.epoch, spec.seq = p.epoch-int16(w.rng.IntN(2)), int32(w.rng.IntN(10))
	}
	return makeBatch(spec)
}

func (w *world) append(m *mlog, l *Log) error {
	in := make([]Append, 1+w.rng.IntN(4))
	expected := make([]expectation, len(in))
	seen := naiveProducers{}
	for id, p := range m.producers {
		seen[id] = &naiveProducer{epoch: p.epoch, batches: append([]mbatch(nil), p.batches...)}
	}
	next := m.end
	for i := range in {
		for in[i].Batch == nil || m.dependsOnAttempt(seen, in[i].Batch, l.Start()) {
			in[i].Batch = w.batch(m)
		}
		in[i].Batch.SetBaseOffset(-1)
		e := &expected[i]
		e.dup = -1
		if len(in[i].Batch) > int(m.options.SegmentBytes) {
			e.err = ErrRecordTooLarge
			continue
		}
		if e.dup, e.err = seen.expect(in[i].Batch); e.err == nil && e.dup < 0 {
			b := mbatch{base: next, last: next + int64(in[i].Batch.LastOffsetDelta()), after: next, bytes: in[i].Batch}
			seen.add(b)
			next = b.last + 1
		}
	}
	err := l.Append(m.epoch, in)
	w.note("append %d batches to %s at %d: %v", len(in), m, m.end, err)
	if errors.Is(err, ErrStorage) || l.Err() != nil {
		m.failed = m.failed || l.Err() != nil
	}
	return m.answered(in, expected, w.crashed.Load())
}

// follow appends as a follower does, with holes, and now and then with a first batch that begins below the start.
func (w *world) follow(m *mlog, l *Log) error {
	var batches []record.Batch
	var added []mbatch
	next := m.end
	m.epoch += int32(w.rng.IntN(2))
	for range 1 + w.rng.IntN(3) {
		b := w.batch(m)
		if _, err := m.producers.expect(b); b.HasProducerID() && err != nil {
			continue // the leader has not taken it
		}
		if dup, _ := m.producers.expect(b); b.HasProducerID() && dup >= 0 || len(batches) > 0 && b.HasProducerID() {
			continue
		}
		base := next
		if most := min(int64(b.LastOffsetDelta()), next); most > 0 && len(batches) == 0 && len(m.history) == 0 && l.Start() == next {
			base -= 1 + int64(w.rng.IntN(int(most)))
		} else if w.rng.IntN(3) == 0 {
			base += int64(w.rng.IntN(30))
		}
		b.SetBaseOffset(base)
		b.SetLeaderEpoch(m.epoch)
		batches = append(batches, b)
		added = append(added, mbatch{base: base, last: b.LastOffset(), after: next, bytes: b})
		next = b.LastOffset() + 1
	}
	if len(batches) == 0 || l.LatestEpoch() > m.epoch {
		return nil
	}
	err := l.AppendReplicated(batches)
	w.note("follow %d batches to %s at %d, from %d to %d: %v", len(batches), m, m.end, added[0].base, next, err)
	m.failed = m.failed || l.Err() != nil
	for _, b := range added {
		if w.crashed.Load() || err != nil && b.last >= l.End() {
			m.ghosts[b.base] = append(m.ghosts[b.base], b)
			continue
		}
		m.history = append(m.history, b)
		m.end = b.last + 1
		m.producers.add(b)
	}
	if err != nil && !w.faultsAt(err) && !m.failed {
		return err
	}
	return nil
}

// truncate truncates a log, and others together with it.
func (w *world) truncate(m *mlog, l *Log) error {
	if len(m.history) == 0 || m.failed {
		return nil
	}
	if w.rng.IntN(8) == 0 {
		return w.empty(m, l)
	}
	var cuts []*mcut
	var list []Truncation
	for _, l := range w.dir.Logs() {
		x := w.logs[l.ID().String()]
		if x != m && w.rng.IntN(2) == 0 || len(x.history) == 0 || x.failed {
			continue
		}
		if cut := w.cut(x, l); cut != nil {
			cuts, list = append(cuts, cut), append(list, Truncation{Log: l, Offset: cut.asked, LeaderEpoch: x.epoch})
		}
	}
	if len(list) == 1 {
		list[0].Err = list[0].Log.TruncateTo(list[0].Offset)
	} else {
		w.dir.TruncateTo(list)
	}
	if w.crashed.Load() {
		return nil
	}
	for i, cut := range cuts {
		if err := w.isCut(cut, list[i].Log, list[i].Err); err != nil {
			return err
		}
	}
	return nil
}

// mcut is a truncation in the model.
type mcut struct {
	m         *mlog
	first     mbatch // of those that go
	asked, to int64  // where the log should end, and will
}

// cut plans a truncation, nil if the log would lose its start.
func (w *world) cut(m *mlog, l *Log) *mcut {
	c := &mcut{m: m, first: m.history[max(0, len(m.history)-1-w.rng.IntN(6))]}
	c.asked = c.first.base
	if hole := c.first.base - c.first.after; hole > 0 {
		c.asked -= int64(w.rng.IntN(int(hole) + 1))
	}
	if c.asked < l.Start() {
		return nil
	}
	c.to = max(min(c.asked, c.first.after), l.Start()) // the log ends where its last batch does
	w.note("truncate %s to %d, which is %d; end %d, acked %d", m, c.asked, c.to, m.end, m.acked)
	m.acked, m.truncated = min(m.acked, c.to), true
	return c
}

// isCut takes the result of a truncation into the model.
func (w *world) isCut(c *mcut, l *Log, err error) error {
	m := c.m
	if err != nil {
		if !w.faultsAt(err) {
			return err
		}
		m.failed = m.failed || l.Err() != nil
		m.truncated = m.truncated && (l.End() != m.end || l.Err() != nil)
		return nil
	}
	if l.End() != c.to {
		return fmt.Errorf("%s ends at %d after a truncation to %d, want %d", m, l.End(), c.asked, c.to)
	}
	for len(m.history) > 0 && m.history[len(m.history)-1].base >= c.first.base {
		m.history = m.history[:len(m.history)-1]
	}
	if c.first.after < c.to { // the start is in the hole: no batch is left
		m.history = nil
	}
	return w.truncated(m, l, c.to)
}

// truncated compares a log with the model after a truncation.
func (w *world) truncated(m *mlog, l *Log, end int64) error {
	m.truncated, m.emptying = false, false
	m.ghosts = map[int64][]mbatch{}
	m.end, m.acked = end, end
	m.fold()
	if err := m.equalState(l); err != nil {
		return fmt.Errorf("%s after a truncation: %w", m, err)
	}
	return w.look(m, l)
}

// empty removes all records of a log.
func (w *world) empty(m *mlog, l *Log) error {
	to := m.end + int64(w.rng.IntN(50))
	w.note("empty %s, to begin at %d; end %d, acked %d", m, to, m.end, m.acked)
	m.truncated, m.emptying, m.emptyAt, m.acked = true, true, to, 0
	err := l.TruncateFullyAndStartAt(to)
	if w.crashed.Load() {
		return nil
	}
	if err != nil {
		if !w.faultsAt(err) {
			return err
		}
		m.failed = m.failed || l.Err() != nil
		if l.End() == m.end {
			m.truncated = m.truncated && l.Err() != nil
			m.emptying = m.emptying && l.Err() != nil
		}
		return nil
	}
	m.history, m.start, m.maxStart = nil, to, to
	return w.truncated(m, l, to)
}

// reopen recovers a log that has failed, while the others go on.
func (w *world) reopen(m *mlog, l *Log) error {
	w.note("reopen %s after %v", m, l.Err())
	l = w.dir.Reopen(l)
	switch {
	case w.crashed.Load():
		return nil
	case l == nil:
		return fmt.Errorf("%s is gone", m)
	case l.Err() != nil:
		if !w.faultsAt(l.Err()) {
			return fmt.Errorf("%s cannot be opened again: %w", m, l.Err())
		}
		return nil
	}
	w.faults.Heal()
	if err := m.verify(l, true); err != nil {
		return fmt.Errorf("%s, opened again: %w", m, err)
	}
	l.SetOptions(m.options)
	l.SetRetentionBound(l.Flushed())
	return nil
}

func (w *world) trim(m *mlog, l *Log) error {
	if m.failed || m.end == m.start {
		return nil
	}
	to := m.start + int64(w.rng.IntN(int(m.end-m.start)+1))
	w.note("trim %s to %d", m, to)
	m.maxStart = max(m.maxStart, to)
	err := l.TrimBefore(to)
	if w.crashed.Load() {
		return nil
	}
	if err != nil {
		if !w.faultsAt(err) {
			return err
		}
		return nil
	}
	m.start = to
	return nil
}

func (w *world) retain() {
	w.note("retention")
	for _, m := range w.logs {
		l := w.dir.Log(m.id.Topic, m.id.Partition)
		l.SetRetentionBound(l.Flushed())
		m.maxStart = max(m.maxStart, l.Flushed())
	}
	w.dir.retain(context.Background(), w.clock.NowMillis())
	if w.crashed.Load() {
		return
	}
	for _, m := range w.logs {
		if l := w.dir.Log(m.id.Topic, m.id.Partition); m.start < l.Start() {
			m.maxStart = max(m.maxStart, l.Start())
		}
	}
}

// disturb makes one of the coming calls fail.
func (w *world) disturb() {
	rules := []vfstest.Rule{
		{Ops: vfstest.OpSync, Err: syscall.EIO},
		{Ops: vfstest.OpSync, Path: "*.log", Err: syscall.EIO},
		{Ops: vfstest.OpWrite, Path: "*.log", Err: syscall.ENOSPC, Short: -1},
		{Ops: vfstest.OpWrite, Path: "*.log", Err: syscall.EIO, Short: -1},
		{Ops: vfstest.OpWrite, Err: syscall.ENOSPC, Short: -1},
		{Ops: vfstest.OpSync, Path: "*.wal", Err: syscall.EIO},
		{Ops: vfstest.OpWrite, Path: "*.wal*", Err: syscall.ENOSPC, Short: -1},
		{Ops: vfstest.OpCreate, Err: syscall.ENOSPC},
		{Ops: vfstest.OpSyncDir, Err: syscall.EIO},
		{Ops: vfstest.OpSyncVolume, Err: syscall.EIO},
		{Ops: vfstest.OpRename, Err: syscall.EIO},
		{Ops: vfstest.OpTruncate, Err: syscall.EIO},
		{Ops: vfstest.OpRead, Path: "*index", Err: syscall.EIO},
	}
	r := rules[w.rng.IntN(len(rules))]
	r.Nth = 1 + w.rng.IntN(5)
	w.note("fault %+v", r)
	w.faults.Inject(r)
}

// look reads at random places and with random limits, and compares the result with the model.
func (w *world) look(m *mlog, l *Log) error {
	if l.Err() != nil || m.failed {
		return nil
	}
	w.faults.Heal()
	var there []mbatch
	for _, b := range m.history {
		if b.last >= l.Start() {
			there = append(there, b)
		}
	}
	for range 4 {
		if err := w.lookOnce(l, there); err != nil {
			return fmt.Errorf("%s: %w", m, err)
		}
	}
	if len(there) == 0 {
		return nil
	}
	b := there[w.rng.IntN(len(there))].bytes
	ts := b.MaxTimestamp() - int64(w.rng.IntN(3))
	found, err := l.OffsetForTime(ts)
	if want := firstAtOrAfter(there, ts, l.Start()); err == nil && found.Offset != want {
		err = fmt.Errorf("offset for timestamp %d is %d, a scan gives %d", ts, found.Offset, want)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", m, err)
	}
	return m.equalEpochs(l)
}

func firstAtOrAfter(there []mbatch, ts, start int64) int64 {
	for _, b := range there {
		for r, err := range b.bytes.Records(1 << 20) {
			if o := b.base + int64(r.OffsetDelta); err == nil && o >= start && b.bytes.Timestamp(r) >= ts {
				return o
			}
		}
	}
	return -1
}

func (w *world) lookOnce(l *Log, there []mbatch) error {
	start, end := l.Start(), l.End()
	from := start + int64(w.rng.IntN(int(end-start)+1))
	below := from + int64(w.rng.IntN(20))
	if w.rng.IntN(3) == 0 {
		below = end
	}
	limit := 1<<w.rng.IntN(16) - 1
	minOne := w.rng.IntN(2) == 0
	s, err := l.Read(from, below, limit, minOne)
	if err != nil {
		return err
	}
	p, err := s.ReadBytes(nil)
	s.Release()
	if err != nil {
		return err
	}
	what := fmt.Sprintf("read from %d below %d, %d bytes, minOne %v of [%d, %d)", from, below, limit, minOne, start, end)
	i := 0
	for i < len(there) && there[i].last < from {
		i++
	}
	size := 0
	for ; size < len(p); i++ {
		if i == len(there) {
			return fmt.Errorf("%s: bytes behind the last batch", what)
		}
		want := there[i].bytes
		if len(p)-size < len(want) || string(p[size:size+len(want)]) != string(want) {
			return fmt.Errorf("%s: the batch at %d is not there whole", what, there[i].base)
		}
		if there[i].last >= below {
			return fmt.Errorf("%s: has the batch that ends with %d", what, there[i].last)
		}
		size += len(want)
		if size > limit && (!minOne || size > len(want)) {
			return fmt.Errorf("%s: %d bytes", what, size)
		}
	}
	full := size > 0 && size >= limit-limit/4 // as much as a trail promises
	if i < len(there) && there[i].last < below && !full && (size+len(there[i].bytes) <= limit || size == 0 && minOne) && !l.begins(there[i].after) {
		return fmt.Errorf("%s: %d bytes, the batch at %d (%d bytes) would fit", what, size, there[i].base, len(there[i].bytes))
	}
	if size == 0 && i < len(there) && there[i].last < below && minOne {
		return fmt.Errorf("%s: nothing, although the batch at %d is there", what, there[i].base)
	}
	return nil
}

// begins tells whether a segment begins at offset.
func (l *Log) begins(offset int64) bool {
	for _, s := range *l.segments.Load() {
		if s.base == offset {
			return true
		}
	}
	return false
}
