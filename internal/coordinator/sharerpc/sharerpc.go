// Package sharerpc carries the state and the dead letters of share groups between nodes, as gRPC on the Raft port.
package sharerpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/rpc/exchange"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

// Client sends requests to other nodes. It is safe for concurrent use.
type Client = exchange.Client[*sharev1.Request, *sharev1.Response]

// Conn returns the connection to a node.
type Conn func(node int32) grpc.ClientConnInterface

// NewStateClient returns a client for the requests to and from share coordinators.
func NewStateClient(conn Conn) *Client { return newClient(conn, sharev1.SharesClient.State) }

// NewDeadLetterClient returns a client for appends to dead-letter topics.
func NewDeadLetterClient(conn Conn) *Client { return newClient(conn, sharev1.SharesClient.DeadLetters) }

type (
	method       func(sharev1.SharesClient, context.Context, ...grpc.CallOption) (sharev1.Shares_StateClient, error)
	clientStream = exchange.ClientStream[*sharev1.Request, *sharev1.Response]
	streams      = exchange.Server[*sharev1.Request, *sharev1.Response]
)

func newClient(conn Conn, call method) *Client {
	open := func(ctx context.Context, node int32) (clientStream, error) {
		s, err := call(sharev1.NewSharesClient(conn(node)), ctx)
		return clientStream{
			Send: func(batch []*sharev1.Request, stream uint64) error {
				return s.Send(&sharev1.Requests{Requests: batch, Stream: stream})
			},
			Recv: func() ([]*sharev1.Response, error) {
				batch, err := s.Recv()
				return batch.GetResponses(), err
			},
		}, err
	}
	return exchange.NewClient(open, func(req *sharev1.Request, id uint64) { req.Id = id })
}

// Handler serves a request. It must return when ctx ends.
type Handler func(ctx context.Context, req *sharev1.Request) *sharev1.Response

func (h Handler) respond(ctx context.Context, req *sharev1.Request) *sharev1.Response {
	resp := h(ctx, req)
	resp.Id = req.GetId()
	return resp
}

// Register serves the requests of other nodes.
func Register(r grpc.ServiceRegistrar, state, deadLetters Handler) {
	sharev1.RegisterSharesServer(r, &server{state: exchange.NewServer(state.respond), deadLetters: exchange.NewServer(deadLetters.respond)})
}

type server struct {
	sharev1.UnimplementedSharesServer
	state, deadLetters *streams
}

// State implements sharev1.SharesServer.
func (s *server) State(stream sharev1.Shares_StateServer) error { return serve(s.state, stream) }

// DeadLetters implements sharev1.SharesServer.
func (s *server) DeadLetters(stream sharev1.Shares_DeadLettersServer) error {
	return serve(s.deadLetters, stream)
}

func serve(s *streams, stream grpc.BidiStreamingServer[sharev1.Requests, sharev1.Responses]) error {
	return s.Serve(stream.Context(), exchange.ServerStream[*sharev1.Request, *sharev1.Response]{
		Recv: func() ([]*sharev1.Request, uint64, error) {
			batch, err := stream.Recv()
			return batch.GetRequests(), batch.GetStream(), err
		},
		Send: func(batch []*sharev1.Response) error { return stream.Send(&sharev1.Responses{Responses: batch}) },
	})
}
