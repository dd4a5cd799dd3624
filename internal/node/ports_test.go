package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The log at the start says for each listener where it listens, and which address its clients are told.
func TestListenersInTheLog(t *testing.T) {
	cfg := settings(t, "kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0,OUTSIDE://127.0.0.1:0,PRIVATE://127.0.0.1:0",
		"listener.security.protocol.map", "OUTSIDE:PLAINTEXT,PRIVATE:PLAINTEXT", "advertised.listeners", "PLAINTEXT://:1,OUTSIDE://broker.invalid:2")
	var bound []string
	log := logOf(t, cfg, func(n *Node) {
		for _, p := range n.net.ports {
			bound = append(bound, p.bound.Addr().String())
		}
	})
	for i, want := range []string{
		`level=INFO msg="advertising listener" kafka=localhost:1 reason="the Kafka port is bound to loopback" listener=PLAINTEXT`,
		`level=INFO msg="advertising listener" kafka=broker.invalid:2 reason="set by -o" listener=OUTSIDE`,
		`level=WARN msg="listener is missing from advertised.listeners; its clients will find no broker" listener=PRIVATE`,
	} {
		want += " protocol=PLAINTEXT listening=" + bound[i] + "\n"
		if strings.Count(log, want) != 1 {
			t.Errorf("want once %sin the log:\n%s", want, log)
		}
	}
}

// A node serves each of its listeners, and tells the clients of each its address.
func TestListeners(t *testing.T) {
	cfg := settings(t, "kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0,PRIVATE://127.0.0.1:0",
		"listener.security.protocol.map", "INSIDE:PLAINTEXT,PRIVATE:PLAINTEXT", "inter.broker.listener.name", "INSIDE")
	if err := runUntilReady(t, cfg, func(n *Node) {
		for i, p := range n.net.ports {
			at := p.bound.Addr().String()
			cl, err := kgo.NewClient(kgo.SeedBrokers(at), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Replace(at, "127.0.0.1", "localhost", 1)
			if got := fmt.Sprintf("%s:%d", resp.Brokers[0].Host, resp.Brokers[0].Port); got != want {
				t.Errorf("the clients of %s are told %s, want %s", p.Name, got, want)
			}
			if r, err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).First(); err != nil || r.Offset != int64(i) {
				t.Errorf("%s: record %v (%v), want offset %d", p.Name, r, err, i)
			}
			cl.Close()
		}
		if n.net.advertised != n.net.ports[1].told {
			t.Errorf("other nodes are told %s, want the address of INSIDE", n.net.advertised.Addr())
		}
		var names []string
		for _, l := range n.Image().Broker(1).Listeners {
			names = append(names, l.Name)
		}
		if want := []string{"PLAINTEXT", "INSIDE", "PRIVATE"}; !slices.Equal(names, want) {
			t.Errorf("registered are %v, want %v", names, want)
		}
	}); err != nil {
		t.Fatal(err)
	}
}
