package ops

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// MillisLeft returns a request timeout that expires shortly before ctx, so that the broker's reason arrives in time.
func MillisLeft(ctx context.Context) int32 {
	deadline, _ := ctx.Deadline()
	return int32(min(max(time.Until(deadline).Milliseconds()*9/10, 1), math.MaxInt32))
}

// Partial decides whether an operation continues when a request to several brokers has failed. It returns nil to
// continue. what completes the sentence "node 1 did not ...".
type Partial func(err error, what string) error

// AllowPartial is the Partial that continues if any broker has responded.
func AllowPartial(err error, _ string) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && !shards.AllFailed {
		return nil
	}
	return err
}

// Sleep waits for d, or returns the error of ctx if that is done first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
