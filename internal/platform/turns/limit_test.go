package turns

import (
	"io"
	"net"
	"testing"
)

// An address that has as many connections as it may gets no more until it closes one.
func TestConnectionsOfAnAddress(t *testing.T) {
	under, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	rejected := make(chan string, 9)
	limit := &Limit{Most: 2, Rejected: func(from string) { rejected <- from }}
	l := limit.Listen(under)
	defer l.Close()
	accepted := make(chan net.Conn, 9)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	dial()
	dial()
	first, second := <-accepted, <-accepted
	for range 2 {
		if _, err := dial().Read(make([]byte, 1)); err == nil {
			t.Error("a third connection is served")
		}
	}
	if n := len(rejected); n != 1 || <-rejected != "127.0.0.1" {
		t.Errorf("got %d reports of rejected connections, want one with the client's address", n)
	}
	first.Close()
	first.Close() // closing twice gives back one
	third := dial()
	c := <-accepted
	if _, err := c.Write([]byte("x")); err != nil {
		t.Error(err)
	}
	if _, err := io.ReadFull(third, make([]byte, 1)); err != nil {
		t.Error(err)
	}
	c.Close()
	second.Close()
	if len(limit.held) != 0 {
		t.Errorf("after the last connection %v are held", limit.held)
	}
}
