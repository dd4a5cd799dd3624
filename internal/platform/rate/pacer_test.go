package rate

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow Pacer
		began := time.Now()
		for range 10 {
			if err := slow.Pay(t.Context(), 500, 1000); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took < 4900*time.Millisecond || took > 5100*time.Millisecond {
			t.Errorf("5000 bytes at 1000 a second took %v", took)
		}
		time.Sleep(time.Hour) // an unused allowance is lost
		began = time.Now()
		_ = slow.Pay(t.Context(), 1000, 1000)
		if took := time.Since(began); took < 900*time.Millisecond {
			t.Errorf("1000 bytes at 1000 a second took %v", took)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := slow.Pay(ctx, 1_000_000, 1000); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestAdmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow Pacer
		began := time.Now()
		for _, want := range []time.Duration{0, 5 * time.Second, 10 * time.Second} {
			err := slow.Admit(t.Context(), 5000, func() int64 { return 1000 })
			if got := time.Since(began); err != nil || got != want {
				t.Errorf("admitted after %v with error %v, want %v", got, err, want)
			}
		}
	})
}

func TestAWaitingTransferFollowsANewRate(t *testing.T) {
	for perSecond, want := range map[int64]time.Duration{10_000: time.Second, 100: 100 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var p Pacer
			began := time.Now()
			for _, limit := range []int64{1000, perSecond} {
				if err := p.Admit(t.Context(), 10_000, func() int64 { return limit }); err != nil {
					t.Fatal(err)
				}
			}
			if got := time.Since(began); got != want {
				t.Errorf("at %d bytes per second, admitted after %v, want %v", perSecond, got, want)
			}
		})
	}
}
