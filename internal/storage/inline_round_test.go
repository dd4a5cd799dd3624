package storage

import (
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestOnlyQuickRoundsRunInline(t *testing.T) {
	for _, c := range []struct {
		name   string
		before func(*walFixture)
		inline bool
	}{
		{"quick", func(*walFixture) {}, true},
		{"slow disk", func(w *walFixture) {
			w.fs.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 2 * quickRound})
			w.write(1, w.other)
		}, false},
		{"large appends", func(w *walFixture) {
			mustAppend(w.t, w.other, w.epoch, simpleBatch(1, smallFlush))
			w.dir.round()
		}, false},
		{"write caching", func(w *walFixture) {
			mustAppend(w.t, createLog(w.t, w.dir, "cached", LogOptions{WriteCaching: true}), 0, simpleBatch(1, 10))
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWALFixture(t) // its committer does not run
			c.before(w)
			mustAppend(t, w.other, w.epoch, simpleBatch(1, 10))
			<-w.dir.committer.wake
			w.dir.RunRound()
			if inline := w.other.Flushed() == w.other.End(); inline != c.inline {
				t.Errorf("%s: flushed inline: %t, want %t", c.name, inline, c.inline)
			}
			if len(w.dir.committer.wake) == 0 {
				t.Errorf("%s: the committer was not woken for the flush or the write-back", c.name)
			}
		})
	}
}
