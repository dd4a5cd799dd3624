package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// maxInFlight is how many requests of a pipeline may be waiting for their responses.
const maxInFlight = 32

var (
	errPipelineFull   = errors.New("the pipeline was aborted because the follower stopped responding")
	errPipelineClosed = errors.New("the pipeline is closed")
)

// pipeline is a stream of AppendEntries requests to one follower.
//
// Raft treats every future that it receives as a response: it renews its lease before it checks for an error.
// The future of a failed request is therefore never delivered. Instead the pipeline breaks, and Raft notices at
// its next AppendEntries, at the latest when it sends the commit index.
//
// A stalled follower fills the pipeline. Raft would then wait forever for a free slot while heartbeats keep it
// the leader, so that wait has a timeout.
//
// Raft's replication goroutine sends, and a separate goroutine runs receive.
type pipeline struct {
	instance *Instance
	node     int32
	stream   grpc.BidiStreamingClient[raftv1.AppendEntriesRequest, raftv1.AppendEntriesResponse]
	cancel   context.CancelCauseFunc
	done     <-chan struct{} // closed when the pipeline has broken or was closed
	cause    func() error

	inFlight  chan *appendFuture     // requests without a response, in order; its capacity limits the pipeline
	responded chan raft.AppendFuture // completed requests, for Raft to consume
	stopped   chan struct{}          // closed when receive has exited
	once      sync.Once

	accepted atomic.Pointer[raft.AppendEntriesRequest] // the last request, if the follower accepted it
}

// AppendEntriesPipeline implements raft.Transport.
func (i *Instance) AppendEntriesPipeline(_ raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	node, c, err := i.client(target, i.transport.opts.Peers.Conn)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(i.ctx)
	// The deadline is only for opening the stream, which waits for the connection.
	late := time.AfterFunc(i.transport.opts.CallTimeout, func() { cancel(context.DeadlineExceeded) })
	stream, err := c.Pipeline(ctx, waitForReady)
	if err == nil && !late.Stop() {
		err = context.DeadlineExceeded
	}
	if err != nil {
		late.Stop()
		cancel(err)
		return nil, i.callError("Pipeline", node, err)
	}
	// Calling Context binds the stream to this connection. Otherwise gRPC would transparently retry a stream
	// that has no response yet on a new connection. The receiver would then wait for that connection while
	// holding the stream's lock, and the sender would wait for the lock instead of noticing that the pipeline
	// is broken.
	_ = stream.Context()
	p := &pipeline{
		instance: i, node: node, stream: stream, cancel: cancel, done: ctx.Done(),
		cause:     func() error { return context.Cause(ctx) },
		inFlight:  make(chan *appendFuture, maxInFlight),
		responded: make(chan raft.AppendFuture, maxInFlight),
		stopped:   make(chan struct{}),
	}
	go p.receive()
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. Raft calls it from one goroutine.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.instance.trim(args)
	f := &appendFuture{start: time.Now(), args: args, resp: resp, pipeline: p, done: make(chan struct{})}
	if p.respond(f) {
		return f, nil
	}
	// The timeout covers both waits: for a free slot, and for the connection's flow control.
	late := time.AfterFunc(p.instance.transport.opts.CallTimeout, func() {
		p.fail(errPipelineFull)
	})
	defer late.Stop()
	select {
	case p.inFlight <- f:
	case <-p.done:
		return nil, p.broken()
	}
	if err := p.stream.Send(encodeAppendRequest(args)); err != nil {
		p.fail(fmt.Errorf("send: %w", err))
		return nil, p.broken()
	}
	return f, nil
}

// respond completes a request locally if it would tell the follower nothing new, and reports whether it did. An
// idle Raft sends such requests many times a second to propagate the commit index. They also show that the
// follower is alive, but so do heartbeats, so the request is sent only if those get no response.
func (p *pipeline) respond(f *appendFuture) bool {
	last := p.accepted.Load()
	if last == nil || len(p.inFlight) > 0 || len(f.args.Entries) > 0 || f.args.Term != last.Term || f.args.LeaderCommitIndex != last.LeaderCommitIndex ||
		f.args.PrevLogEntry != lastEntry(last) {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
	}
	if !p.instance.hears(p.node, leaderTerm{p.instance.self.NodeID, f.args.Term}, f.start) {
		return false
	}
	*f.resp = raft.AppendEntriesResponse{RPCHeader: p.instance.header(), Term: f.args.Term, LastLog: f.args.PrevLogEntry, Success: true}
	close(f.done)
	select {
	case p.responded <- f:
		return true
	default: // Raft is slow to consume the responses
		f.done = make(chan struct{})
		return false
	}
}

// lastEntry returns the index of the follower's last entry after it has accepted a request.
func lastEntry(args *raft.AppendEntriesRequest) uint64 {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index
	}
	return args.PrevLogEntry
}

// receive delivers the responses in order. It runs until the pipeline breaks or is closed.
func (p *pipeline) receive() {
	defer close(p.stopped)
	for {
		m, err := p.stream.Recv()
		if err != nil {
			p.fail(fmt.Errorf("receive: %w", err))
			return
		}
		var f *appendFuture
		select {
		case f = <-p.inFlight:
		default:
			p.fail(errors.New("received a response without a request"))
			return
		}
		*f.resp = *decodeAppendResponse(m)
		p.accepted.Store(nil)
		taken := f.resp.Success && f.resp.Term == f.args.Term
		close(f.done)
		select {
		case p.responded <- f:
		case <-p.done:
			return
		}
		if taken { // only after the delivery, so that answer cannot overtake this response
			p.accepted.Store(f.args)
		}
	}
}

// fail breaks the pipeline. Only the first error is kept.
func (p *pipeline) fail(err error) {
	p.once.Do(func() {
		if p.instance.ctx.Err() == nil && !errors.Is(err, errPipelineClosed) {
			p.instance.transport.opts.Metrics.pipelineBreaks.Inc()
		}
		p.cancel(err)
	})
}

func (p *pipeline) broken() error { return p.instance.callError("Pipeline", p.node, p.cause()) }

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responded }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.fail(errPipelineClosed)
	<-p.stopped
	return nil
}

// appendFuture is a request of a pipeline.
type appendFuture struct {
	start    time.Time
	args     *raft.AppendEntriesRequest
	resp     *raft.AppendEntriesResponse
	pipeline *pipeline
	done     chan struct{}
}

var _ raft.AppendFuture = (*appendFuture)(nil)

// Error implements raft.Future.
func (f *appendFuture) Error() error {
	select {
	case <-f.done:
		return nil
	case <-f.pipeline.stopped:
	}
	select {
	case <-f.done: // completed just before the pipeline stopped
		return nil
	default:
		return f.pipeline.broken()
	}
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
