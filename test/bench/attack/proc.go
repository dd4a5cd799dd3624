package attack

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// settled waits until the resident memory of a process has stopped to fall or rise by more than 1 % a second, at
// most half a minute, and returns it.
func settled(ctx context.Context, pid int) (int64, error) {
	last, err := rig.Resident(pid)
	for range 30 {
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-time.After(time.Second):
		}
		now, err := rig.Resident(pid)
		if err != nil {
			return 0, err
		}
		if d := now - last; d < now/100 && -d < now/100 {
			return now, nil
		}
		last = now
	}
	return last, err
}
