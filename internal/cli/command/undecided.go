package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/client/properties"
)

// undecided is the error of a node that cannot check a ticket or a token yet. It closes the connection without a
// response, so that the client retries.
type undecided struct{ error }

// undecidedCause returns nil for the mechanisms with a password. A server may count their retries toward a lockout.
func undecidedCause(address, mechanism string) error {
	var cause string
	switch mechanism {
	case properties.ByKerberos:
		cause = "its keytab may lack the current key"
	case properties.ByToken:
		cause = "it may be unable to reach the identity provider"
	default:
		return nil
	}
	return undecided{fmt.Errorf("%s closed the connection during the authentication with %s: %s; see its log", address, mechanism, cause)}
}

// isHangUp reports whether the peer has closed the connection.
func isHangUp(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) }

// probeUntilDecided repeats a probe until the node accepts or rejects the client, or ctx ends.
func (c *Client) probeUntilDecided(ctx context.Context, seed string) error {
	const maxPause = time.Second
	err := c.probe(ctx, seed, 0)
	for pause := RetryPause; errors.As(err, new(undecided)); pause = min(2*pause, maxPause) {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
		next := c.probe(ctx, seed, 0)
		if next != nil && ctx.Err() != nil { // the timeout has interrupted this attempt, so the previous error explains more
			return err
		}
		err = next
	}
	return err
}
