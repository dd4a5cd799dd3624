// Package txnrpc carries requests between transaction coordinators and partition leaders, as gRPC on the Raft port.
//
// It relies on two properties of package exchange. Requests are independent: a verification may wait seconds for the
// markers of the previous transaction, and must not delay other producers, or those very markers. And a new stream
// fences the earlier ones: a late marker of transaction version 1 would end the producer's next transaction.
package txnrpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/rpc/exchange"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// Client sends requests to other nodes. It is safe for concurrent use.
type Client struct {
	*exchange.Client[*txnv1.Request, *txnv1.Response]
	conn func(node int32) grpc.ClientConnInterface
}

// NewClient returns a client that gets its connections from conn.
func NewClient(conn func(node int32) grpc.ClientConnInterface) *Client {
	c := &Client{conn: conn}
	c.Client = exchange.NewClient(c.open, func(req *txnv1.Request, id uint64) { req.Id = id })
	return c
}

type clientStream = exchange.ClientStream[*txnv1.Request, *txnv1.Response]

func (c *Client) open(ctx context.Context, node int32) (clientStream, error) {
	s, err := txnv1.NewTransactionsClient(c.conn(node)).Exchange(ctx)
	return clientStream{
		Send: func(batch []*txnv1.Request, stream uint64) error {
			return s.Send(&txnv1.Requests{Requests: batch, Stream: stream})
		},
		Recv: func() ([]*txnv1.Response, error) {
			batch, err := s.Recv()
			return batch.GetResponses(), err
		},
	}, err
}

// Call sends a request, which it takes ownership of, and returns one result for each of its partitions. After an
// error the node may still serve the request.
func (c *Client) Call(ctx context.Context, node int32, req *txnv1.Request) ([]*txnv1.Result, error) {
	resp, err := c.Client.Call(ctx, node, req)
	if err == nil && len(resp.GetResults()) != len(req.GetPartitions()) {
		return nil, fmt.Errorf("node %d returned %d results for %d partitions", node, len(resp.GetResults()), len(req.GetPartitions()))
	}
	return resp.GetResults(), err
}

// Handler serves a request and returns one result for each of its partitions. It must return when ctx ends.
type Handler func(ctx context.Context, req *txnv1.Request) []*txnv1.Result

// Register serves the requests of other nodes with h.
func Register(r grpc.ServiceRegistrar, h Handler) {
	streams := exchange.NewServer(func(ctx context.Context, req *txnv1.Request) *txnv1.Response {
		return &txnv1.Response{Id: req.GetId(), Results: h(ctx, req)}
	})
	txnv1.RegisterTransactionsServer(r, &server{streams: streams})
}

type server struct {
	txnv1.UnimplementedTransactionsServer
	streams *exchange.Server[*txnv1.Request, *txnv1.Response]
}

// Exchange implements txnv1.TransactionsServer.
func (s *server) Exchange(stream txnv1.Transactions_ExchangeServer) error {
	return s.streams.Serve(stream.Context(), exchange.ServerStream[*txnv1.Request, *txnv1.Response]{
		Recv: func() ([]*txnv1.Request, uint64, error) {
			batch, err := stream.Recv()
			return batch.GetRequests(), batch.GetStream(), err
		},
		Send: func(batch []*txnv1.Response) error { return stream.Send(&txnv1.Responses{Responses: batch}) },
	})
}
