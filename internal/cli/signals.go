package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// signalDebounce is for how long after the first signal others count as the same one. `timeout`, for example, signals a process and
// then its group, within microseconds, and a user may hold Ctrl-C down.
const signalDebounce = time.Second

// untilSignal returns a context that ends at the first SIGINT, SIGTERM or SIGHUP, which a closed terminal sends. Another signal after
// signalDebounce ends the process at once, for a user who does not want to wait. A goroutine waits for the signals; stop ends it.
//
// Signals that were ignored when the process started stay ignored. A shell ignores SIGINT for the background processes of a script, so
// that they survive the Ctrl-C that ends the script, and nohup ignores SIGHUP.
func (p *Program) untilSignal(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM)
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGHUP} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		if p.awaitSecondSignal(signals, done, cancel) {
			os.Exit(command.ExitFailed)
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel()
		close(done)
		<-ended
	}
}

// awaitSecondSignal cancels at the first signal and returns true at one that comes more than signalDebounce later, false
// when done is closed before. Only a node shuts down. Another command reports the signal only if it is slow to exit,
// because the signal is the usual end of a watch.
func (p *Program) awaitSecondSignal(signals <-chan os.Signal, done <-chan struct{}, cancel func()) bool {
	var first time.Time
	var firstSignal os.Signal
	var slow <-chan time.Time
	for {
		select {
		case s := <-signals:
			switch {
			case first.IsZero():
				first, firstSignal = time.Now(), s
				if p.serving.Load() {
					briefly(func() { p.say(slog.LevelInfo, "shutting down; signal again to exit immediately", s) })
				} else {
					slow = time.After(signalDebounce)
				}
				cancel()
			case time.Since(first) > signalDebounce:
				briefly(func() { p.say(slog.LevelWarn, "exiting without a clean shutdown after a second signal", s) })
				return true
			}
		case <-slow:
			briefly(func() {
				p.say(slog.LevelInfo, "the command is finishing; signal again to exit immediately", firstSignal)
			})
		case <-done:
			return false
		}
	}
}

// briefly waits for do, but not for long: nobody may be reading what it writes.
func briefly(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	select {
	case <-done:
	case <-time.After(signalDebounce / 10):
	}
}

// say reports the effect of a signal: as text for a user, or as a line of the node's log.
func (p *Program) say(level slog.Level, text string, s os.Signal) {
	if logger := p.log.Load(); logger != nil {
		logger.Log(context.Background(), level, text, "signal", s.String())
		return
	}
	fmt.Fprintf(p.Err, "chronik-server: %v: %s\n", s, text)
}
