package objectstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

var errStalled = errors.New("the store did not respond")

// An attempt is one request to a store. Its context is canceled if the store makes no progress for the timeout.
type attempt struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

func startAttempt(ctx context.Context, timeout time.Duration) *attempt {
	ctx, cancel := context.WithCancelCause(ctx)
	return &attempt{ctx, cancel, time.AfterFunc(timeout, func() { cancel(errStalled) }), timeout}
}

// suspend stops the timeout while the request waits for its caller instead of the store.
func (a *attempt) suspend() { a.timer.Stop() }

// resume starts the timeout again, with its full duration.
func (a *attempt) resume() { a.timer.Reset(a.timeout) }

// finish releases the attempt, and returns its result. It replaces an error that the timeout has caused.
func (a *attempt) finish(err error) error {
	a.timer.Stop()
	a.cancel(nil)
	if err != nil && context.Cause(a.ctx) == errStalled {
		return Transient(fmt.Errorf("%w within %v (remote.storage.request.timeout.ms)", errStalled, a.timeout))
	}
	return err
}

// forward yields the objects of a listing, and finishes the attempt. It reports whether there was any object.
func (a *attempt) forward(listing iter.Seq2[Info, error], yield func(Info, error) bool) (progressed bool, _ error) {
	for info, err := range listing {
		if err != nil {
			return progressed, a.finish(err)
		}
		progressed = true
		a.suspend()
		if !yield(info, nil) {
			break
		}
		a.resume()
	}
	return progressed, a.finish(nil)
}
