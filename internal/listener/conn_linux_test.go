package listener

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unsafe"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// TestClientsThatDoNotReadHoldLittle: the system takes some hundred kilobytes for a client that reads nothing, not megabytes.
func TestClientsThatDoNotReadHoldLittle(t *testing.T) {
	server, client := tcpPair(t)
	defer client.Close()
	conn := newConn(server)
	defer conn.Close()
	// The deadline ends the wait for a client that never reads; a slow machine writes less until then, never more.
	if err := conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(make([]byte, 16<<20), false, true); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("16 MiB that nobody reads: %v", err)
	}
	if n := conn.Taken(); n > 1<<20 {
		t.Errorf("%d bytes were taken that nobody reads", n)
	}
}

// TestFilesThatSendfileRefusesAreCopied sends memory of this process out of /proc/self/mem, which can be read and not spliced, like files
// of some network and FUSE file systems.
func TestFilesThatSendfileRefusesAreCopied(t *testing.T) {
	want := pattern(5 << 20)
	f, err := vfs.OS{}.Open("/proc/self/mem")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	server, client := tcpPair(t)
	defer client.Close()
	conn := newConn(server)
	defer conn.Close()
	r := FileRange{File: f, Off: int64(uintptr(unsafe.Pointer(&want[0]))), N: len(want)}
	sent, err := conn.SendFile(r, false)
	if err != nil || sent == 0 || sent == r.N {
		t.Fatalf("a try sent %d bytes: %v", sent, err)
	}
	got := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(client)
		got <- b
	}()
	r.Off, r.N = r.Off+int64(sent), r.N-sent
	if n, err := conn.SendFile(r, true); err != nil || n != r.N {
		t.Fatalf("%d of %d bytes: %v", n, r.N, err)
	}
	if _, err := conn.SendFile(FileRange{File: f, Off: 0, N: 10}, true); !Unreadable(err) { // nothing lies at address 0
		t.Errorf("a file that cannot be read: %v", err)
	}
	conn.Close()
	if !bytes.Equal(<-got, want) {
		t.Error("the client has something else")
	}
}

// TestFastReadersMayHaveMore: the system may hold more for a client while that reads fast, as long as these clients are few.
func TestFastReadersMayHaveMore(t *testing.T) {
	l, err := New(Options{Handler: newHandler(), Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(), Memory: memory.New(16 << 20)})
	if err != nil {
		t.Fatal(err)
	}
	fill := func(c *Client) int64 { // writes as much as the system takes
		t.Helper()
		for {
			n, err := c.conn.Write(make([]byte, 1<<20), false, false)
			if err != nil {
				t.Fatal(err)
			}
			if n == 0 {
				return c.conn.Taken()
			}
		}
	}
	var clients []*Client
	var peers []net.Conn
	for range 6 {
		server, client := tcpPair(t)
		defer client.Close()
		c := newClient(l, Plaintext, newConn(server), 0)
		defer c.conn.Close()
		clients, peers = append(clients, c), append(peers, client)
	}
	c := clients[0]
	c.noteSpeed(8<<20, 10*time.Second)
	little := fill(c)
	if c.fast.Load() {
		t.Fatal("a client that took 8 MiB in 10 s reads quickly")
	}
	for _, c := range clients {
		c.noteSpeed(8<<20, 10*time.Millisecond)
	}
	if l.fastReaders.Load() != 4 || clients[4].fast.Load() {
		t.Errorf("%d clients may have more, but half the account is enough for 4", l.fastReaders.Load())
	}
	if more := fill(c); more < little+fastUnsent/2 {
		t.Errorf("%d bytes are taken for a client that reads quickly, %d for another", more, little)
	}
	c.checkSpeed()
	c.checkSpeed()
	if !c.fast.Load() {
		t.Errorf("a client does not count any more for which the system holds %d bytes", c.conn.Unsent())
	}
	if _, err := io.CopyN(io.Discard, peers[0], c.conn.Taken()); err != nil {
		t.Fatal(err)
	}
	c.checkSpeed()
	if c.fast.Load() || l.fastReaders.Load() != 3 {
		t.Errorf("a client that has stopped to read still counts as quick, one of %d", l.fastReaders.Load())
	}
}

// TestAWaitForTheClientKeepsNoFileOpen: the files of a failed disk are closed, so that the operator can unmount it.
func TestAWaitForTheClientKeepsNoFileOpen(t *testing.T) {
	const size = 16 << 20
	name := filepath.Join(t.TempDir(), "segment")
	f, err := vfs.OS{}.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := f.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var link string
	if err := errors.Join(f.Truncate(size), raw.Control(func(fd uintptr) { link = fmt.Sprint("/proc/self/fd/", fd) })); err != nil {
		t.Fatal(err)
	}
	server, client := tcpPair(t)
	defer client.Close()
	conn := newConn(server)
	defer conn.Close()
	result := make(chan error, 1)
	go func() {
		_, err := conn.SendFile(FileRange{File: f, N: size}, true)
		result <- err
	}()
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	target, err := os.Readlink(link)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the descriptor is closed", func() error {
		if now, err := os.Readlink(link); err == nil && now == target {
			return fmt.Errorf("%s is still open", name)
		}
		return nil
	})
	go io.Copy(io.Discard, client)
	if err := <-result; !Unreadable(err) {
		t.Errorf("sending the rest of a closed file: %v", err)
	}
}
