package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// TestTransactionsSurviveCrashes runs interleaved transactions on a log that rolls, is compacted, truncated and trimmed,
// crashes at any file system call, and loses index files. The last stable offset must match a model, and a
// read_committed consumer must get exactly the committed records from any offset.
func TestTransactionsSurviveCrashes(t *testing.T) {
	eachSeed(t, 150, func(seed uint64, verbose bool) error {
		w := &transacted{machine: newMachine(seed, 13, verbose)}
		w.options = LogOptions{
			Compacted: w.rng.IntN(2) == 0, SegmentBytes: 1 << (9 + w.rng.IntN(4)), IndexIntervalBytes: testInterval,
			DeleteRetentionMillis: int64(w.rng.IntN(2)) * 60_000, WriteCaching: w.rng.IntN(3) == 0, RetentionMillis: -1, RetentionBytes: -1,
		}
		if err := w.run(3+w.rng.IntN(4), w.moment, w.operate); err != nil {
			return err
		}
		return w.checkExportable()
	})
}

// checkExportable requires that one clean shutdown completes the files that an export checks.
func (w *transacted) checkExportable() error {
	logs, err := ReadClosedLogs(w.mem, dataDir)
	for _, l := range logs {
		err = errors.Join(err, l.Err)
	}
	return err
}

// txnRecord is the only record of a batch in the model.
type txnRecord struct {
	producer int64  // 0: not transactional
	key      string // empty: a marker
	commit   bool
}

// transacted is a run of TestTransactionsSurviveCrashes.
type transacted struct {
	*machine
	log     *Log
	options LogOptions
	records []txnRecord // by offset; the last may have been lost in a crash
	bound   int64       // the high watermark
}

func (w *transacted) moment() vfstest.Rule {
	if w.rng.IntN(2) == 0 {
		return vfstest.Rule{Nth: 1 + w.rng.IntN(40), Ops: vfstest.OpRename | vfstest.OpSyncDir | vfstest.OpCreate}
	}
	return vfstest.Rule{Nth: 1 + w.rng.IntN([]int{100, 400, 1500}[w.rng.IntN(3)])}
}

func (w *transacted) operate() error {
	if err := w.spoilIndexes(); err != nil {
		return err
	}
	err := w.open(DirectoryOptions{Cleaner: CleanerOptions{DedupeBytes: compaction.SlotSize * int64(2+w.rng.IntN(16))}})
	if err == nil && !w.crashed.Load() {
		err = w.begin()
	}
	for i := 20 + w.rng.IntN(150); i > 0 && err == nil && !w.crashed.Load(); i-- {
		err = w.step()
	}
	if err != nil || w.crashed.Load() {
		return err
	}
	return w.verify()
}

