package storage

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// The scrub continues after a corrupt batch, and covers the active segment.
func TestScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		l, size, _ := segmented(t, mem)
		l.SetReplicated(true)
		mustFlush(t, l.dir)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			l.dir.runScrub(ctx)
			close(ended)
		}()
		time.Sleep(scrubAfter + time.Minute)
		synctest.Wait()
		if told := l.Unreadable(); told != nil {
			t.Errorf("sound records: %v", told)
		}
		flip(t, mem, "data/orders-0/00000000000000000024.log", 2*size+80)
		flip(t, mem, "data/orders-0/00000000000000000036.log", 3*size+7)
		time.Sleep(scrubEvery + scrubAfter)
		synctest.Wait()
		if found := l.Corruptions(); len(found) != 2 || found[0].Offsets() != "offset 26" || found[1].Offsets() != "offset 39" {
			t.Errorf("found %+v, want offsets 26 and 39", found)
		}
		stop()
		<-ended
	})
}

func TestScrubCoversALogThatArrivesBetweenRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, size := twelveBatches(t)
		noError(t, overwrite(mem, at(8, logSuffix), func(p []byte) { p[size-1] ^= 1 }))
		l, to := reopened(t, mem), memDirectory(t, vfstest.NewMem())
		var scrub sync.WaitGroup
		scrub.Go(func() { to.runScrub(t.Context()) })
		t.Cleanup(scrub.Wait)
		time.Sleep(scrubAfter + time.Minute)
		move, err := to.BeginMove(l.ID())
		noError(t, err)
		moved, err := move.Finish(t.Context(), l)
		noError(t, err)
		time.Sleep(scrubAfter + time.Minute)
		if !moved.NeedsRepair() {
			t.Error("the scrub has skipped the log")
		}
	})
}
