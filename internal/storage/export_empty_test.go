package storage

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// failingSync fails the directory syncs after a number of them.
type failingSync struct {
	vfs.FS
	left int
}

func (f *failingSync) SyncDir(name string) error {
	f.left--
	if f.left < 0 {
		return syscall.EIO
	}
	return f.FS.SyncDir(name)
}

// exportedLayout describes each segment: its batches as offset@epoch, its time entries, and its transaction index.
func exportedLayout(t *testing.T, fsys vfs.FS) string {
	t.Helper()
	var out strings.Builder
	c := closedFiles{fs: fsys, dir: dataDir + "/orders-0"}
	files, err := listSegments(fsys, c.dir)
	for _, s := range files {
		fmt.Fprintf(&out, "[%d:", s.base)
		walkErr := c.walkHeaders(s, 0, func(b *segment.Batch) { fmt.Fprintf(&out, " %d@%d", b.Header.BaseOffset(), b.Header.LeaderEpoch()) })
		times, timesErr := c.read(c.path(s.base, timeIndexSuffix))
		for _, e := range segment.DecodeTimeEntries(times) {
			fmt.Fprintf(&out, " %dms@%d", e.Timestamp, s.base+int64(e.Rel))
		}
		aborts, abortsErr := c.read(c.path(s.base, txnIndexSuffix))
		fmt.Fprintf(&out, "%s]", aborts)
		err = cmp.Or(err, walkErr, timesErr, abortsErr)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestAnExportConvertsEmptyBatchesForKafka(t *testing.T) {
	marker := func(offset int64) []byte {
		b := record.NewMarker(1, 0, record.Marker{}, 1000)
		b.SetFrame(offset, 2)
		return b
	}
	empty := func(offset int64, epoch int32) []byte { return record.Empty(offset, offset, epoch) }
	const far = math.MaxInt32 + 1
	for name, c := range map[string]struct {
		files              map[string][]byte
		start, active, end int64
		want               string
	}{
		"segments without records": {
			files: map[string][]byte{
				at(0, logSuffix): empty(3, 1), at(4, logSuffix): empty(4, 1), at(5, logSuffix): marker(5),
				at(5, timeIndexSuffix): segment.EncodeTimeEntries([]segment.TimeEntry{{Timestamp: 1000}}), at(5, txnIndexSuffix): []byte(" aborts"),
				at(6, logSuffix): empty(7, 2), at(8, logSuffix): marker(8),
			},
			active: 8, end: 9, want: "[0: 5@2 1000ms@5 aborts][6: 7@2 0ms@7][8: 8@2 1000ms@8][9:]",
		},
		"the end of the log": {
			files:  map[string][]byte{at(0, logSuffix): marker(0), at(1, logSuffix): empty(4, 2)},
			active: 5, end: 5, want: "[0: 0@2 1000ms@0][1: 4@2 0ms@4][5:]",
		},
		"a log without records": {
			files:  map[string][]byte{at(0, logSuffix): empty(0, 1), at(1, logSuffix): slices.Concat(empty(2, 1), empty(4, 2))},
			active: 5, end: 5, want: "[0: 4@2]",
		},
		"after deleted records": {
			files: map[string][]byte{at(0, logSuffix): marker(0), at(1, logSuffix): empty(4, 2), at(5, logSuffix): marker(5)},
			start: 1, active: 5, end: 6, want: "[0: 0@2 1000ms@0][1: 5@2 1000ms@5][6:]",
		},
		"beyond the range of a segment": {
			files:  map[string][]byte{at(0, logSuffix): empty(far-1, 2), at(far, logSuffix): marker(far)},
			active: far, end: far + 1, want: "[0: 2147483647@2 0ms@2147483647][2147483648: 2147483648@2 1000ms@2147483648][2147483649:]",
		},
		"no leader epoch": {
			files: map[string][]byte{at(0, logSuffix): slices.Concat(empty(1, -1), empty(2, -1), empty(3, 1), marker(4))},
			end:   5, want: "[0: 1@0 2@0 3@1 4@2 1000ms@4][5:]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := ClosedLog{ID: LogID{Topic: "orders"}, Start: c.start, Active: c.active, End: c.end}
			for syncs, interrupted := 0, true; interrupted; syncs++ {
				fsys := vfstest.NewMem()
				err := vfs.MkdirAllDurable(fsys, dataDir+"/orders-0")
				for file, content := range c.files {
					err = cmp.Or(err, vfs.ReplaceFileDurable(fsys, file, content))
				}
				interrupted = l.Export(&failingSync{FS: fsys, left: syncs}, dataDir) != nil
				fsys = fsys.Crash(rand.New(rand.NewPCG(uint64(syncs), 0)))
				if interrupted {
					err = cmp.Or(err, l.Export(fsys, dataDir))
				}
				if got := exportedLayout(t, fsys); err != nil || got != c.want {
					t.Fatalf("after a crash at sync %d: got %s, want %s; error %v", syncs, got, c.want, err)
				}
			}
		})
	}
}
