package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// echo answers with what it reads.
func echo(callers chan<- Caller) StreamHandler {
	return func(_ context.Context, c net.Conn, caller Caller) {
		callers <- caller
		_, _ = io.Copy(c, c)
	}
}

func say(t *testing.T, c net.Conn, what string) {
	t.Helper()
	got := make([]byte, len(what))
	if _, err := io.WriteString(c, what); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, got); err != nil || string(got) != what {
		t.Fatalf("sent %q, read %q: %v", what, got, err)
	}
}

func TestStreamBesideCalls(t *testing.T) {
	two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
		if _, err := a.peers.Stream(t.Context(), 2, dir(2)); !errors.Is(err, ErrNoStreams) {
			t.Fatalf("a stream to a node that serves none: %v", err)
		}
		callers := make(chan Caller, 1)
		b.server.HandleStreams(echo(callers))
		v := new(voter)
		raftv1.RegisterRaftServer(b.server, v)
		c, err := a.peers.Stream(t.Context(), 2, dir(2))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if caller := <-callers; caller.Identity != identity(1) {
			t.Errorf("the caller is %+v", caller)
		}
		say(t, c, "PRI * HTTP/2.0\r\n\r\n")
		if _, err := raftv1.NewRaftClient(a.peers.Conn(2, dir(2))).RequestVote(t.Context(), &raftv1.RequestVoteRequest{Term: 3}); err != nil || v.asked != 1 {
			t.Errorf("a call beside the stream: %v", err)
		}
		time.Sleep(time.Minute) // neither end has a deadline
		say(t, c, "still here")
	})
}

func TestStreamShowsWhoIsThere(t *testing.T) {
	two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
		b.server.HandleStreams(echo(make(chan Caller, 1)))
		var refused *RejectedError
		if _, err := a.peers.Stream(t.Context(), 2, dir(9)); !errors.As(err, &refused) || refused.Reason != raftv1.Refusal_REASON_WRONG_NODE {
			t.Errorf("a stream to another directory: %v", err)
		}
		b.book.SetMembers(map[int32][16]byte{1: dir(7)})
		if _, err := a.peers.Stream(t.Context(), 2, dir(2)); !errors.As(err, &refused) || refused.Reason != raftv1.Refusal_REASON_UNKNOWN_DIRECTORY ||
			refused.Want != FormatUUID(dir(7)) || refused.Got != FormatUUID(dir(1)) {
			t.Errorf("a stream from another directory: %v", err)
		}
	})
}

func TestStreamsEndWithTheServer(t *testing.T) {
	two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
		callers := make(chan Caller, 1)
		b.server.HandleStreams(echo(callers))
		c, err := a.peers.Stream(t.Context(), 2, [16]byte{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		<-callers
		b.stopServer()
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("the stream outlives its server")
		}
		b.listen()
	})
}

func TestStreamFromSomethingElse(t *testing.T) {
	two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
		b.server.HandleStreams(echo(make(chan Caller, 1)))
		for _, head := range []string{"CHRONIK STREAM 9\r\n\r\n", "C\r\n\r\n", "CHRONIK STREAM 1\r\nno field\r\n\r\n", "C" + string(make([]byte, 2*maxStreamHead))} {
			c, err := a.host.DialContext(t.Context(), "tcp", "b:5001")
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = io.WriteString(c, head) }()
			if got, _ := io.ReadAll(c); len(got) > 0 {
				t.Errorf("%.20q is answered with %q", head, got)
			}
			_ = c.Close()
		}
	})
}
