package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

const (
	// The intervals between two lines of progress, on a terminal and in a log.
	redrawEvery, logEvery = 100 * time.Millisecond, 10 * time.Second
	// eraseLine returns the cursor to an empty line. The other two switch line wrapping, which would defeat that.
	eraseLine, noWrap, wrap = "\r\x1b[K", "\x1b[?7l", "\x1b[?7h"
)

// Progress redraws one line on a terminal, and otherwise logs a line from time to time.
type Progress struct {
	out      io.Writer
	terminal bool
	shown    time.Time
	reasons  []string
}

// NewProgress returns a Progress on standard error.
func (c *Client) NewProgress() *Progress {
	return &Progress{out: c.Err, terminal: c.ErrIsTerminal(), shown: time.Now()}
}

// Update shows the current state, unless one was shown recently.
func (p *Progress) Update(format string, args ...any) {
	switch since := time.Since(p.shown); {
	case p.terminal && since >= redrawEvery:
		fmt.Fprint(p.out, eraseLine+noWrap+fmt.Sprintf(format, args...)+wrap)
	case !p.terminal && since >= logEvery:
		fmt.Fprintf(p.out, format+"\n", args...)
	default:
		return
	}
	p.shown = time.Now()
}

// Explain prints the reasons for waiting that the previous call did not have.
func (p *Progress) Explain(reasons ...string) {
	for _, reason := range reasons {
		if reason != "" && !slices.Contains(p.reasons, reason) {
			p.Erase()
			fmt.Fprintf(p.out, "waiting: %s\n", text.Printable(reason))
		}
	}
	p.reasons = reasons
}

// Erase removes the line from a terminal.
func (p *Progress) Erase() {
	if p.terminal {
		fmt.Fprint(p.out, eraseLine)
	}
}

// errStillRunning is the cause with which an explicit --timeout ends a long command.
var errStillRunning = errors.New("the timeout has expired")

// Limit applies --timeout to a long command, if the flag is set.
func (c *Client) Limit(ctx context.Context, cmd *cobra.Command) (context.Context, context.CancelFunc) {
	if cmd.Flags().Changed("timeout") {
		return context.WithTimeoutCause(ctx, c.Timeout, errStillRunning)
	}
	return context.WithCancel(ctx)
}

// TimedOut reports whether the timeout of Limit has ended ctx.
func TimedOut(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errStillRunning) }
