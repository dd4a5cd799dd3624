package backup

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

const (
	// The intervals between two lines of progress, on a terminal and in a log.
	redrawEvery, logEvery = 100 * time.Millisecond, 10 * time.Second
	// eraseLine returns the cursor to an empty line. The other two switch line wrapping, which would defeat that.
	eraseLine, noWrap, wrap = "\r\x1b[K", "\x1b[?7l", "\x1b[?7h"
)

// progress redraws one line on a terminal, and otherwise logs a line from time to time.
type progress struct {
	out      io.Writer
	terminal bool
	shown    time.Time
	reasons  []string
}

func (c *client) newProgress() *progress {
	return &progress{out: c.Err, terminal: c.ErrIsTerminal(), shown: time.Now()}
}

func (p *progress) update(format string, args ...any) {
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

// explain prints the reasons for waiting that the previous call did not have.
func (p *progress) explain(reasons ...string) {
	for _, reason := range reasons {
		if reason != "" && !slices.Contains(p.reasons, reason) {
			p.erase()
			fmt.Fprintf(p.out, "waiting: %s\n", text.Printable(reason))
		}
	}
	p.reasons = reasons
}

func (p *progress) erase() {
	if p.terminal {
		fmt.Fprint(p.out, eraseLine)
	}
}
