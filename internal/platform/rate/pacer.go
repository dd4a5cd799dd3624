package rate

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// Pacer limits bytes per second without a burst: an unused allowance is lost. Any goroutine may use its zero value.
type Pacer struct {
	bucket Bucket
	once   sync.Once
	began  time.Time
}

func (p *Pacer) now() time.Duration {
	p.once.Do(func() { p.began = time.Now() })
	return time.Since(p.began)
}

// Admit waits until the earlier bytes are paid for, and then charges n, so that a transfer of any size passes. It reads
// the rate at least once a second.
func (p *Pacer) Admit(ctx context.Context, n int64, perSecond func() int64) error {
	for {
		wait, taken := p.bucket.Charge(p.now(), 0, LongestWait, float64(max(perSecond(), 1)), float64(n), false)
		if taken {
			return nil
		}
		if err := clock.Sleep(ctx, min(wait, time.Second)); err != nil {
			return err
		}
	}
}

// Pay charges n bytes, and waits until they are paid for. A rate of 0 means no limit.
func (p *Pacer) Pay(ctx context.Context, n int, perSecond float64) error {
	if perSecond <= 0 {
		return ctx.Err()
	}
	wait, _ := p.bucket.Charge(p.now(), 0, LongestWait, perSecond, float64(n), true)
	if wait < time.Millisecond {
		return ctx.Err()
	}
	return clock.Sleep(ctx, wait)
}
