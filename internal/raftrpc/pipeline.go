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

// maxInFlight is how many requests of a pipeline may wait for their answers.
const maxInFlight = 32

var (
	errPipelineFull   = errors.New("the pipeline was aborted because the follower stopped responding")
	errPipelineClosed = errors.New("the pipeline is closed")
)

// pipeline is a stream of AppendEntries to one follower.
//
// Raft counts every future that it gets as an answer: it renews its lease before it looks for an error. So the future of a
// failed request is never delivered. Instead the pipeline breaks, and raft notices at its next AppendEntries, at the latest
// when it sends the commit index. A follower that stalls fills all places of the pipeline. Raft would then wait for a free
// place for ever, while heartbeats keep it the leader, so that wait has a timeout.
//
// Raft's replication goroutine sends, and the goroutine of receive receives.
type pipeline struct {
	i      *Instance
	node   int32
	stream grpc.BidiStreamingClient[raftv1.AppendEntriesRequest, raftv1.AppendEntriesResponse]
	cancel context.CancelCauseFunc
	done   <-chan struct{} // closed when the pipeline has broken or was closed
	cause  func() error

	inFlight chan *appendFuture     // requests without an answer, in order; its capacity is the number of places
	answered chan raft.AppendFuture // requests with their answers, for raft
	stopped  chan struct{}          // the receiver has ended
	once     sync.Once

	accepted atomic.Pointer[raft.AppendEntriesRequest] // the last request, if the follower has taken it
}

// AppendEntriesPipeline implements raft.Transport.
func (i *Instance) AppendEntriesPipeline(_ raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	node, c, err := i.client(target, i.t.o.Peers.Conn)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(i.ctx)
	// The deadline is only for opening the stream, which waits for the connection.
	late := time.AfterFunc(i.t.o.CallTimeout, func() { cancel(context.DeadlineExceeded) })
	stream, err := c.Pipeline(ctx, waitForReady)
	if err == nil && !late.Stop() {
		err = context.DeadlineExceeded
	}
	if err != nil {
		late.Stop()
		cancel(err)
		return nil, i.callError("Pipeline", node, err)
	}
	// Reading its context binds the stream to this connection. Otherwise gRPC would open a stream without an answer again on a
	// new connection: the receiver would wait for that connection while it holds the stream's lock, and the sender would wait
	// for the lock instead of noticing that the pipeline is broken.
	_ = stream.Context()
	p := &pipeline{
		i: i, node: node, stream: stream, cancel: cancel, done: ctx.Done(),
		cause:    func() error { return context.Cause(ctx) },
		inFlight: make(chan *appendFuture, maxInFlight),
		answered: make(chan raft.AppendFuture, maxInFlight),
		stopped:  make(chan struct{}),
	}
	go p.receive()
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. raft calls it from one goroutine.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.i.trim(args)
	f := &appendFuture{start: time.Now(), args: args, resp: resp, p: p, done: make(chan struct{})}
	if p.answer(f) {
		return f, nil
	}
	// The timeout covers both waits: for a place, and for the connection's flow control.
	late := time.AfterFunc(p.i.t.o.CallTimeout, func() {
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

// answer answers a request that tells the follower nothing new. In a lull raft sends such ones to spread the commit index, many times a second. They show
// that the follower is alive, too, and so do the heartbeats: where these are not answered the request is sent.
func (p *pipeline) answer(f *appendFuture) bool {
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
	if !p.i.hears(p.node, leaderTerm{p.i.self.NodeID, f.args.Term}, f.start) {
		return false
	}
	*f.resp = raft.AppendEntriesResponse{RPCHeader: p.i.header(), Term: f.args.Term, LastLog: f.args.PrevLogEntry, Success: true}
	close(f.done)
	select {
	case p.answered <- f:
		return true
	default: // raft is late
		f.done = make(chan struct{})
		return false
	}
}

// lastEntry returns the index of the last entry that a follower has which has taken a request.
func lastEntry(args *raft.AppendEntriesRequest) uint64 {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index
	}
	return args.PrevLogEntry
}

// receive delivers the answers in order. It runs until the pipeline breaks or is closed.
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
		case p.answered <- f:
		case <-p.done:
			return
		}
		if taken { // from now on: answers must stay in order
			p.accepted.Store(f.args)
		}
	}
}

// fail breaks the pipeline. Only the first of several errors counts.
func (p *pipeline) fail(err error) {
	p.once.Do(func() {
		if p.i.ctx.Err() == nil && !errors.Is(err, errPipelineClosed) {
			p.i.t.o.Metrics.pipelineBreaks.Inc()
		}
		p.cancel(err)
	})
}

func (p *pipeline) broken() error { return p.i.callError("Pipeline", p.node, p.cause()) }

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answered }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.fail(errPipelineClosed)
	<-p.stopped
	return nil
}

// appendFuture is a request of a pipeline.
type appendFuture struct {
	start time.Time
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	p     *pipeline
	done  chan struct{}
}

var _ raft.AppendFuture = (*appendFuture)(nil)

// Error implements raft.Future.
func (f *appendFuture) Error() error {
	select {
	case <-f.done:
		return nil
	case <-f.p.stopped:
	}
	select {
	case <-f.done: // answered just before the end
		return nil
	default:
		return f.p.broken()
	}
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
