package command

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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
	}
	return ExitFailed
}

// OneLine is the text of an error, or of several joined ones, in one line.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// Cause removes the prefixes that package net puts before the reason.
func Cause(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	return err
}

// remedies say how to mend errors of the broker whose texts do not say that.
var remedies = map[*kerr.Error]string{
	kerr.CoordinatorNotAvailable:   "; the coordinator is down; check 'chronik-server cluster status'",
	kerr.CoordinatorLoadInProgress: "; the coordinator is still loading; try again",
	kerr.KafkaStorageError:         "; the leader's disk is failing or full; check its log and 'chronik-server cluster disk'",
	kerr.InvalidRecord:             "; a compacted topic requires a key; set one with -k or -K",
	kerr.InvalidTimestamp:          "; the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms limit how far a timestamp may be from now",
	kerr.NotEnoughReplicas:         "; the ISR is smaller than the topic's min.insync.replicas; check 'chronik-server topic describe'",
	kerr.LeaderNotAvailable:        "; 'chronik-server cluster status' shows which node is down",
	kerr.NotController:             "; the cluster has no active controller; check 'chronik-server cluster status'",
}

// Remedy says, after a semicolon, how to mend an error of the broker whose text does not say that; "" if there is nothing to add.
func Remedy(err *kerr.Error) string { return remedies[err] }

// KafkaErrorText words an error of the broker: its own message if it sent one, else the code's.
func KafkaErrorText(err error, message string) string {
	var ke *kerr.Error
	if !errors.As(err, &ke) {
		return err.Error()
	}
	var told *toldError
	var library *kadm.ErrAndMessage
	if message == "" && errors.As(err, &told) {
		message = told.message
	} else if message == "" && errors.As(err, &library) {
		message = library.ErrMessage
	}
	if message == "" && resources[ke] != "" {
		message = "permission denied"
	}
	if message == "" {
		message = strings.TrimSuffix(ke.Description, ".")
	}
	return fmt.Sprintf("%s (%s)", message, ke.Message)
}

// toldError is an error of the broker with the message that came with it.
type toldError struct {
	code    *kerr.Error
	message string
}

func (e *toldError) Error() string { return KafkaErrorText(e.code, e.message) }
func (e *toldError) Unwrap() error { return e.code }

// KafkaError makes an error of a code and the message that came with it.
func KafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	var ke *kerr.Error
	if message != nil && *message != "" && errors.As(err, &ke) {
		return &toldError{ke, *message}
	}
	return err
}
