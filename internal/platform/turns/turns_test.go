package turns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

// An address that asks for much waits for itself: one that asks once is next but one.
func TestAddressesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := New(1)
		if _, err := turns.Take(t.Context(), "first"); err != nil {
			t.Fatal(err)
		}
		var served []string
		ask := func(from string) {
			go func() {
				if _, err := turns.Take(t.Context(), from); err != nil {
					t.Error(err)
				}
				served = append(served, from)
				turns.Give()
			}()
			synctest.Wait()
		}
		for range 4 {
			ask("10.0.0.1")
		}
		ask("10.0.0.2")
		ask("2001:db8::1")
		ask("2001:db8::2") // the same network
		turns.Give()
		synctest.Wait()
		want := []string{"10.0.0.1", "10.0.0.2", "2001:db8::1", "10.0.0.1", "2001:db8::2", "10.0.0.1", "10.0.0.1"}
		if !slices.Equal(served, want) {
			t.Errorf("served %v, want %v", served, want)
		}
		wantIdle(t, turns, 1)
	})
}

func wantIdle(t *testing.T, turns *Turns, free int) {
	t.Helper()
	if turns.free != free || len(turns.queues) != 0 || len(turns.order) != 0 {
		t.Errorf("%d turns are free, %d queues, %d in order; want %d and none", turns.free, len(turns.queues), len(turns.order), free)
	}
}

func TestWhoGivesUpLeavesNoTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := New(2)
		for range 2 {
			if _, err := turns.Take(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
		}
		gone := errors.New("gone")
		ctx, cancel := context.WithCancelCause(t.Context())
		ended := make(chan error, 20)
		for i := range 20 {
			go func() {
				_, err := turns.Take(ctx, fmt.Sprint(i%3))
				ended <- err
			}()
		}
		synctest.Wait()
		turns.Give()
		synctest.Wait()
		cancel(gone)
		given := 0
		for range 20 {
			if err := <-ended; err == nil {
				given++
				turns.Give()
			} else if !errors.Is(err, gone) {
				t.Error(err)
			}
		}
		if given != 1 {
			t.Errorf("%d had a turn, want 1", given)
		}
		turns.Give()
		wantIdle(t, turns, 2)
	})
}

func TestQueuesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := New(1)
		if _, err := turns.Take(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range maxWaiting {
			go func() { _, _ = turns.Take(ctx, "a") }()
		}
		synctest.Wait()
		if _, err := turns.Take(t.Context(), "a"); !errors.Is(err, ErrCrowded) {
			t.Errorf("one more: %v", err)
		}
		cancel()
		synctest.Wait()
		turns.Give()
		wantIdle(t, turns, 1)
	})
}
