package kerberos

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// lossyKDC responds to the third datagram.
type lossyKDC struct {
	packetConn
	requests chan string
}

func (k lossyKDC) Write(request []byte) (int, error) {
	k.requests <- string(request)
	return len(request), nil
}

func (k lossyKDC) ReadFrom(response []byte) (int, net.Addr, error) {
	<-k.requests
	<-k.requests
	return copy(response, "response to "+<-k.requests), nil, nil
}

func TestLostDatagramsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &datagramConn{packetConn: lossyKDC{requests: make(chan string, 1)}}
		start, response := time.Now(), make([]byte, 100)
		_, err := conn.Write([]byte("request"))
		check(t, err)
		n, _, err := conn.ReadFrom(response)
		if err != nil || string(response[:n]) != "response to request" || time.Since(start) != 2*time.Second {
			t.Errorf("got %q and %v after %s", response[:n], err, time.Since(start))
		}
	})
}

func TestLengthOfAResponse(t *testing.T) {
	read := func(segments ...string) (string, error) {
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			defer far.Close()
			for _, segment := range segments {
				_, _ = io.WriteString(far, segment)
			}
		}()
		length := make([]byte, 4)
		n, err := (&streamConn{Conn: near}).Read(length)
		return string(length[:n]), err
	}
	if length, err := read("\x00\x00", "\x01\x02"); err != nil || length != "\x00\x00\x01\x02" {
		t.Errorf("got %q and %v", length, err)
	}
	_, err := read("HTTP/1.1 400 Bad Request")
	wantError(t, err, "not a KDC")
}
