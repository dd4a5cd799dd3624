package replication

import (
	"bytes"
	"net"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/listener"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// narrowSocket accepts room bytes without waiting.
type narrowSocket struct {
	listener.Conn
	room    int
	written bytes.Buffer
}

func (c *narrowSocket) Write(p []byte, _, wait bool) (int, error) {
	if !wait {
		p = p[:min(len(p), c.room)]
		c.room -= len(p)
	}
	return c.written.Write(p)
}

func TestSendLeavesWhatDoesNotFitToTheWriter(t *testing.T) {
	for _, room := range []int{0, 5, 1000} {
		conn, peer := net.Pipe()
		defer conn.Close()
		defer peer.Close()
		socket := &narrowSocket{room: room}
		s := &stream{
			leader: NewLeader(LeaderOptions{Relay: noRelay{}, Registerer: prometheus.NewRegistry()}), conn: conn, out: socket,
			wake: make(chan struct{}, 1), writing: make(chan struct{}, 1), maxBytes: messageBytes,
		}
		for number := range uint32(2) { // the second message must not overtake the rest of the first
			s.ready = true
			s.listLocked(&served{stream: s, number: number, hasNews: true, rejection: replicav1.Records_REFUSAL_NOT_LEADER})
			s.Send()
		}
		if signaled := len(s.wake) > 0; signaled != (socket.room == 0) {
			t.Errorf("room for %d bytes: the writer is signaled: %v", room, signaled)
		} else if signaled {
			if err := s.respond(false); err != nil {
				t.Fatal(err)
			}
		}
		for number := range uint32(2) {
			m := new(replicav1.Records)
			_, err := readMessage(&socket.written, m, nil)
			if err != nil || len(m.GetPartitions()) != 1 || m.GetPartitions()[0].GetNumber() != number {
				t.Errorf("room for %d bytes: message %d is %v, with the error %v", room, number, m, err)
			}
		}
		if n := socket.written.Len(); n > 0 {
			t.Errorf("room for %d bytes: %d bytes follow the messages", room, n)
		}
	}
}
