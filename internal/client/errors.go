package client

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// InputError reports a mistake in what the user has entered.
type InputError struct{ error }

// Invalidf returns an InputError.
func Invalidf(format string, args ...any) error { return InputError{fmt.Errorf(format, args...)} }

// Denied reports whether the user lacks a permission.
func Denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// WithMessage attaches the broker's message, if there is one, to the error for its code.
func WithMessage(err error, message string) error {
	if code, ok := errors.AsType[*kerr.Error](err); ok && message != "" {
		return &toldError{code, message}
	}
	return err
}

// Cause removes the prefixes that package net puts before the reason.
func Cause(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	return err
}

// InvalidRecordCauses lists the usual causes of INVALID_RECORD, because the client library drops the broker's message.
const InvalidRecordCauses = "a compacted topic requires a key, and a topic with schema validation requires a schema of its subject (the broker logs the mismatch)"

// remedies say how to mend errors of the broker whose texts do not say that.
var remedies = map[*kerr.Error]string{
	kerr.CoordinatorNotAvailable:   "; the coordinator is down; check 'chronik-server cluster status'",
	kerr.CoordinatorLoadInProgress: "; the coordinator is still loading; try again",
	kerr.KafkaStorageError:         "; the leader's disk is failing or full, or it cannot read tiered records; check 'chronik-server cluster status' and 'chronik-server cluster disk'",
	kerr.InvalidRecord:             "; " + InvalidRecordCauses + "; with produce, set -k, -K, --key-subject or --value-subject",
	kerr.InvalidTimestamp:          "; the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms limit how far a timestamp may be from now",
	kerr.NotEnoughReplicas: "; the ISR is smaller than the topic's min.insync.replicas, the topic validates schemas and the registry is unavailable, " +
		"or a mirror is cutting it over; check 'chronik-server cluster status' and 'topic describe'",
	kerr.LeaderNotAvailable: "; 'chronik-server cluster status' shows which node is down",
	kerr.NotController:      "; the cluster has no active controller; check 'chronik-server cluster status'",
}

// Remedy says, after a semicolon, how to mend an error of the broker whose text does not say that; "" if there is nothing to add.
func Remedy(err *kerr.Error) string { return remedies[err] }

// MirrorRemedy is Remedy for a change to a topic's records, whose response has no message.
func MirrorRemedy(err error) string {
	if !errors.Is(err, kerr.PolicyViolation) {
		return ""
	}
	return "; a mirrored topic is read-only until its cutover, so check 'chronik-server mirror list'"
}

// ErrorText words an error of the broker: its own message if it sent one, else the code's.
func ErrorText(err error, message string) string {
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
	if message == "" && Denied(ke) {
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

func (e *toldError) Error() string { return ErrorText(e.code, e.message) }
func (e *toldError) Unwrap() error { return e.code }

// KafkaError makes an error of a code and the message that came with it.
func KafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if message != nil {
		return WithMessage(err, *message)
	}
	return err
}

// Unserved reports whether the cluster does not serve a request. The library keeps its errors for that to itself.
func Unserved(err error) bool {
	return err != nil && (strings.HasPrefix(err.Error(), "broker is too old") || strings.HasPrefix(err.Error(), "request key is unknown"))
}
