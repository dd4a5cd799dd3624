package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"
)

// Confirm asks a yes/no question on the terminal and waits until ctx ends. Without a terminal it fails, so that the
// command needs --yes.
func (e *Env) Confirm(ctx context.Context, question string) error {
	if !e.AtTerminal() {
		return Usagef("this cannot be undone, and standard input is not a terminal; confirm with --yes")
	}
	fmt.Fprintf(e.Err, "%s [y/N] ", question)
	answers := make(chan string, 1)
	go func() { // ends with the process if that is told to stop
		answer, _ := bufio.NewReader(e.In).ReadString('\n')
		answers <- answer
	}()
	select {
	case answer := <-answers:
		if a := strings.ToLower(strings.TrimSpace(answer)); a != "y" && a != "yes" {
			return errors.New("canceled; nothing was changed")
		}
		return nil
	case <-ctx.Done():
		return errors.New("interrupted; nothing was changed")
	}
}

// Warn prints a warning for each risk.
func (e *Env) Warn(risks ...string) {
	for _, risk := range risks {
		fmt.Fprintf(e.Err, "chronik-server: warning: %s\n", risk)
	}
}

// Caution warns of the risks of a change and, on a terminal, asks whether to continue. Unlike Confirm it lets a script
// continue without --yes. That includes a script that runs on a terminal but captures standard error, where the
// question would be invisible.
func (e *Env) Caution(ctx context.Context, risks ...string) error {
	e.Warn(risks...)
	if len(risks) == 0 || !e.AtTerminal() || !e.ErrIsTerminal() {
		return nil
	}
	return e.Confirm(ctx, "Continue?")
}

// ErrIsTerminal reports whether standard error is a terminal.
func (e *Env) ErrIsTerminal() bool {
	f, ok := e.Err.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
