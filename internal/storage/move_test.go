package storage

import (
	"errors"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestAMoveKeepsARepairOfCopiedBytes(t *testing.T) {
	healthy, size := twelveBatches(t)
	intact := reopened(t, healthy)
	mem, _ := twelveBatches(t)
	noError(t, overwrite(mem, at(8, logSuffix), func(p []byte) { p[size-1] ^= 1 }))
	l := reopened(t, mem)
	if len(unreadableOffsets(t, l, intact)) == 0 {
		t.Fatal("the log is not corrupt")
	}
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error { return nil })
	noError(t, err)
	noError(t, l.Repair(t.Context(), sourcesOf(intact)))
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if lost := unreadableOffsets(t, moved, intact); lost != nil {
		t.Errorf("the moved log has corrupt offsets %v", lost)
	}
}

func TestAMoveStopsCopyingADeletedLog(t *testing.T) {
	mem, _ := twelveBatches(t)
	l := reopened(t, mem)
	l.SetOptions(LogOptions{FileDeleteDelay: time.Hour})
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	if _, err = move.Copy(t.Context(), l, func(int) error { return l.dir.Delete(l) }); !errors.Is(err, ErrClosed) {
		t.Errorf("the copy ended with %v", err)
	}
}
