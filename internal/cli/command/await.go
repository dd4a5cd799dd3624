package command

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
)

// RunWhenReachable is Run for a cluster that may still be starting: it keeps connecting until the command's timeout.
// A usage error or a rejected authentication ends it immediately.
func (c *Client) RunWhenReachable(cmd *cobra.Command, do func(ctx context.Context) error) error {
	const pause = 250 * time.Millisecond
	waiting, cancel := context.WithTimeout(cmd.Context(), c.Timeout)
	defer cancel()
	for attempt := 0; ; attempt++ {
		connected := false
		err := c.Run(cmd, false, func(ctx context.Context) error {
			connected = true
			return do(ctx)
		})
		if connected || waiting.Err() != nil || ExitCode(err) == ExitUsage || errors.As(err, new(refusal)) {
			return err
		}
		if attempt == 0 {
			c.Notef("chronik-server: waiting up to %v for %s", c.Timeout, c.bootstrap)
		}
		select {
		case <-waiting.Done():
			return err
		case <-time.After(pause):
		}
	}
}
