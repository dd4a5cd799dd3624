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

// RejectedError reports an identity mismatch. The call got FAILED_PRECONDITION, or was not sent because it would
// have. Retrying does not help until an operator corrects the configuration.
type RejectedError struct {
	Peer   int32 // the other node, whether it was the caller or the callee
	By     int32 // the node that rejected the call
	Reason raftv1.Refusal_Reason
	Want   string // the value that the rejecting side expects
	Got    string // the value that it received
}

// Error states what was rejected, why, and what to do.
func (e *RejectedError) Error() string {
	return fmt.Sprintf("node %d rejected the call: %s", e.By, e.text())
}

func (e *RejectedError) text() string {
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
			"move away the files of all the caller's data directories, and start it with --replace-disk", e.Want, e.Got)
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
func (e *RejectedError) GRPCStatus() *status.Status {
	s := status.New(codes.FailedPrecondition, e.text())
	d, err := s.WithDetails(&raftv1.Refusal{Reason: e.Reason, Want: e.Want, Got: e.Got, NodeId: e.By})
	if err != nil {
		return s
	}
	return d
}

// ErrNodeZero matches the rejection of node 0 by a release whose node ids start at 1.
var ErrNodeZero = errors.New("the peer runs a release that does not support node id 0")

// Is implements errors.Is for ErrNodeZero.
func (e *RejectedError) Is(target error) bool {
	return target == ErrNodeZero && e.Reason == raftv1.Refusal_REASON_NO_IDENTITY && strings.HasPrefix(e.Got, keyNode+`: "0" `)
}

// AsDuplicate reports whether err means that another process with this node's identity is alive. It returns
// that process's address and its broker epoch, which is 0 if the rejecting node knows of no registration.
func AsDuplicate(err error) (address string, epoch int64, ok bool) {
	var e *RejectedError
	if !errors.As(err, &e) || e.Reason != raftv1.Refusal_REASON_DUPLICATE_PROCESS {
		return "", 0, false
	}
	epoch, _ = strconv.ParseInt(e.Got, 10, 64)
	return e.Want, epoch, true
}

// elsewhere reports whether the call reached a different node than the intended one.
func (e *RejectedError) elsewhere() bool {
	return e.Reason == raftv1.Refusal_REASON_WRONG_NODE || e.Reason == raftv1.Refusal_REASON_OWN_NODE_ID || e.Reason == raftv1.Refusal_REASON_WRONG_CLUSTER
}

// asRejected extracts a RejectedError from a local error or a gRPC status.
func asRejected(peer int32, err error) (*RejectedError, bool) {
	var own *RejectedError
	if errors.As(err, &own) {
		return own, true
	}
	s, ok := status.FromError(err)
	if !ok || s.Code() != codes.FailedPrecondition {
		return nil, false
	}
	for _, d := range s.Details() {
		if r, ok := d.(*raftv1.Refusal); ok {
			return &RejectedError{Peer: peer, By: r.GetNodeId(), Reason: r.GetReason(), Want: r.GetWant(), Got: r.GetGot()}, true
		}
	}
	return nil, false
}

const (
	// rejectionEvery is how often a repeated rejection is logged.
	rejectionEvery = time.Minute
	// admissionTime is how long nodes may disagree about the data directory of a node that returns with an
	// empty disk, until all of them know that it has rejoined.
	admissionTime = 3 * time.Second
)

// rejections rate-limits the log lines about rejections.
type rejections struct {
	logging.Limiter                 // limits repetitions of the same rejection
	disks           logging.Limiter // detects directory mismatches that persist
}

func newRejections() rejections {
	return rejections{logging.Limiter{Every: rejectionEvery}, logging.Limiter{Every: admissionTime}}
}

// logRejection logs a rejection, but the same one at most once per rejectionEvery. A directory mismatch is logged
// only if it persists.
func logRejection(l *slog.Logger, limits *rejections, e *RejectedError) {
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
