package cluster

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller/loop"
)

// Reason classifies why a node cannot continue as a member of its cluster.
type Reason int

// The reasons for which Run returns a FatalError.
const (
	// ReasonInitialVoters: the peers disagree about the initial voters or about how to bootstrap.
	ReasonInitialVoters Reason = iota + 1
	// ReasonNotMember: this node or its directory is not a member of the cluster that its peers form.
	ReasonNotMember
	// ReasonUnwanted: the cluster will never accept this node with its current settings and data directory.
	ReasonUnwanted
	// ReasonStorage: a file of __raft_metadata has failed, so its content can no longer be trusted.
	ReasonStorage
	// ReasonDiverged: this node's image differs from the majority's at the same index.
	ReasonDiverged
	// ReasonDuplicate: another live process is registered under this node id.
	ReasonDuplicate
	// ReasonRecord: the log holds a record that this version cannot read.
	ReasonRecord
)

// String names the reason in a few words.
func (r Reason) String() string {
	switch r {
	case ReasonInitialVoters:
		return "initial voters disagree"
	case ReasonNotMember:
		return "not a member"
	case ReasonUnwanted:
		return "rejected by the cluster"
	case ReasonStorage:
		return "metadata storage failed"
	case ReasonDiverged:
		return "metadata image diverged"
	case ReasonDuplicate:
		return "node id in use"
	case ReasonRecord:
		return "unknown metadata record"
	default:
		return fmt.Sprintf("reason %d", int(r))
	}
}

// FatalError makes the process exit. Run returns it when continuing could lose or corrupt data, or when only an
// operator can help. Its text states what happened, why, and what to do.
type FatalError struct {
	Reason Reason
	Err    error
}

// Error implements error.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap returns the cause, for errors.Is and errors.As.
func (e *FatalError) Unwrap() error { return e.Err }

// Mistake reports whether the reason is ReasonUnwanted, or the cause is another mistake of an operator. A restart with the same
// settings cannot fix either.
func (e *FatalError) Mistake() bool {
	var cause interface{ Mistake() bool }
	return e.Reason == ReasonUnwanted || errors.As(e.Err, &cause) && cause.Mistake()
}

func fatalf(r Reason, format string, args ...any) error {
	return &FatalError{Reason: r, Err: fmt.Errorf(format, args...)}
}

// The errors of Submit, Register and Quorum, besides those of the context.
var (
	// ErrStopped: the node is shutting down and accepts no more commands.
	ErrStopped = loop.ErrStopped
	// ErrTimedOut: no controller responded before the caller's deadline. The command may have been applied, or
	// may still be.
	ErrTimedOut = errors.New("cluster: timed out waiting for the controller")
)

// errUnknownOutcome: leadership was lost while the entry was in flight. The next leader may still commit the entry.
// As after loop.ErrNotController, the command is sent again with the same RequestId.
var errUnknownOutcome = errors.New("cluster: leadership lost while the entry was in flight")

// errorText returns the message of an RPC error without gRPC's prefixes.
func errorText(err error) string {
	text := err.Error()
	const dialing = "transport: Error while dialing: "
	if i := strings.LastIndex(text, dialing); i >= 0 {
		return strings.TrimRight(text[i+len(dialing):], `\"`)
	}
	if s, ok := status.FromError(err); ok && strings.HasPrefix(text, "rpc error: ") {
		return s.Message()
	}
	return text
}
