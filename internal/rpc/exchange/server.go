package exchange

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/rpc"
)

// ServerStream adapts the serving side of a gRPC stream.
type ServerStream[Req, Resp Message] struct {
	Recv func() (batch []Req, stream uint64, err error)
	Send func([]Resp) error
}

// Server serves the streams that the Clients on other nodes open.
type Server[Req, Resp Message] struct {
	handle func(context.Context, Req) Resp

	mu     sync.Mutex
	latest map[process]uint64 // the highest stream number of each caller
}

// NewServer returns a server that calls handle concurrently, once per request. handle must return when its context ends.
func NewServer[Req, Resp Message](handle func(context.Context, Req) Resp) *Server[Req, Resp] {
	return &Server[Req, Resp]{handle: handle, latest: map[process]uint64{}}
}

// process is one run of a node. Handlers fence the requests of an earlier run by their epochs.
type process struct {
	node        int32
	incarnation [16]byte
}

// ErrFencedStream closes a stream that a later one has replaced.
var ErrFencedStream = status.Error(codes.Aborted, "the caller has opened a newer stream")

// admit returns an error if the caller has used a later stream.
func (s *Server[Req, Resp]) admit(ctx context.Context, stream uint64) error {
	caller, _ := rpc.CallerFrom(ctx)
	from := process{caller.NodeID, caller.Incarnation}
	s.mu.Lock()
	defer s.mu.Unlock()
	if stream < s.latest[from] {
		return ErrFencedStream
	}
	s.latest[from] = stream
	return nil
}

// Serve serves a stream until it fails or its context ends.
func (s *Server[Req, Resp]) Serve(ctx context.Context, exchange ServerStream[Req, Resp]) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	responses := make(chan Resp, queueLength)
	wg.Go(func() { fail(sendBatches(ctx, responses, exchange.Send)) })
	// Recv does not notice a shutdown of this node, and only returns after Serve has. It needs its own
	// goroutine.
	received := make(chan []Req)
	go func() { fail(s.receive(ctx, exchange, received)) }()
	for {
		select {
		case batch := <-received:
			for _, req := range batch {
				wg.Go(func() { s.serve(ctx, req, responses) })
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Server[Req, Resp]) receive(ctx context.Context, exchange ServerStream[Req, Resp], to chan<- []Req) error {
	for {
		batch, stream, err := exchange.Recv()
		if err == nil {
			err = s.admit(ctx, stream)
		}
		if err != nil {
			return err
		}
		select {
		case to <- batch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Server[Req, Resp]) serve(ctx context.Context, req Req, responses chan<- Resp) {
	select {
	case responses <- s.handle(ctx, req):
	case <-ctx.Done():
	}
}
