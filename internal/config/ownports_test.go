package config

import (
	"fmt"
	"testing"
)

// The Raft port has TLS by the same properties as a listener, and is none.
func TestRaftPort(t *testing.T) {
	c := load(t, Sources{
		Flags:   set("listener.security.protocol.map=raft:SSL", "listener.name.raft.ssl.keystore.location=/n.pem", "ssl.truststore.location=/ca.pem", "raft.new.nodes=4@broker-4,5@10.0.0.5:5001,4@b4,6@[::1]"),
		Environ: []string{"CHRONIK_LISTENER_NAME_RAFT_SSL_KEY_PASSWORD=x"},
	})
	if got := len(c.Listeners()); got != 1 || c.PortProtocol(RaftListener) != SSL {
		t.Errorf("%d listeners, the Raft port is %s", got, c.PortProtocol(RaftListener))
	}
	for property, want := range map[string]string{"ssl.keystore.location": "/n.pem", "ssl.truststore.location": "/ca.pem", "ssl.key.password": "x"} {
		if got := c.ForListener(RaftListener, property).Text; got != want {
			t.Errorf("%s is %q, want %q", property, got, want)
		}
	}
	if got := fmt.Sprint(c.NewNodes()); got != "map[4:[broker-4 b4] 5:[10.0.0.5] 6:[::1]]" {
		t.Errorf("new nodes: %s", got)
	}
	if list := c.WithoutEffect(); len(list) > 0 {
		t.Errorf("without effect: %v", list)
	}
	c = load(t, Sources{Flags: set("listener.name.raft.ssl.keystore.location=/n.pem", "raft.ssl.optional=true", "raft.new.nodes=4@b")})
	if list := c.WithoutEffect(); len(list) != 3 {
		t.Errorf("without effect on a plaintext port: %v", list)
	}
	for flag, want := range map[string]string{
		"listeners=RAFT://:1":                          "-o listeners=RAFT://:1: RAFT is reserved for a port that does not serve Kafka clients; rename the listener",
		"listener.security.protocol.map=RAFT:SASL_SSL": "-o listener.security.protocol.map=RAFT:SASL_SSL: that port does not support SASL; use RAFT:SSL or RAFT:PLAINTEXT",
		"listener.name.raft.ssl.client.auth=none":      "-o listener.name.raft.ssl.client.auth=none: the Raft port always requires client certificates; remove it",
		"raft.new.nodes=broker-4":                      `-o raft.new.nodes=broker-4: invalid node "broker-4"; use id@host, as in 4@broker-4`,
	} {
		if _, err := Load(Sources{Flags: set(flag)}); err == nil || err.Error() != want {
			t.Errorf("%s\ngot  %v\nwant %s", flag, err, want)
		}
	}
}
