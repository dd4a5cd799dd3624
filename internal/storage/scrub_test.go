package storage

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A bit flips in a record that nobody reads any more. The others are sound, and so is what is not finished.
func TestScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		l, size, _ := segmented(t, mem)
		l.SetReplicated(true)
		mustFlush(t, l.dir)
		var told error
		l.dir.onDamage = func(_ *Log, err error) { told = err }
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			l.dir.runScrub(ctx)
			close(ended)
		}()
		time.Sleep(scrubAfter + time.Minute)
		synctest.Wait()
		if told != nil {
			t.Errorf("sound records: %v", told)
		}
		flip(t, mem, "data/orders-0/00000000000000000024.log", 2*size+80)
		time.Sleep(scrubEvery)
		synctest.Wait()
		var damage *CorruptionError
		if !errors.As(told, &damage) || damage.Offset != 26 {
			t.Errorf("a flipped bit at offset 26: %v", told)
		}
		stop()
		<-ended
	})
}
