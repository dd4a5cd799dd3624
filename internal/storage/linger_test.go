package storage

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

const testLinger = 10 * time.Millisecond

func TestRoundsLingerUnderScatteredLoad(t *testing.T) {
	const appends = 1000
	for _, c := range []struct {
		name               string
		pause              time.Duration
		scattered, caching bool
		least, most        int // commits of the WAL
	}{
		{name: "scattered", pause: 500 * time.Microsecond, scattered: true, least: 50, most: 120},
		{name: "low rate", pause: 3 * time.Millisecond, scattered: true, least: appends * 8 / 10, most: appends},
		{name: "not scattered", pause: 500 * time.Microsecond, least: appends * 8 / 10, most: appends},
		{name: "write caching", pause: 200 * time.Microsecond, caching: true, least: 1, most: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWALFixture(t)
			w.dir.committer.linger.interval = testLinger
			for i := range 4 {
				w.write(1, createLog(t, w.dir, strings.Repeat("t", 6+i), LogOptions{WriteCaching: c.caching}))
			}
			mustFlush(t, w.dir)
			commits, logs := w.fs.Inject(vfs.Rule{Ops: vfs.OpSync, Path: wal.FileName}), w.dir.Logs()[2:]
			go w.dir.committer.run(t.Context())
			for i := range appends {
				mustAppend(t, logs[i%len(logs)], 0, simpleBatch(1, 8))
				if c.scattered {
					w.dir.NoteScattered(1)
				}
				time.Sleep(c.pause)
			}
			time.Sleep(maxLingerCredit)
			if n := commits.Fired(); n < c.least || n > c.most {
				t.Errorf("%s: %d commits for %d appends, want %d to %d", c.name, n, appends, c.least, c.most)
			}
			if got := w.dir.Linger(); got != 0 {
				t.Errorf("%s: rounds linger for %v after the load", c.name, got)
			}
		})
	}
}

func TestLargeRoundEndsLingering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWALFixture(t)
		w.dir.committer.linger.interval = testLinger
		w.dir.NoteScattered(1000)
		w.write(1, w.other)
		if got := w.dir.Linger(); got != testLinger {
			t.Fatalf("rounds linger for %v after a small round, want %v", got, testLinger)
		}
		mustAppend(t, w.other, w.epoch, simpleBatch(1, largeRound))
		w.dir.round()
		if got := w.dir.Linger(); got != 0 {
			t.Errorf("rounds linger for %v after a large round", got)
		}
	})
}
