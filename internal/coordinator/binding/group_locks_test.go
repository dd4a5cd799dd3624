package binding

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAGroupsLockDelaysOnlyThatGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks groupLocks
		lock := func(groupID string) (func(), error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return locks.lock(ctx, groupID)
		}
		unlock, err := lock("reset")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := lock("other"); err != nil {
			t.Fatalf("another group waits: %v", err)
		}
		if _, err := lock("reset"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("a second lock of the group returns %v, want a timeout", err)
		}
		time.AfterFunc(time.Second, unlock)
		if _, err := lock("reset"); err != nil {
			t.Fatalf("the released lock is not acquired: %v", err)
		}
	})
}
