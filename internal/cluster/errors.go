package cluster

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller/loop"
)

// Reason says why a node cannot go on as a member of its cluster.
type Reason int

// The reasons for which Run ends with a FatalError.
const (
	// ReasonFounders: the peers do not agree on the founders of the cluster.
	ReasonFounders Reason = iota + 1
	// ReasonNotMember: this node or its directory is not a member of the cluster that its peers form.
	ReasonNotMember
	// ReasonUnwanted: the cluster has no use for this node as it was started, now or later.
	ReasonUnwanted
	// ReasonStorage: a file of __raft_metadata has failed, so its content is not certain any more.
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
	case ReasonFounders:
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

// FatalError ends the process. Run returns it when going on could lose or falsify data, or
// when only an operator can help. Its text says what has happened, why, and what to do.
type FatalError struct {
	Reason Reason
	Err    error
}

// Error implements error.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap gives the cause to errors.Is and errors.As.
func (e *FatalError) Unwrap() error { return e.Err }

// Mistake reports whether a restart cannot help, because the node would be called in the same way.
func (e *FatalError) Mistake() bool { return e.Reason == ReasonUnwanted }

func fatalf(r Reason, format string, args ...any) error {
	return &FatalError{Reason: r, Err: fmt.Errorf(format, args...)}
}

// The errors of Submit, Register and Quorum, besides those of the context.
var (
	// ErrStopped: the node is stopping and takes no further commands.
	ErrStopped = loop.ErrStopped
	// ErrTimedOut: no controller answered within the caller's deadline. The
	// command may have been applied, or may still be.
	ErrTimedOut = errors.New("cluster: timed out waiting for the controller")
)

// errUnknownOutcome: leadership was lost while the entry was in flight. The next leader may still commit the entry.
// As after loop.ErrNotController, the command is sent again with the same RequestId.
var errUnknownOutcome = errors.New("cluster: leadership lost while the entry was in flight")

// errorText is the text of an error of a call to another node, without the text that gRPC adds.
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
