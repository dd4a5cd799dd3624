// Package txnrpc carries requests between transaction coordinators and partition leaders, as gRPC on the Raft port.
//
// A node has one stream to each node that it calls. Requests that queue up meanwhile share a message, and so do
// responses. Each request is served and answered independently: a verification may wait seconds for the markers of
// the previous transaction, and must not delay other producers, or those very markers.
//
// A new stream fences the earlier ones. Their requests were repeated and may arrive late, and a late marker of
// transaction version 1 would end the producer's next transaction.
//
// # Concurrency
//
// A Client has two goroutines per stream, which Close waits for. The server has two per stream and one per request in
// progress, which exit with the stream.
package txnrpc

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

var (
	errClosed       = errors.New("this node is shutting down")
	errDisconnected = errors.New("the node is no longer an active broker")
)

// Client sends requests to other nodes. It is safe for concurrent use.
type Client struct {
	conn func(node int32) grpc.ClientConnInterface
	wg   sync.WaitGroup

	mu      sync.Mutex
	streams map[int32]*stream // nil after Close
	opened  map[int32]uint64  // how many streams each node has had
}

// stream is the connection to one node. It is not used again after a failure.
type stream struct {
	number uint64
	ctx    context.Context //nolint:containedctx // the stream's lifetime; its cause is the failure
	fail   context.CancelCauseFunc
	queue  chan *txnv1.Request

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan<- *txnv1.Response
}

// NewClient returns a client that gets its connections from conn.
func NewClient(conn func(node int32) grpc.ClientConnInterface) *Client {
	return &Client{conn: conn, streams: map[int32]*stream{}, opened: map[int32]uint64{}}
}

// Call sends a request, which it takes ownership of, and returns one result for each of its partitions. After an
// error the node may still serve the request.
func (c *Client) Call(ctx context.Context, node int32, req *txnv1.Request) ([]*txnv1.Result, error) {
	s, err := c.streamTo(node)
	if err != nil {
		return nil, err
	}
	resp, err := s.call(ctx, req)
	if err == nil && len(resp.GetResults()) != len(req.GetPartitions()) {
		err = fmt.Errorf("got %d results for %d partitions", len(resp.GetResults()), len(req.GetPartitions()))
	}
	if err != nil {
		return nil, fmt.Errorf("calling node %d: %w", node, err)
	}
	return resp.GetResults(), nil
}

// Retain closes the streams to the nodes that keep rejects. Their calls fail immediately instead of timing out.
func (c *Client) Retain(keep func(node int32) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for node, s := range c.streams {
		if !keep(node) {
			s.fail(errDisconnected)
			delete(c.streams, node)
		}
	}
}

// Close fails all calls and waits for the client's goroutines.
func (c *Client) Close() {
	c.mu.Lock()
	for _, s := range c.streams {
		s.fail(errClosed)
	}
	c.streams = nil
	c.mu.Unlock()
	c.wg.Wait()
}

func (c *Client) streamTo(node int32) (*stream, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams == nil {
		return nil, errClosed
	}
	s := c.streams[node]
	if s == nil || s.ctx.Err() != nil {
		c.opened[node]++
		s = &stream{number: c.opened[node], queue: make(chan *txnv1.Request, queueLength), waiting: map[uint64]chan<- *txnv1.Response{}}
		s.ctx, s.fail = context.WithCancelCause(context.Background())
		c.streams[node] = s
		c.wg.Go(func() { s.fail(c.run(node, s)) })
	}
	return s, nil
}

// run opens a stream and delivers its responses until it fails.
func (c *Client) run(node int32, s *stream) error {
	exchange, err := txnv1.NewTransactionsClient(c.conn(node)).Exchange(s.ctx)
	if err != nil {
		return err
	}
	c.wg.Go(func() {
		s.fail(sendBatches(s.ctx, s.queue, func(batch []*txnv1.Request) error {
			return exchange.Send(&txnv1.Requests{Requests: batch, Stream: s.number})
		}))
	})
	for {
		batch, err := exchange.Recv()
		if err != nil {
			return err
		}
		for _, resp := range batch.GetResponses() {
			if to := s.take(resp.GetId()); to != nil {
				to <- resp
			}
		}
	}
}

func (s *stream) call(ctx context.Context, req *txnv1.Request) (*txnv1.Response, error) {
	response := make(chan *txnv1.Response, 1)
	s.mu.Lock()
	s.lastID++
	req.Id = s.lastID
	s.waiting[req.Id] = response
	s.mu.Unlock()
	defer s.take(req.Id)
	for queue := s.queue; ; queue = nil {
		select {
		case queue <- req:
		case resp := <-response:
			return resp, nil
		case <-s.ctx.Done():
			return nil, context.Cause(s.ctx)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// take removes a call and returns its channel, or nil if the call has ended.
func (s *stream) take(id uint64) chan<- *txnv1.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := s.waiting[id]
	delete(s.waiting, id)
	return to
}
