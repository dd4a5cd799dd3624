package kafkadata

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestOldFormatInsideAFlushedSegment(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batches(0, 10)...)
	log := []byte(f.read(ordersFile(0, logSuffix)))
	copy(log[len(batch(0)):], oldMessage(2, 1))
	f.write(ordersFile(0, logSuffix), string(log))
	f.wantError(must(Check(f.Context(), f.fs, Options{Dirs: f.dirs, NodeID: 1, Verify: true})).Findings.Err(), "message formats")

	f.mustImport()
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	if got, err := describe(l); err == nil {
		t.Errorf("a read skipped the message: %s", got)
	}
}

// A mirror stops at these formats too, so it is no remedy.
func TestOldFormatIsLeftToMirrorMaker(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write(ordersFile(0, logSuffix), oldMessage(0, 0)+string(batch(4)))
	_, err := f.tryImport()
	f.wantError(err, "copy the topic with MirrorMaker")
}

// racingFS calls a function before the first opening of a file.
type racingFS struct {
	vfs.FS
	before map[string]func()
}

func (r racingFS) Open(name string) (vfs.File, error) {
	if change := r.before[name]; change != nil {
		delete(r.before, name)
		change()
	}
	return r.FS.Open(name)
}

func TestCheckDuringACompaction(t *testing.T) {
	for _, bases := range [][2]int64{{10, 12}, {4, 12}} { // the first segment shrinks or grows
		f := newFixture(t)
		f.threeSegments()
		f.killed(12)
		running := racingFS{f.fs, map[string]func(){f.path(ordersFile(0, logSuffix)): func() {
			f.remove(ordersFile(6, logSuffix))
			f.segment(0, batches(bases[0], bases[1])...)
		}}}
		f.ok(must(Check(f.Context(), running, Options{Dirs: f.dirs, NodeID: 1})).Findings.Err())
	}
}
