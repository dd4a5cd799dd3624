package wal

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

var orders = Key{Topic: "orders", Partition: 7}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T, size int64) *Log {
	t.Helper()
	mem := vfstest.NewMem()
	w := New(Options{FS: mem, Dir: ".", Size: size, MaxFrame: 1 << 20, MaxHeld: 1000, Replace: func(name string, p []byte) error {
		return vfs.ReplaceFile(mem, name, p)
	}})
	must(t, w.Prepare())
	return w
}

// commit writes a frame with one entry.
func commit(t *testing.T, w *Log, key Key, end int64, data []byte) {
	t.Helper()
	if !w.Add(&Entry{Key: key, End: end, Data: data}) {
		t.Fatalf("no room for entry %d", end)
	}
	must(t, w.Commit())
}

func wantEntries(t *testing.T, w *Log, wantErr error, want ...int64) {
	t.Helper()
	var got []int64
	err := Scan(w.opts.FS, ".", func(_ int64, e *Entry) { got = append(got, e.End) })
	if !errors.Is(err, wantErr) || !slices.Equal(got, want) {
		t.Fatalf("entries %v and error %v, want %v and %v", got, err, want, wantErr)
	}
}

func flip(t *testing.T, w *Log, name string, at int) {
	t.Helper()
	p, err := vfs.ReadFile(w.opts.FS, name)
	must(t, err)
	p[at] ^= 1
	must(t, w.opts.Replace(name, p))
}

func TestFormat(t *testing.T) {
	e := Entry{Key: orders, TopicID: [16]byte{0: 0xaa, 15: 0xbb}, Segment: 1, Position: 2, End: 3, Data: []byte{0xff}}
	frame := finishFrame(e.appendTo(make([]byte, frameHeaderSize)), 0x5a17, 0x2000)
	const want = "0000004d" + "0000000000005a17" + "0000000000002000" + "aa0000000000000000000000000000bb" + "00000007" +
		"0000000000000001" + "00000002" + "0000000000000003" + "00000001" + "0006" + "6f7264657273" + "ff"
	if got := hex.EncodeToString(bytes.TrimRight(frame[4:], "\x00")); got != want || len(frame) != 4096 {
		t.Errorf("a frame of %d bytes:\n%s, want\n%s", len(frame), got, want)
	}
	c := checkpoint{ring: ring{salt: 0x5a17, size: 64 << 20, start: 8192}, revoked: map[Key]int64{orders: 12289}, end: 16384}
	if got := string(c.encode()); got != "chronik wal 1 salt 5a17 size 67108864 start 8192\n@end 0 16384\norders 7 12289\ncrc32c 4a27b477\n" {
		t.Errorf("checkpoint file:\n%s", got)
	}
}

func TestFramesOfEarlierLapsAreIgnored(t *testing.T) {
	w := create(t, minSize)
	for i := range int64(50) {
		commit(t, w, orders, i, make([]byte, i%3*blockSize)) // some frames wrap around
		wantEntries(t, w, nil, i)
		w.Release(orders)
		must(t, w.Revoke(orders))
		wantEntries(t, w, nil)
	}
}

func TestRecordsThatLookLikeFramesAreIgnored(t *testing.T) {
	w := create(t, minSize)
	e := Entry{Key: orders, End: 99}
	lookalike := finishFrame(e.appendTo(make([]byte, frameHeaderSize)), w.ring.salt+1, blockSize)
	commit(t, w, orders, 1, append(make([]byte, blockSize-frameHeaderSize-e.size()), lookalike...))
	flip(t, w, FileName, 0)
	wantEntries(t, w, nil)
}

func TestTornWriteOrCorruption(t *testing.T) {
	w := create(t, minSize)
	for i := range int64(3) {
		commit(t, w, orders, i, []byte("data"))
	}
	for at := range frameHeaderSize + entryHeaderSize + len("ordersdata") {
		flip(t, w, FileName, 2*blockSize+at)
		wantEntries(t, w, nil, 0, 1)
		if err := w.Replay(orders, func(int64, *Entry) {}); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the writer knows that the last frame was committed, but got %v", err)
		}
		flip(t, w, FileName, 2*blockSize+at)

		flip(t, w, FileName, blockSize+at)
		wantEntries(t, w, ErrCorrupt, 0, 2)
		flip(t, w, FileName, blockSize+at)
	}
	flip(t, w, CheckpointName, 22)
	wantEntries(t, w, ErrCorrupt)
	flip(t, w, CheckpointName, 22)
	must(t, w.opts.FS.Remove(FileName))
	wantEntries(t, w, ErrCorrupt)
}

func TestRevokeSparesHeldEntries(t *testing.T) {
	w := create(t, minSize)
	commit(t, w, Key{Topic: "other"}, 1, nil)
	commit(t, w, orders, 2, nil)
	w.Release(orders)
	commit(t, w, orders, 3, nil)
	must(t, w.Revoke(orders))
	must(t, w.Close())
	wantEntries(t, w, nil, 1, 3)
}

func TestWriteBackKeepsUpInSmallSteps(t *testing.T) {
	const size, partitions = 256 * blockSize, 100
	w := create(t, size)
	syncs := 0
	for i := range int64(4 * size / blockSize) {
		due := w.Due()
		syncs += len(due)
		if len(due) > 2 {
			t.Fatalf("%d partitions are due in one round", len(due))
		}
		for _, key := range due {
			w.Release(key)
		}
		for p := range int64(9) {
			w.Add(&Entry{Key: Key{"t", int32((i*9 + p) % partitions)}})
		}
		commit(t, w, orders, i, nil)
		must(t, w.Reclaim())
	}
	if info, _ := w.opts.FS.Stat(FileName); info.Size != size || syncs > 7*partitions {
		t.Errorf("after four laps: %d bytes, want %d; %d syncs of %d partitions", info.Size, size, syncs, partitions)
	}
}

func TestCommitsDoNotGrowAFileThatGrowsAhead(t *testing.T) {
	const size = 4 << 20
	w := create(t, size)
	length := func() int64 {
		info, err := w.opts.FS.Stat(FileName)
		must(t, err)
		return info.Size
	}
	var want []int64
	for i := range int64(size/blockSize - 1) {
		before := length()
		commit(t, w, orders, i, nil)
		want = append(want, i)
		if length() != before {
			t.Fatalf("commit %d grew the file from %d to %d bytes", i, before, length())
		}
		if w.ShouldGrow() { // a busy writer has time for only one step
			must(t, w.GrowAhead())
		}
		if limit := min(before+aheadStep, max(minSize, 4*w.end)); length() > limit {
			t.Fatalf("after commit %d, the file has %d bytes, want at most %d", i, length(), limit)
		}
	}
	if w.ShouldGrow() || length() != size {
		t.Errorf("after a lap, the file has %d bytes, and ShouldGrow is %v", length(), w.ShouldGrow())
	}
	wantEntries(t, w, nil, want...)
}
