package raftrpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// pulses holds the streams on which a leader sends its heartbeats, one per follower. An idle leader does little
// else, and a unary call per heartbeat costs twice as much. The streams are separate from Raft's pipelines,
// which may be waiting for a follower's disk.
type pulses struct {
	mu      sync.Mutex
	streams map[int32]*pulse
}

type pulse struct {
	in     leaderTerm
	mu     sync.Mutex // one heartbeat is sent at a time
	stream grpc.BidiStreamingClient[raftv1.AppendEntriesRequest, raftv1.AppendEntriesResponse]
}

// send sends a heartbeat. It returns false if the follower has no working stream for this term.
func (p *pulses) send(node int32, in leaderTerm, req *raftv1.AppendEntriesRequest) bool {
	p.mu.Lock()
	s := p.streams[node]
	p.mu.Unlock()
	if s == nil || s.in != in {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.Send(req) == nil
}

// put adds a stream, unless the follower already has one for this term.
func (p *pulses) put(node int32, s *pulse) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if before := p.streams[node]; before != nil && before.in == s.in {
		return false
	}
	p.streams[node] = s
	return true
}

func (p *pulses) remove(node int32, s *pulse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams[node] == s {
		delete(p.streams, node)
	}
}

// sendBeats sends a heartbeat to followers without waiting for the responses.
func (i *Instance) sendBeats(to map[int32]raftv1.RaftClient, in leaderTerm, req *raftv1.AppendEntriesRequest) {
	for node, c := range to {
		if i.pulses.send(node, in, req) {
			continue
		}
		go func() { // exits when the leadership ends
			if _, err := i.sendBeat(node, c, in, req); err == nil {
				i.hearResponses(node, c, in)
			}
		}()
	}
}

// hearResponses opens a heartbeat stream to a follower, and records its responses until the stream breaks.
func (i *Instance) hearResponses(node int32, c raftv1.RaftClient, in leaderTerm) {
	// Get the context before checking Raft's state, as Confirm does. If this node leads at the check, the end of that
	// leadership cancels the context and closes the stream.
	ctx, cancel := context.WithCancel(i.leadershipCtx())
	defer cancel()
	if !i.leads(in.term) {
		return
	}
	stream, err := c.Pipeline(ctx)
	if err != nil {
		return
	}
	_ = stream.Context() // binds it to this connection: see AppendEntriesPipeline
	s := &pulse{in: in, stream: stream}
	if !i.pulses.put(node, s) {
		return
	}
	defer i.pulses.remove(node, s)
	for {
		response, err := stream.Recv()
		if err != nil {
			return
		}
		i.contacts.hearResponse(node, in, response.GetTerm(), time.Now())
	}
}
