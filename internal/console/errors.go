package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// statusError is an error as a user sees it.
type statusError struct {
	Status  int
	Message string
}

func (e *statusError) Error() string { return e.Message }

func statusErrorf(status int, format string, args ...any) *statusError {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

var (
	errSignedOut = &statusError{http.StatusUnauthorized, "your session has ended; sign in again in another tab, or reload this page"}
	errReadOnly  = &statusError{http.StatusForbidden, "this console is read-only; use the command line to change the cluster"}
	errNoPage    = &statusError{http.StatusNotFound, "this page does not exist; check the address"}
)

// explain adds an HTTP status and a remedy to an error.
func explain(err error) *statusError {
	if known, ok := errors.AsType[*statusError](err); ok {
		return known
	}
	if rejected := explainRegistry(err); rejected != nil {
		return rejected
	}
	if errors.As(err, new(*subjects.UnreachableError)) {
		return &statusError{http.StatusServiceUnavailable, err.Error()}
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return explain(shards.Errs[0].Err)
	}
	code, _ := errors.AsType[*kerr.Error](err)
	message := client.ErrorText(err, "")
	switch {
	case errors.As(err, new(client.InputError)):
		return &statusError{http.StatusBadRequest, message}
	case client.Denied(err):
		return &statusError{http.StatusForbidden, message + "; ask an administrator for an ACL that allows this"}
	case code == kerr.UnknownTopicOrPartition || code == kerr.GroupIDNotFound:
		return &statusError{http.StatusNotFound, message + "; check the name"}
	case code == kerr.SaslAuthenticationFailed:
		return &statusError{http.StatusForbidden, "the cluster no longer accepts these credentials; sign in again, or restart the console with new ones"}
	case code == kerr.InvalidRecord:
		return &statusError{http.StatusBadRequest, message + "; " + client.InvalidRecordCauses}
	case code != nil && !code.Retriable:
		return &statusError{http.StatusBadRequest, message + client.Remedy(code)}
	case errors.Is(err, context.DeadlineExceeded):
		message = "the cluster did not respond in time; check that its nodes are running"
	case client.Unserved(err):
		message = "the cluster does not support this feature yet; upgrade all nodes, then run 'chronik-server cluster upgrade'"
	}
	return &statusError{http.StatusServiceUnavailable, message + client.Remedy(code)}
}