// spoilIndexes sometimes removes, shortens or changes transaction index files while the log is closed.
func (w *transacted) spoilIndexes() error {
	const dir = dataDir + "/a-0"
	infos, _ := w.mem.ReadDir(dir) // the log may not exist yet
	if w.rng.IntN(3) > 0 {
		return nil
	}
	for _, info := range infos {
		if !strings.Contains(info.Name, "txnindex") || info.Size == 0 || w.rng.IntN(2) == 0 {
			continue
		}
		how, at := w.rng.IntN(3), w.rng.Int64N(info.Size)
		w.note("spoil %s: method %d at byte %d", info.Name, how, at)
		f, err := w.mem.OpenReadWrite(dir + "/" + info.Name)
		if err != nil {
			return err
		}
		switch how {
		case 0:
			err = w.mem.Remove(dir + "/" + info.Name)
		case 1:
			err = f.Truncate(at)
		default:
			_, err = f.WriteAt([]byte{0x55}, at)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (w *transacted) begin() (err error) {
	if w.log = w.dir.Log("a", 0); w.log == nil {
		if w.log, err = w.dir.Create(LogID{Topic: "a", TopicID: [16]byte{1}}, w.options); err != nil {
			return err
		}
	}
	if err := w.log.Err(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	end := w.log.End()
	if end < w.bound || end > int64(len(w.records)) {
		return fmt.Errorf("the log ends at %d; the watermark was %d and the end %d", end, w.bound, len(w.records))
	}
	w.records = w.records[:end]
	w.log.SetOptions(w.options)
	w.log.SetRetentionBound(w.bound)
	return w.verify()
}

func (w *transacted) step() error {
	w.clock.Add(time.Duration(w.rng.IntN(20)) * time.Second)
	l := w.log
	switch n := w.rng.IntN(100); {
	case n < 60:
		return w.append()
	case n < 68:
		w.dir.round()
	case n < 76:
		w.dir.checkpoints.pass(context.Background())
	case n < 84:
		w.bound = max(w.bound, l.Flushed()-w.rng.Int64N(5))
		l.SetRetentionBound(w.bound)
	case n < 91:
		return w.compact()
	case n < 94:
		to := max(w.bound, l.End()-w.rng.Int64N(20))
		w.note("truncate to %d", to)
		if err := l.TruncateTo(to); err != nil || w.crashed.Load() {
			return err
		}
		w.records = w.records[:to]
		return w.verify()
	case n < 95:
		to := l.Start() + w.rng.Int64N(w.bound-l.Start()+1)
		w.note("trim to %d", to)
		return l.TrimBefore(to)
	case n < 97:
		w.dir.sweepUp()
	default:
		return w.verify()
	}
	return nil
}

// compact runs a single pass. If its map fills up, aborted records stay in a segment that it has rewritten.
func (w *transacted) compact() error {
	p := w.log.planCleaning(w.clock.NowMillis())
	if p == nil || !w.options.Compacted {
		return nil
	}
	w.dir.cleaner.applyOptions()
	if err := w.dir.cleaner.clean(context.Background(), p); err != nil {
		return err
	}
	w.note("cleaned to %d of %d", w.log.cleaning.point.Load(), p.to)
	return w.verify()
}

func (w *transacted) append() error {
	r := txnRecord{producer: w.rng.Int64N(4), commit: w.rng.IntN(2) == 0}
	offset, now := w.log.End(), w.clock.NowMillis()
	batch := record.NewMarker(r.producer, 0, record.Marker{Commit: r.commit}, now)
	if r.producer == 0 || w.rng.IntN(5) < 3 {
		r.key = fmt.Sprint("key ", w.rng.IntN(30))
		batch = keyedBatch(r.producer, r.key, now)
	}
	w.note("append %+v at %d", r, offset)
	w.records = append(w.records, r)
	if w.rng.IntN(4) == 0 {
		batch.SetBaseOffset(offset)
		batch.SetLeaderEpoch(0)
		return w.log.AppendReplicated([]record.Batch{batch})
	}
	in := []Append{verified(w.log, batch)}
	in[0].Rules = producers.Rules{Guard: in[0].Rules.Guard, Unsequenced: true}
	return errors.Join(w.log.Append(0, in), in[0].Err)
}

// outcome returns the offset of the marker that ends a record's transaction, and whether it commits. The offset is the
// end of the log for an open transaction, and -1 for a record outside of transactions.
func (w *transacted) outcome(offset int64) (marker int64, commit bool) {
	id := w.records[offset].producer
	if id == 0 {
		return -1, true
	}
	for marker = offset; marker < int64(len(w.records)); marker++ {
		if r := w.records[marker]; r.producer == id && r.key == "" {
			return marker, r.commit
		}
	}
	return marker, false
}

func (w *transacted) lastStable(watermark int64) int64 {
	for offset, r := range w.records[:watermark] {
		if marker, _ := w.outcome(int64(offset)); r.key != "" && marker >= watermark {
			return max(int64(offset), w.log.Start())
		}
	}
	return watermark
}

func (w *transacted) verify() error {
	l := w.log
	start, end := l.Start(), l.End()
	for _, watermark := range []int64{w.bound, w.bound + w.rng.Int64N(end-w.bound+1), end} {
		if got, want := l.LastStable(watermark), w.lastStable(watermark); got != want {
			return fmt.Errorf("the last stable offset at watermark %d is %d, want %d", watermark, got, want)
		}
	}
	stable := l.LastStable(end)
	batches, err := readAll(l, start)
	if err != nil {
		return err
	}
	stored := map[int64]bool{}
	for _, b := range batches {
		stored[b.BaseOffset()] = b.Count() > 0
	}
	var committed []int64
	superseded := map[string]bool{}
	for offset := stable - 1; offset >= start; offset-- {
		key := w.records[offset].key
		if _, commit := w.outcome(offset); key == "" || !commit {
			continue
		}
		if stored[offset] {
			committed = append(committed, offset)
		} else if !superseded[key] {
			return fmt.Errorf("offset %d, the last committed record of %s, is missing", offset, key)
		}
		superseded[key] = true
	}
	slices.Reverse(committed)
	for _, from := range []int64{start, start + w.rng.Int64N(stable-start+1)} {
		maxBytes := 1 << w.rng.IntN(13)
		got, err := consumeCommitted(l, from, stable, maxBytes)
		if err != nil {
			return fmt.Errorf("read from %d: %w", from, err)
		}
		if i, _ := slices.BinarySearch(committed, from); !slices.Equal(got, committed[i:]) {
			return fmt.Errorf("from %d in fetches of %d bytes, a consumer got\n%v, want\n%v", from, maxBytes, got, committed[i:])
		}
	}
	return nil
}
