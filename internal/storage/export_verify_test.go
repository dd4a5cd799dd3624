package storage

import (
	"errors"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// indexedLog returns a closed log with 20 batches of two records, and with index entries for every third batch.
func indexedLog(t *testing.T) *vfstest.Mem {
	t.Helper()
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{IndexIntervalBytes: 400})
	for i := range 20 {
		mustAppend(t, l, 2, makeBatch(batchSpec{records: 2, valueSize: 40, timestamp: int64(10 * i), pid: 4, seq: int32(2 * i)}))
	}
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return fsys
}

func verifyClosed(t *testing.T, fsys *vfstest.Mem) error {
	t.Helper()
	return ReadLayouts(fsys, dataDir).VerifyClosed(t.Context(), closedLog(t, fsys))
}

func TestVerifyClosedFindsEveryCorruptByteOfAnInnerBatch(t *testing.T) {
	fsys := indexedLog(t)
	size := int64(len(fileContent(t, fsys, at(0, logSuffix))) / 20)
	for pos := size; pos < 2*size; pos++ {
		flip(t, fsys, at(0, logSuffix), pos)
		err := verifyClosed(t, fsys)
		if bad, ok := errors.AsType[*segment.RangeError](err); !ok || bad.From != 2 || bad.To != 4 {
			t.Errorf("a flip in byte %d gives the error %v, want offsets 2 to 3", pos, err)
		}
		flip(t, fsys, at(0, logSuffix), pos)
	}
	if err := verifyClosed(t, fsys); err != nil {
		t.Errorf("the intact log gives the error %v", err)
	}
}

func TestVerifyClosedFindsMisleadingIndexEntries(t *testing.T) {
	for name, c := range map[string]struct {
		suffix  string
		pos, by int
		want    error
	}{
		"lower offset":           {indexSuffix, 3, -2, ErrMisleadingIndex},
		"higher offset":          {indexSuffix, 3, 2, nil},
		"inside a batch":         {indexSuffix, 7, 1, ErrMisleadingIndex},
		"earlier timestamp":      {timeIndexSuffix, 7, -15, ErrMisleadingIndex},
		"later offset of a time": {timeIndexSuffix, 11, 4, ErrMisleadingIndex},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := indexedLog(t)
			if err := overwrite(fsys, at(0, c.suffix), func(p []byte) { p[c.pos] += byte(c.by) }); err != nil {
				t.Fatal(err)
			}
			if err := verifyClosed(t, fsys); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if err := errors.Join(fsys.Remove(at(0, indexSuffix)), fsys.Remove(at(0, timeIndexSuffix)), verifyClosed(t, fsys)); err != nil {
				t.Errorf("without the indexes: %v", err)
			}
		})
	}
}

// Kafka expires a segment by its last time entry, and skips it in a lookup of any later time.
func TestAnExportLeavesTheGreatestTimestampInTheTimeIndex(t *testing.T) {
	want := segment.TimeEntry{Timestamp: 900, Rel: 2}
	for name, c := range map[string]struct {
		index   []segment.TimeEntry // replaces the index of the sealed segment
		kafkaJS []int64             // the offsets of its batches
		active  bool
		blocks  bool
	}{
		"intact":                     {},
		"intact and active":          {active: true},
		"truncated":                  {index: []segment.TimeEntry{{Timestamp: 200, Rel: 1}}, blocks: true},
		"too early":                  {index: []segment.TimeEntry{{Timestamp: 800, Rel: 2}}, blocks: true},
		"too late":                   {index: []segment.TimeEntry{{Timestamp: 1900, Rel: 2}}, blocks: true},
		"lower offset":               {index: []segment.TimeEntry{{Timestamp: 900, Rel: 0}}, blocks: true},
		"KafkaJS at the end":         {kafkaJS: []int64{1, 2, 3, 4}},
		"KafkaJS inside":             {kafkaJS: []int64{2}, blocks: true},
		"KafkaJS inside, and active": {kafkaJS: []int64{2}, active: true, blocks: true},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{IndexIntervalBytes: 1})
			for i, timestamp := range []int64{100, 200, 900, 150, 150} {
				b := record.NewBuilder()
				if slices.Contains(c.kafkaJS, int64(i)) {
					b.ProducerEpoch = 0
				}
				b.Add(timestamp, nil, []byte("value"))
				batch, err := b.Build()
				if err != nil {
					t.Fatal(err)
				}
				mustAppend(t, l, 1, batch)
			}
			l.seal(l.active(), 0, func() bool { return !c.active })
			err := d.Close(t.Context())
			if c.index != nil {
				err = errors.Join(err, vfs.ReplaceFile(fsys, at(0, timeIndexSuffix), segment.EncodeTimeEntries(c.index)))
			}
			if c.blocks {
				if err := verifyClosed(t, fsys); !errors.Is(err, ErrMisleadingIndex) {
					t.Errorf("got %v, want %v", err, ErrMisleadingIndex)
				}
				err = errors.Join(err, fsys.Remove(at(0, indexSuffix)), fsys.Remove(at(0, timeIndexSuffix)))
			}
			if err := errors.Join(err, verifyClosed(t, fsys), closedLog(t, fsys).Export(fsys, dataDir)); err != nil {
				t.Fatal(err)
			}
			got := segment.DecodeTimeEntries(fileContent(t, fsys, at(0, timeIndexSuffix)))
			if len(got) == 0 || got[len(got)-1] != want {
				t.Errorf("the time index is %v, want the last entry %v", got, want)
			}
		})
	}
}
