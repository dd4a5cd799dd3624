package storage

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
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
