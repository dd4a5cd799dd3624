// Package exchange multiplexes requests between nodes on gRPC streams.
//
// A Client has one stream to each node that it calls. Requests that queue up during a send share the next
// message, and so do responses. Each request is served independently, so a slow one delays no other. A new
// stream fences the earlier ones, whose requests have been retried and could otherwise arrive late.
//
// # Concurrency
//
// A Client has two goroutines per stream, which Close waits for. The server has two per stream and one per
// request in progress, which exit with the stream.
package exchange

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
)

// Causes of failed calls.
var (
	ErrClosed       = errors.New("this node is shutting down")
	ErrDisconnected = errors.New("the node is no longer an active broker")
)

// Message is a request or a response. A response has the id of its request.
type Message interface {
	proto.Message
	GetId() uint64
}

// ClientStream adapts the calling side of a gRPC stream.
type ClientStream[Req, Resp Message] struct {
	// Send sends requests together with the number of their stream.
	Send func(batch []Req, stream uint64) error
	Recv func() ([]Resp, error)
}

// Opener opens a stream to a node. The stream closes when ctx ends.
type Opener[Req, Resp Message] func(ctx context.Context, node int32) (ClientStream[Req, Resp], error)

// Client sends requests to other nodes. It is safe for concurrent use.
type Client[Req, Resp Message] struct {
	open  Opener[Req, Resp]
	setID func(Req, uint64)
	wg    sync.WaitGroup

	mu      sync.Mutex
	streams map[int32]*stream[Req, Resp] // nil after Close
	opened  map[int32]uint64             // how many streams each node has had
}

// stream is the connection to one node. It is not used again after a failure.
type stream[Req, Resp Message] struct {
	number uint64
	lastID atomic.Uint64
	ctx    context.Context //nolint:containedctx // the stream's lifetime; its cause is the failure
	fail   context.CancelCauseFunc
	queue  chan Req

	mu      sync.Mutex
	waiting map[uint64]chan<- Resp
}

// NewClient returns a client without streams. setID stores the id of a request.
func NewClient[Req, Resp Message](open Opener[Req, Resp], setID func(Req, uint64)) *Client[Req, Resp] {
	return &Client[Req, Resp]{open: open, setID: setID, streams: map[int32]*stream[Req, Resp]{}, opened: map[int32]uint64{}}
}

// Call sends a request, which it takes ownership of. After an error the node may still serve the request.
func (c *Client[Req, Resp]) Call(ctx context.Context, node int32, req Req) (resp Resp, _ error) {
	s, err := c.streamTo(node)
	if err != nil {
		return resp, err
	}
	c.setID(req, s.lastID.Add(1))
	if resp, err = s.call(ctx, req); err != nil {
		return resp, fmt.Errorf("calling node %d: %w", node, err)
	}
	return resp, nil
}

// Retain closes the streams to the nodes for which keep returns false. Their calls fail immediately instead of
// timing out.
func (c *Client[Req, Resp]) Retain(keep func(node int32) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for node, s := range c.streams {
		if !keep(node) {
			s.fail(ErrDisconnected)
			delete(c.streams, node)
		}
	}
}

// Close fails all calls and waits for the client's goroutines.
func (c *Client[Req, Resp]) Close() {
	c.mu.Lock()
	for _, s := range c.streams {
		s.fail(ErrClosed)
	}
	c.streams = nil
	c.mu.Unlock()
	c.wg.Wait()
}

func (c *Client[Req, Resp]) streamTo(node int32) (*stream[Req, Resp], error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams == nil {
		return nil, ErrClosed
	}
	s := c.streams[node]
	if s == nil || s.ctx.Err() != nil {
		c.opened[node]++
		s = &stream[Req, Resp]{number: c.opened[node], queue: make(chan Req, queueLength), waiting: map[uint64]chan<- Resp{}}
		s.ctx, s.fail = context.WithCancelCause(context.Background())
		c.streams[node] = s
		c.wg.Go(func() { s.fail(c.run(node, s)) })
	}
	return s, nil
}

// run opens a stream and delivers its responses until it fails.
func (c *Client[Req, Resp]) run(node int32, s *stream[Req, Resp]) error {
	exchange, err := c.open(s.ctx, node)
	if err != nil {
		return err
	}
	c.wg.Go(func() {
		s.fail(sendBatches(s.ctx, s.queue, func(batch []Req) error { return exchange.Send(batch, s.number) }))
	})
	for {
		batch, err := exchange.Recv()
		if err != nil {
			return err
		}
		for _, resp := range batch {
			if to := s.take(resp.GetId()); to != nil {
				to <- resp
			}
		}
	}
}

func (s *stream[Req, Resp]) call(ctx context.Context, req Req) (none Resp, _ error) {
	response := make(chan Resp, 1)
	s.mu.Lock()
	s.waiting[req.GetId()] = response
	s.mu.Unlock()
	defer s.take(req.GetId())
	for queue := s.queue; ; queue = nil {
		select {
		case queue <- req:
		case resp := <-response:
			return resp, nil
		case <-s.ctx.Done():
			return none, context.Cause(s.ctx)
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
}

// take removes a call and returns its channel, or nil if the call has ended.
func (s *stream[Req, Resp]) take(id uint64) chan<- Resp {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := s.waiting[id]
	delete(s.waiting, id)
	return to
}
