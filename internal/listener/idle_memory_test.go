package listener

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"
)

// idleClients is how many connections the test opens, idleTLS what each may hold in the listener's process.
const idleClients, idleTLS = 90, 40 << 10

// TestIdleTLSConnectionsAreSmall: a connection that has served a request and waits for the next holds little. The clients are another process, so that
// their memory does not count.
func TestIdleTLSConnectionsAreSmall(t *testing.T) {
	if addr := os.Getenv("TEST_IDLE_CLIENTS"); addr != "" {
		var open []*tls.Conn
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(os.Getenv("TEST_CA")))
		for range idleClients {
			c, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, ServerName: "localhost"})
			if err != nil {
				t.Fatal(err)
			}
			send(t, c, request(keyEcho, "hello"))
			expect(t, c, "hello")
			open = append(open, c)
		}
		os.Stdout.WriteString("open\n")
		io.Copy(io.Discard, os.Stdin)
		runtime.KeepAlive(open)
		return
	}
	if testing.Short() {
		t.Skip("it starts another process")
	}
	f := overTLS(t, nil)
	defer f.stop()
	used := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // stacks shrink at one, and are free after the next
		runtime.ReadMemStats(&m)
		return m.HeapAlloc + m.StackInuse
	}
	before := used()
	cmd := exec.Command(os.Args[0], "-test.run", "^TestIdleTLSConnectionsAreSmall$")
	cmd.Env = append(os.Environ(), "TEST_IDLE_CLIENTS="+f.l.ports[0].Addr().String(), "TEST_CA="+string(tlsKeys(t).ca.PEM))
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if said, err := bufio.NewReader(out).ReadString('\n'); said != "open\n" {
		t.Fatalf("the clients say %q (%v)", said, err)
	}
	each := (used() - before) / idleClients
	t.Logf("%d bytes a connection", each)
	if each > idleTLS {
		t.Errorf("an idle connection holds %d bytes, more than %d", each, idleTLS)
	}
	in.Close()
	io.Copy(io.Discard, out)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
