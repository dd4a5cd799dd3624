package registry

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// failingLeader returns one error for each call, and ends the request with the last.
type failingLeader struct {
	grpc.ClientConnInterface
	errs []error
	end  context.CancelFunc
}

func (l *failingLeader) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	err := l.errs[0]
	l.errs = l.errs[1:]
	if len(l.errs) == 0 {
		l.end()
	}
	return err
}

func TestAForwardedRequestReportsWhyTheLeaderFailed(t *testing.T) {
	full := status.Error(codes.Unknown, "the disk of node 2 is full")
	// gRPC can report the deadline before the context does.
	late := status.Error(codes.DeadlineExceeded, "stream terminated by RST_STREAM with error code: CANCEL")
	for want, errs := range map[string][]error{
		"node 2: the disk of node 2 is full": {full, late, late},
		"node 2: no response in time":        {late},
		"node 2: the request was canceled":   {status.Error(codes.Canceled, "context canceled")},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		leader := &failingLeader{errs: errs, end: cancel}
		s := &Schemas{settings: SchemaOptions{Peers: func(int32) grpc.ClientConnInterface { return leader }}}
		s.term.Store(newSchemaTerm(2, 0))
		if _, err := s.Call(ctx, &registryv1.Request{Method: "POST"}, openGate); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
