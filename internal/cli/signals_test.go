package cli

import (
	"bytes"
	"context"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// Signals right after the first are the same wish; one that comes later ends the process at once.
func TestSignals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		p := &Program{Env: command.Env{Err: &out}}
		p.serving.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		signals, done, ended := make(chan os.Signal, 2), make(chan struct{}), make(chan bool, 1)
		go func() { ended <- p.awaitSecondSignal(signals, done, cancel) }()

		signals <- syscall.SIGTERM
		signals <- syscall.SIGTERM
		<-ctx.Done()
		time.Sleep(signalDebounce)
		signals <- syscall.SIGINT
		synctest.Wait()
		select {
		case <-ended:
			t.Fatal("two signals at once and one a second later were taken for a second wish")
		default:
		}
		time.Sleep(time.Millisecond)
		signals <- os.Interrupt
		if !<-ended {
			t.Error("a signal long after the first did not end the process")
		}
		if n := strings.Count(out.String(), "\n"); n != 2 {
			t.Errorf("%d lines, want one for each wish: %s", n, &out)
		}

		go func() { ended <- p.awaitSecondSignal(signals, done, cancel) }()
		close(done)
		if <-ended {
			t.Error("no signal at all was taken for a second one")
		}
	})
}

// Ctrl-C is the usual end of a watch, and does not shut down the cluster.
func TestACommandReportsASignalOnlyIfItIsSlowToExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for exit, want := range map[time.Duration]string{
			signalDebounce / 2: "",
			2 * signalDebounce: "chronik-server: interrupt: the command is finishing; signal again to exit immediately\n",
		} {
			var out bytes.Buffer
			p := &Program{Env: command.Env{Err: &out}}
			signals, done := make(chan os.Signal, 1), make(chan struct{})
			signals <- os.Interrupt
			p.awaitSecondSignal(signals, done, func() { time.AfterFunc(exit, func() { close(done) }) })
			if out.String() != want {
				t.Errorf("a command that exits after %v prints %q, want %q", exit, &out, want)
			}
		}
	})
}

// stuck is an output that nobody reads.
type stuck struct{ until chan struct{} }

func (s stuck) Write(p []byte) (int, error) {
	<-s.until
	return len(p), nil
}

func TestSignalsWorkWithoutAReaderOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := stuck{make(chan struct{})}
		defer close(out.until)
		p := &Program{Env: command.Env{Err: out}}
		p.serving.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		signals, ended := make(chan os.Signal, 2), make(chan bool, 1)
		go func() { ended <- p.awaitSecondSignal(signals, make(chan struct{}), cancel) }()
		signals <- syscall.SIGTERM
		<-ctx.Done()
		time.Sleep(2 * signalDebounce)
		signals <- syscall.SIGTERM
		if !<-ended {
			t.Error("the second signal did not end the process")
		}
	})
}
