package storage

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

const walCheckpointPath = dataDir + "/" + wal.CheckpointName

// worstCrash returns a disk that has lost all unsynced records and the flushed offsets. change then edits one file,
// and deletes it by returning nil.
func (w *walFixture) worstCrash(path string, change func([]byte) []byte) *vfstest.Mem {
	w.t.Helper()
	mem := w.crashed(0)
	edit := func(path string, change func([]byte) []byte) {
		if p := change(fileContent(w.t, mem, path)); p == nil {
			w.must(mem.Remove(path))
		} else {
			w.must(vfs.ReplaceFileDurable(mem, path, p))
		}
	}
	for _, l := range w.dir.Logs() {
		if s := l.active(); s.size > 0 {
			edit(s.path(logSuffix), func(p []byte) []byte { return p[:s.synced] })
		}
	}
	edit(dataDir+"/"+flushedName, deleteFile)
	edit(path, change)
	return mem
}

func deleteFile([]byte) []byte { return nil }

func flipBit(at, bit int) func([]byte) []byte {
	return func(p []byte) []byte { p[at] ^= 1 << bit; return p }
}

func zeroBytes(from, to int) func([]byte) []byte {
	return func(p []byte) []byte { clear(p[from:to]); return p }
}

func keepBytes(n int) func([]byte) []byte { return func(p []byte) []byte { return p[:n] } }

func TestWALSalvage(t *testing.T) {
	const from1, from2 = "any records from offset 1 on", "any records from offset 2 on"
	w := newWALFixture(t)
	w.write(1, w.Log)
	for _, c := range []struct {
		name, path string
		change     func([]byte) []byte
		a, other   string // what each log has lost
	}{
		{"corrupt checkpoint", walCheckpointPath, flipBit(22, 0), "", ""},
		{"empty checkpoint", walCheckpointPath, keepBytes(0), "", ""},
		{"no checkpoint", walCheckpointPath, deleteFile, "", ""},
		{"lost entry", walPath, zeroBytes(88, 96), "offsets 1 to 1", ""},
		{"lost frame", walPath, zeroBytes(4096, 8192), "offsets 2 to 2", from2},
		{"truncated between frames", walPath, keepBytes(4096), from2, from2},
		{"truncated in a frame", walPath, keepBytes(4096 + 50), from2, from2},
		{"empty WAL", walPath, keepBytes(0), from1, from1},
		{"no WAL", walPath, deleteFile, from1, from1},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem := w.worstCrash(c.path, c.change)
			before, _ := vfs.ReadFile(mem, walPath)
			memDirectory(t, mem)
			if kept, _ := vfs.ReadFile(mem, walPath+".1.corrupt"); !bytes.Equal(kept, before) {
				t.Error("the old WAL was not kept")
			}
			d := memDirectory(t, mem.Kill()) // a restart must not hide the loss
			for topic, loss := range map[string]string{"a": c.a, "other": c.other} {
				l := d.Log(topic, 0)
				if loss == "" {
					if want := w.dir.Log(topic, 0).End(); l.Err() != nil || l.End() != want {
						t.Errorf("%s ends at %d, want %d; error %v", l, l.End(), want, l.Err())
					}
				} else if !errors.Is(l.Err(), ErrIncomplete) || !strings.HasSuffix(l.Err().Error(), "lost "+loss) {
					t.Errorf("%s has the error %v, want the loss of %s", l, l.Err(), loss)
				} else if l = d.Reopen(l); l.Err() != nil || l.End() == 0 {
					t.Errorf("as a follower, %s ends at %d; error %v", l, l.End(), l.Err())
				}
			}
		})
	}
}

func TestWALCorrectsAFlippedBit(t *testing.T) {
	w := newWALFixture(t)
	for at := range 280 { // all fields of the first and the last frame
		w.wantSame(memDirectory(t, w.worstCrash(walPath, flipBit(at, at%8))))
		w.wantSame(memDirectory(t, w.worstCrash(walPath, flipBit(4096+at, at%7))))
	}
}

func TestWALWithoutItsCheckpointUndoesNothing(t *testing.T) {
	for name, change := range map[string]func(*walFixture){
		"several laps": func(w *walFixture) { w.write(2*walFrames+3, w.Log, w.other) },
		"compaction":   func(w *walFixture) { w.clean() },
		"truncation, then the WAL": func(w *walFixture) {
			w.must(w.TruncateTo(1))
			w.write(1, w.Log)
		},
		"truncation, then a sync": func(w *walFixture) {
			w.must(w.TruncateTo(1))
			w.dir.committer.walEnabled.Store(false)
			w.epoch++
			w.write(1, w.Log)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWALFixture(t)
			change(w)
			mem := w.worstCrash(walCheckpointPath, deleteFile)
			plan, err := PlanWALSalvage(mem, dataDir)
			w.must(err)
			for _, l := range plan.Logs { // recovery could drop a revoked batch again, and hide a wrong plan
				if end := w.dir.Log(l.ID.Topic, 0).End(); l.End > end {
					t.Errorf("the plan restores %s up to offset %d, but it ends at %d", l.ID, l.End, end)
				}
			}
			w.wantSame(memDirectory(t, mem))
		})
	}
}

// A last frame that the disk has lost looks like a torn write. Only the flushed offsets reveal it.
func TestWALLossOfTheLastFrameIsDetected(t *testing.T) {
	w := newWALFixture(t)
	w.dir.checkpoints.pass(t.Context())
	w.must(w.active().open.Truncate(w.active().synced))
	w.must(w.active().open.Datasync())
	for seed := range uint64(10) {
		mem := w.crashed(seed)
		w.must(vfs.ReplaceFileDurable(mem, walPath, zeroBytes(4096, 8192)(fileContent(t, mem, walPath))))
		if err := memDirectory(t, mem).Log("a", 0).Err(); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("a log that lost flushed records has the error %v", err)
		}
	}
}
