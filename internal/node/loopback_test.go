package node

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clients reach the Kafka port and the admin port whether they resolve localhost to ::1 or to 127.0.0.1.
func TestLocalhostIsBothAddresses(t *testing.T) {
	probe, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Skipf("SKIPPED, NOT TESTED: this machine has no ::1: %v", err)
	}
	probe.Close()
	for _, bind := range []string{"127.0.0.1", "::1", "localhost"} {
		cfg := settings(t, "bind.addr", bind, "admin.addr", net.JoinHostPort(bind, "0"))
		if err := runUntilReady(t, cfg, func(n *Node) {
			if n.net.advertised.Host != "localhost" {
				t.Errorf("clients are told %s", n.net.advertised.Host)
			}
			for _, addr := range []string{n.KafkaAddr(), n.net.admin.Addr()} {
				_, port, _ := net.SplitHostPort(addr)
				for _, host := range []string{"127.0.0.1", "::1"} {
					c, err := net.DialTimeout("tcp", net.JoinHostPort(host, port), 10*time.Second)
					if err != nil {
						t.Errorf("bound to %s: %v", bind, err)
						continue
					}
					c.Close()
				}
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// A node starts if it can bind only one of the two addresses: without IPv6, or beside another program.
func TestOneLoopbackAddressIsEnough(t *testing.T) {
	for try := 1; ; try++ {
		taken, err := net.Listen("tcp6", "[::1]:0")
		if err != nil {
			t.Skipf("SKIPPED, NOT TESTED: this machine has no ::1: %v", err)
		}
		defer taken.Close()
		_, port, _ := net.SplitHostPort(taken.Addr().String())
		err = runUntilReady(t, settings(t, "kafka.port", port), nil)
		if errors.Is(err, syscall.EADDRINUSE) && try < freePortTries { // somebody has it at 127.0.0.1 too
			continue
		}
		if err != nil {
			t.Error(err)
		}
		break
	}
	for _, missing := range []string{"[2001:db8::1]:0", "203.0.113.1:0"} {
		if l, err := net.Listen("tcp", missing); err == nil {
			l.Close()
		} else if !noSuchAddress(err) {
			t.Errorf("%v is not taken for an address that the machine lacks", err)
		}
	}
}

// Two listeners may share a port, one at each of the two addresses. Then localhost is neither.
func TestAListenerForEachLoopbackAddress(t *testing.T) {
	for try := 1; ; try++ {
		free, err := net.Listen("tcp6", "[::1]:0")
		if err != nil {
			t.Skipf("SKIPPED, NOT TESTED: this machine has no ::1: %v", err)
		}
		_, port, _ := net.SplitHostPort(free.Addr().String())
		free.Close()
		cfg := settings(t, "kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:"+port+",B://[::1]:"+port, "listener.security.protocol.map", "B:PLAINTEXT")
		err = runUntilReady(t, cfg, func(n *Node) {
			for _, host := range []string{"127.0.0.1", "::1"} {
				cl, err := kgo.NewClient(kgo.SeedBrokers(net.JoinHostPort(host, port)))
				if err != nil {
					t.Fatal(err)
				}
				resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl)
				if err != nil || resp.Brokers[0].Host != host {
					t.Errorf("the clients at %s are told %+v (%v)", host, resp, err)
				}
				cl.Close()
			}
		})
		if errors.Is(err, syscall.EADDRINUSE) && try < freePortTries { // somebody else has the port
			continue
		}
		if err != nil {
			t.Error(err)
		}
		break
	}
}

func TestLoopbacksEnd(t *testing.T) {
	n := &Node{cfg: settings(t)}
	n.env.setDefaults()
	l, err := n.listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() {
		_, err := l.Accept()
		ended <- err
	}()
	l.Close()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	l.Close()
}
