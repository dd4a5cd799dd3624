package socket

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func pair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		server.Close()
	})
	return Wrap(client), Wrap(server)
}

func TestWriteLargerThanTheSocketBuffers(t *testing.T) {
	client, server := pair(t)
	want := make([]byte, 16<<20)
	rand.Read(want)
	go func() {
		defer client.Close()
		if n, err := client.Write(want); n != len(want) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
	}()
	if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes that differ from the %d written: %v", len(got), len(want), err)
	}
}

func TestErrorsMatchPackageNet(t *testing.T) {
	client, server := pair(t)
	p := make([]byte, 1)
	_ = server.SetReadDeadline(time.Now().Add(time.Millisecond))
	if n, err := server.Read(p); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) || !os.IsTimeout(err) {
		t.Errorf("read after the deadline: %d, %v", n, err)
	}
	server.Close()
	if n, err := server.Read(p); n != 0 || !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after Close: %d, %v", n, err)
	}
	var err error
	for err == nil {
		_, err = client.Write(p)
	}
	if e, ok := errors.AsType[*net.OpError](err); !ok || e.Op != "write" || e.Timeout() {
		t.Errorf("write to a closed peer: %v", err)
	}
}
