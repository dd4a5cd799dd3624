package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
)

// Exit codes.
const (
	ExitOK        = 0
	ExitFailed    = 1
	ExitUsage     = 2
	ExitUnhealthy = 3 // or not found
	// ExitConfig is for a node that cannot start as it is called or configured, so that starting it again does not help: EX_CONFIG of sysexits(3). Not
	// ExitUsage, which is also how a Go program ends that has crashed.
	ExitConfig = 78
)

// exitError is an error with an exit code of its own.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// Usagef reports that the command was called in a wrong way.
func Usagef(format string, args ...any) error {
	return &exitError{ExitUsage, fmt.Errorf(format, args...)}
}

// NotFoundf returns the error for something that does not exist, or is not healthy.
func NotFoundf(format string, args ...any) error {
	return &exitError{ExitUnhealthy, fmt.Errorf(format, args...)}
}

// ErrReported ends a command whose output already has the error.
var ErrReported = errors.New("reported")

// WithCode gives an error an exit code.
func WithCode(code int, err error) error { return &exitError{code, err} }

// Exit ends a command whose output already has the error, with an exit code.
func Exit(code int) error { return &exitError{code, ErrReported} }

// ExitCode returns the exit code of the process for an error, which may be nil.
func ExitCode(err error) int {
	var e *exitError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &e):
		return e.code
	case errors.As(err, new(client.InputError)):
		return ExitUsage
	}
	return ExitFailed
}

// OneLine is the text of an error, or of several joined ones, in one line.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
