package objectstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// The pauses of a request add up to at most 11 seconds, unless the store requests longer ones. That outlasts throttling
// and the restart of a gateway. A longer outage must reach the caller, which reports it to the operator.
const (
	maxAttempts = 8
	maxStalls   = 2 // among the attempts
	firstPause  = 100 * time.Millisecond
	maxPause    = 5 * time.Second
)

// A TransientError is a failure after which the same request may succeed.
type TransientError struct {
	Err        error
	RetryAfter time.Duration // the pause that the store has requested, or 0
}

// Transient marks an error as transient.
func Transient(err error) error { return &TransientError{Err: err} }

func (e *TransientError) Error() string { return e.Err.Error() }
func (e *TransientError) Unwrap() error { return e.Err }

// backoff counts the failures of a request since its last progress.
type backoff struct {
	timeout  time.Duration // limits the sum of the pauses
	failures int
	stalls   int
	paused   time.Duration
	last     error
}

func (b *backoff) reset() { *b = backoff{timeout: b.timeout} }

// wait pauses after a failed attempt. It returns nil if another attempt is due, and otherwise the request's error.
func (b *backoff) wait(ctx context.Context, err error) error {
	transient, ok := errors.AsType[*TransientError](err)
	if !ok {
		return err
	}
	if ctx.Err() != nil {
		return b.interrupted(ctx)
	}
	b.last = transient.Err
	b.failures++
	if errors.Is(err, errStalled) {
		b.stalls++
	}
	if b.failures == maxAttempts || b.stalls == maxStalls || b.paused >= b.timeout {
		return fmt.Errorf("%d attempts failed: %w", b.failures, b.last)
	}
	// The jitter separates the requests that a store has rejected together.
	half := min(firstPause<<(b.failures-1), maxPause) / 2
	pause := min(max(half, transient.RetryAfter)+rand.N(half), b.timeout)
	b.paused += pause
	if clock.Sleep(ctx, pause) != nil {
		return b.interrupted(ctx)
	}
	return nil
}

// interrupted returns the error of a request whose caller has stopped waiting. It keeps the cause of the delay.
func (b *backoff) interrupted(ctx context.Context) error {
	if b.last == nil {
		return ctx.Err()
	}
	return fmt.Errorf("%w; an earlier attempt failed: %w", ctx.Err(), b.last)
}
