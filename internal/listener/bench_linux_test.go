package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/cputime"
)

// BenchmarkTLS compares the processor time of ways to send a file over TLS, that of the client included: as the listener does, through a Conn on any
// net.Conn, and with package tls alone, which is the floor.
func BenchmarkTLS(b *testing.B) {
	ca := certstest.New(b, "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Server("node").Pair(b)}, DynamicRecordSizingDisabled: true}
	f, err := vfs.OS{}.Create(b.TempDir() + "/f")
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 1<<20), 0); err != nil {
		b.Fatal(err)
	}
	type sender func(n int) error
	ways := []struct {
		name string
		open func(net.Conn) (send sender, handshake func() error)
	}{
		{"listener", func(c net.Conn) (sender, func() error) { return senderOf(newSecure(c, server), f) }},
		{"net.Conn", func(c net.Conn) (sender, func() error) { return senderOf(newNetTLS(c, server), f) }},
		{"floor", func(c net.Conn) (sender, func() error) {
			t, buf := tls.Server(c, server), make([]byte, 1<<20)
			return func(n int) error {
				if _, err := f.ReadAt(buf[:n], 0); err != nil {
					return err
				}
				_, err := t.Write(buf[:n])
				return err
			}, t.Handshake
		}},
	}
	for _, size := range []int{100, 64 << 10, 1 << 20} {
		for _, way := range ways {
			b.Run(fmt.Sprintf("%d/%s", size, way.name), func(b *testing.B) {
				ln, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					b.Fatal(err)
				}
				defer ln.Close()
				raw, err := net.Dial("tcp", ln.Addr().String())
				if err != nil {
					b.Fatal(err)
				}
				defer raw.Close()
				conn, err := ln.Accept()
				if err != nil {
					b.Fatal(err)
				}
				defer conn.Close()
				send, handshake := way.open(conn)
				client, done := tls.Client(raw, ca.Trust()), make(chan error, 1)
				go func() { done <- handshake() }()
				if err := errors.Join(client.Handshake(), <-done); err != nil {
					b.Fatal(err)
				}
				buf := make([]byte, size)
				began := cputime.Used()
				for b.Loop() {
					go func() { done <- send(size) }()
					if _, err := io.ReadFull(client, buf); err != nil {
						b.Fatal(err)
					}
					if err := <-done; err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(cputime.Used()-began)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

func senderOf(c Conn, f vfs.File) (func(n int) error, func() error) {
	return func(n int) error {
		_, err := c.SendFile(FileRange{File: f, N: n}, true)
		return err
	}, func() error { return c.(secureConn).Handshake(nil) }
}

// counter is a receiver that wants n bytes.
type counter struct {
	buf  []byte
	left int
}

func (c *counter) room() []byte { return c.buf }
func (c *counter) idle() bool   { return false }
func (c *counter) received(n int) error {
	c.left -= n
	if c.left <= 0 {
		return errEnough
	}
	return nil
}

// BenchmarkTLSReads compares ways to read as BenchmarkTLS compares ways to write.
func BenchmarkTLSReads(b *testing.B) {
	ca := certstest.New(b, "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Server("node").Pair(b)}}
	for _, size := range []int{100, 16 << 10, 1 << 20} {
		for _, way := range []string{"listener", "net.Conn", "floor"} {
			b.Run(fmt.Sprintf("%d/%s", size, way), func(b *testing.B) {
				ln, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					b.Fatal(err)
				}
				defer ln.Close()
				raw, err := net.Dial("tcp", ln.Addr().String())
				if err != nil {
					b.Fatal(err)
				}
				defer raw.Close()
				conn, err := ln.Accept()
				if err != nil {
					b.Fatal(err)
				}
				defer conn.Close()
				buf := make([]byte, max(readBuffer, size))
				var handshake, read func() error
				if way == "floor" {
					t := tls.Server(conn, server)
					handshake, read = t.Handshake, func() error { _, err := io.ReadFull(t, buf[:size]); return err }
				} else {
					c := newSecure(conn, server)
					if way == "net.Conn" {
						c = newNetTLS(conn, server)
					}
					handshake, read = func() error { return c.(secureConn).Handshake(nil) }, func() error {
						if err := c.Serve(&counter{buf: buf, left: size}); err != errEnough {
							return err
						}
						return nil
					}
				}
				client, done := tls.Client(raw, &tls.Config{RootCAs: ca.Trust().RootCAs, ServerName: "localhost", DynamicRecordSizingDisabled: true}), make(chan error, 1)
				go func() { done <- handshake() }()
				if err := errors.Join(client.Handshake(), <-done); err != nil {
					b.Fatal(err)
				}
				out := make([]byte, size)
				began := cputime.Used()
				for b.Loop() {
					go func() { _, err := client.Write(out); done <- err }()
					if err := errors.Join(read(), <-done); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(cputime.Used()-began)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}
