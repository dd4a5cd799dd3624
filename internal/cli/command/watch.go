package command

import (
	"bytes"
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// WatchFlags is how often a command looks: once, or again and again.
type WatchFlags struct {
	on           bool // until it is interrupted or an explicit --timeout has passed, and each look is shown
	UntilHealthy bool // until all is well, or --timeout has passed
}

// Add adds --watch.
func (w *WatchFlags) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&w.on, "watch", "w", false, "refresh every second, until interrupted or until an explicit --timeout expires")
}

// pause is the time between two looks: a person has to read, a script has not.
func (w *WatchFlags) pause() time.Duration {
	if w.on {
		return time.Second
	}
	return 2 * RetryPause
}

// Watch calls see and shows its results, as often as w says. An error of see ends the command only if it is the first call or the last:
// meanwhile the cluster may lose nodes or be starting.
func (c *Client) Watch(cmd *cobra.Command, w WatchFlags, see func(ctx context.Context) (r Result, well bool, err error)) error {
	ctx, end := cmd.Context(), time.Now().Add(c.Timeout)
	timed := w.UntilHealthy || cmd.Flags().Changed("timeout")
	for first := true; ; first = false {
		var r Result
		var well bool
		err := c.Run(cmd, false, func(ctx context.Context) (err error) {
			r, well, err = see(ctx)
			return err
		}, c.BriefOffsetRetries())
		var refused refusal // the next look would get it too
		last := !w.on && !w.UntilHealthy || w.UntilHealthy && well || timed && !time.Now().Before(end)
		switch {
		case ctx.Err() != nil && w.on && !w.UntilHealthy:
			return nil // that is how it ends
		case err != nil && (last || ctx.Err() != nil || first && !w.UntilHealthy || ExitCode(err) == ExitUsage || errors.As(err, &refused)):
			return err
		case err != nil && w.on:
			c.Notef("chronik-server: %s", OneLine(err))
		case err == nil && (w.on || last):
			if err := c.redraw(r, w.on, first); err != nil {
				return err
			}
		}
		if last && !well {
			return Exit(ExitUnhealthy)
		}
		if last {
			return nil
		}
		pause := w.pause()
		if timed {
			pause = min(pause, time.Until(end))
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// redraw prints a result in place of the one before at a terminal, else below it.
func (c *Client) redraw(r Result, again, first bool) error {
	const clearScreen = "\x1b[H\x1b[2J"
	var b bytes.Buffer // one write, so that nothing flickers
	out := c.Out
	if f, ok := out.(*os.File); again && ok && term.IsTerminal(int(f.Fd())) {
		b.WriteString(clearScreen)
	} else if again && !first {
		b.WriteString("\n")
	}
	if err := r.Print(&b, c.Format); err != nil {
		return err
	}
	_, err := out.Write(b.Bytes())
	return err
}
