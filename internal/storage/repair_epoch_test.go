package storage

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestRepairLastEpoch(t *testing.T) {
	const current, raised = 3, 1<<16 + 2
	for _, c := range []struct {
		epochs []int32
		want   error
	}{
		{[]int32{2, raised}, nil},
		{[]int32{raised}, nil},
		{[]int32{2, raised, raised}, ErrFencedEpoch}, // two batches show that the log is newer than the metadata
		{[]int32{current + 1, raised}, ErrFencedEpoch},
	} {
		mem := vfstest.NewMem()
		l := createLog(t, memDirectory(t, mem), "orders", LogOptions{})
		for _, epoch := range c.epochs {
			mustAppend(t, l, epoch, simpleBatch(1, 16))
		}
		noError(t, l.dir.Close(t.Context()))
		l = reopened(t, mem)
		noError(t, l.RepairLastEpoch(current))
		for _, l := range []*Log{l, reopened(t, mem)} {
			if err := l.BeginEpoch(current); !errors.Is(err, c.want) || firstAt(l, l.End()-1) == nil {
				t.Errorf("epochs %v: %v, want %v; unreadable: %v", c.epochs, err, c.want, l.Unreadable())
			}
		}
	}
}
