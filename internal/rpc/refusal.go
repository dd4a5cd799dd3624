package rpc

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/logging"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// RefusedError says that an identity does not match. The call was answered FAILED_PRECONDITION, or was not sent
// because it would have been. A retry is of no use before an operator has corrected the configuration.
type RefusedError struct {
	Peer   int32                 // the node that was called, or that called
	By     int32                 // the node that refuses
	Reason raftv1.Refusal_Reason // why
	Want   string                // the value that the refusing side expects
	Got    string                // the value that it got
}

// Error says what, why, and what to do.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("node %d rejected the call: %s", e.By, e.text())
}

func (e *RefusedError) text() string {
	switch e.Reason {
	case raftv1.Refusal_REASON_NO_IDENTITY:
		return fmt.Sprintf("the call has no valid node identity (%s); only nodes of the cluster may call the Raft port", e.Got)
	case raftv1.Refusal_REASON_PROTOCOL:
		return fmt.Sprintf("it uses protocol %s, but the caller uses %s; upgrade one release at a time", e.Want, e.Got)
	case raftv1.Refusal_REASON_WRONG_CLUSTER:
		return fmt.Sprintf("it belongs to cluster %s, but the caller belongs to %s; check --peers on both nodes, and whether a data directory was moved", e.Want, e.Got)
	case raftv1.Refusal_REASON_WRONG_NODE:
		return fmt.Sprintf("this address leads to %s, not %s; check --peers, and whether the node was started with another data directory", e.Want, e.Got)
	case raftv1.Refusal_REASON_UNKNOWN_DIRECTORY:
		return fmt.Sprintf("the caller's node id is registered with directory %s, not %s; if its volume is not mounted, mount it; "+
			"if two processes use the same --node-id, stop one; if the disk was replaced, let the node rejoin as a new node", e.Want, e.Got)
	case raftv1.Refusal_REASON_OLD_GENERATION:
		return fmt.Sprintf("the cluster was recovered (generation %s) without the caller (generation %s); "+
			"move the caller's data directory away and start it with --replace-disk", e.Want, e.Got)
	case raftv1.Refusal_REASON_OWN_NODE_ID:
		return fmt.Sprintf("the caller has this node's own id (%s); if the address leads back to the caller, correct --peers or "+
			"--advertised-addr; otherwise two processes use the same --node-id, so stop one of them", e.Got)
	case raftv1.Refusal_REASON_NOT_PROVEN:
		if e.Got == "" {
			return fmt.Sprintf("%s presented no certificate; enable TLS on its Raft port with RAFT:SSL in listener.security.protocol.map", e.Want)
		}
		return fmt.Sprintf("the certificate of %s is for %s; issue one for the host name that the other nodes use for it, or add its host to "+
			"raft.new.nodes", e.Want, e.Got)
	case raftv1.Refusal_REASON_UNKNOWN_NODE:
		return fmt.Sprintf("the cluster does not know %s; to let that node join, first run: chronik-server config set raft.new.nodes=%[1]s", e.Got)
	case raftv1.Refusal_REASON_URI_MISSING:
		return fmt.Sprintf("the certificate for %s lacks the URI %s, which that node has presented before; issue one with that URI, "+
			"or run all nodes with raft.ssl.optional=true while you replace the certificates", e.Got, e.Want)
	case raftv1.Refusal_REASON_DUPLICATE_PROCESS:
		return fmt.Sprintf("the caller runs on a copy of the data directory of a node that is running at %s; stop the copy", e.Want)
	default:
		return fmt.Sprintf("reason %v (expected %q, got %q)", e.Reason, e.Want, e.Got)
	}
}

// GRPCStatus returns the status that the error has on the wire.
func (e *RefusedError) GRPCStatus() *status.Status {
	s := status.New(codes.FailedPrecondition, e.text())
	d, err := s.WithDetails(&raftv1.Refusal{Reason: e.Reason, Want: e.Want, Got: e.Got, NodeId: e.By})
	if err != nil {
		return s
	}
	return d
}

// ErrNodeZero matches the refusal of node 0 by a release whose node ids start at 1.
var ErrNodeZero = errors.New("the peer runs a release that does not support node id 0")

// Is implements errors.Is for ErrNodeZero.
func (e *RefusedError) Is(target error) bool {
	return target == ErrNodeZero && e.Reason == raftv1.Refusal_REASON_NO_IDENTITY && strings.HasPrefix(e.Got, keyNode+`: "0" `)
}

// AsDuplicate reports whether err says that another process with this node's identity is alive. It returns the
// address of that process, and its broker epoch, which is 0 if the refusing node knows of no registration.
func AsDuplicate(err error) (address string, epoch int64, ok bool) {
	var e *RefusedError
	if !errors.As(err, &e) || e.Reason != raftv1.Refusal_REASON_DUPLICATE_PROCESS {
		return "", 0, false
	}
	epoch, _ = strconv.ParseInt(e.Got, 10, 64)
	return e.Want, epoch, true
}

// elsewhere reports whether another node has answered than the one that was called.
func (e *RefusedError) elsewhere() bool {
	return e.Reason == raftv1.Refusal_REASON_WRONG_NODE || e.Reason == raftv1.Refusal_REASON_OWN_NODE_ID || e.Reason == raftv1.Refusal_REASON_WRONG_CLUSTER
}

// asRefused returns the refusal that err carries, if it is one.
func asRefused(peer int32, err error) (*RefusedError, bool) {
	var own *RefusedError
	if errors.As(err, &own) {
		return own, true
	}
	s, ok := status.FromError(err)
	if !ok || s.Code() != codes.FailedPrecondition {
		return nil, false
	}
	for _, d := range s.Details() {
		if r, ok := d.(*raftv1.Refusal); ok {
			return &RefusedError{Peer: peer, By: r.GetNodeId(), Reason: r.GetReason(), Want: r.GetWant(), Got: r.GetGot()}, true
		}
	}
	return nil, false
}

const (
	// refusalEvery is how often a repeated refusal is logged.
	refusalEvery = time.Minute
	// admissionTime is how long nodes may disagree about the data directory of one that comes back with an empty disk: until all know that it has joined again.
	admissionTime = 3 * time.Second
)

// refusals limits the lines about refusals.
type refusals struct {
	logging.Limiter                 // of the same one
	disks           logging.Limiter // finds out which ones for another data directory last
}

func newRefusals() refusals {
	return refusals{logging.Limiter{Every: refusalEvery}, logging.Limiter{Every: admissionTime}}
}

// logRefusal logs a refusal, but the same one only once in each refusalEvery, and one for another data directory only if it lasts.
func logRefusal(l *slog.Logger, limits *refusals, e *RefusedError) {
	key := fmt.Sprint(e.Reason, " ", e.Peer, " ", e.By)
	if e.Reason == raftv1.Refusal_REASON_UNKNOWN_DIRECTORY || e.Reason == raftv1.Refusal_REASON_WRONG_NODE && strings.HasPrefix(e.Want, "directory ") {
		if before, ok := limits.disks.Allow(key); !ok || before == 0 {
			return
		}
	}
	if suppressed, ok := limits.Allow(key); ok {
		l.Error("identity mismatch between nodes", "peer", e.Peer, "rejected_by", e.By, "reason", e.Reason.String(), "error", e.text(),
			logging.Suppressed(suppressed))
	}
}
