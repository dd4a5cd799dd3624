package config

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// told describes the listeners of a node, each as NAME:PROTOCOL at the address that it is bound to, and the address that its clients are told.
func told(t *testing.T, c *Config) (list []string) {
	t.Helper()
	m := Machine{Hostname: func() (string, error) { return "h", nil }, Resolves: yes}
	for _, l := range c.Listeners() {
		s := fmt.Sprintf("%s:%s at %s", l.Name, l.Protocol, l.Addr())
		if e, ok := l.Advertised(t.Context(), m, l.Port); ok {
			s += " for " + e.Addr()
		}
		if l.Name == c.RaftHost().Name {
			s += " and nodes"
		}
		list = append(list, s)
	}
	return list
}

func TestListeners(t *testing.T) {
	for _, tt := range []struct {
		name  string
		flags []string
		want  []string
	}{
		{"by flags", []string{"kafka.port=1", "bind.addr=*", "advertised.addr=a"}, []string{"PLAINTEXT:PLAINTEXT at :1 for a:1 and nodes"}},
		{"one", []string{"listeners=PLAINTEXT://:9092"}, []string{"PLAINTEXT:PLAINTEXT at :9092 for h:9092 and nodes"}},
		{"loopback", []string{"listeners=PLAINTEXT://127.0.0.1:9092"}, []string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:9092 for localhost:9092 and nodes"}},
		{
			"inside and outside of Docker",
			[]string{"listeners=INSIDE://0.0.0.0:9092, outside://:9093", "advertised.listeners=INSIDE://broker:9092,OUTSIDE://localhost:19093", "listener.security.protocol.map=inside:PLAINTEXT,OUTSIDE:plaintext"},
			[]string{"INSIDE:PLAINTEXT at 0.0.0.0:9092 for broker:9092 and nodes", "OUTSIDE:PLAINTEXT at :9093 for localhost:19093"},
		},
		{
			"told without a host",
			[]string{"listeners=PLAINTEXT://:1,SSL://10.0.0.1:2", "advertised.listeners=PLAINTEXT://:11,SSL://:12"},
			[]string{"PLAINTEXT:PLAINTEXT at :1 for h:11 and nodes", "SSL:SSL at 10.0.0.1:2 for h:12"},
		},
		{
			"told without a host, on loopback",
			[]string{"listeners=PLAINTEXT://127.0.0.1:1,SSL://:2", "advertised.listeners=PLAINTEXT://:11,SSL://:12", "node.id=1", "peers=2@b:5001"},
			[]string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:1 for localhost:11", "SSL:SSL at :2 for h:12 and nodes"},
		},
		{
			"told without a host, at both loopback addresses",
			[]string{"listeners=PLAINTEXT://127.0.0.1:1,SSL://[::1]:1", "advertised.listeners=PLAINTEXT://a:1,SSL://:11"},
			[]string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:1 for a:1 and nodes", "SSL:SSL at [::1]:1 for [::1]:11"},
		},
		{
			"one that nobody is told",
			[]string{"listeners=A://:1,PLAINTEXT://:2", "advertised.listeners=PLAINTEXT://x:2", "listener.security.protocol.map=A:PLAINTEXT"},
			[]string{"A:PLAINTEXT at :1", "PLAINTEXT:PLAINTEXT at :2 for x:2 and nodes"},
		},
		{
			"for nodes",
			[]string{"listeners=PLAINTEXT://:1,B://:2", "inter.broker.listener.name=B", "listener.security.protocol.map=B:PLAINTEXT"},
			[]string{"PLAINTEXT:PLAINTEXT at :1 for h:1", "B:PLAINTEXT at :2 for h:2 and nodes"},
		},
		{
			"the same port in both families",
			[]string{"listeners=PLAINTEXT://10.0.0.1:1,B://[2001:db8::1]:1", "listener.security.protocol.map=B:PLAINTEXT"},
			[]string{"PLAINTEXT:PLAINTEXT at 10.0.0.1:1 for 10.0.0.1:1 and nodes", "B:PLAINTEXT at [2001:db8::1]:1 for [2001:db8::1]:1"},
		},
		{
			"the same port at both loopback addresses",
			[]string{"listeners=PLAINTEXT://127.0.0.1:1,B://[::1]:1", "listener.security.protocol.map=B:PLAINTEXT"},
			[]string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:1 for 127.0.0.1:1 and nodes", "B:PLAINTEXT at [::1]:1 for [::1]:1"},
		},
		{
			"with TLS",
			[]string{"listeners=SSL://:9093,PLAINTEXT://127.0.0.1:9092", "security.inter.broker.protocol=SSL", "ssl.keystore.location=/a.pem"},
			[]string{"SSL:SSL at :9093 for h:9093 and nodes", "PLAINTEXT:PLAINTEXT at 127.0.0.1:9092 for localhost:9092"},
		},
		{
			"loopback for operators",
			[]string{"listeners=PLAINTEXT://127.0.0.1:9092,SSL://:9093", "node.id=1", "peers=2@b:5001"},
			[]string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:9092 for localhost:9092", "SSL:SSL at :9093 for h:9093 and nodes"},
		},
		{
			"loopback for nodes on the same machine",
			[]string{"listeners=PLAINTEXT://127.0.0.1:9092,SSL://:9093", "node.id=1", "peers=2@localhost:5002"},
			[]string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:9092 for localhost:9092 and nodes", "SSL:SSL at :9093 for h:9093"},
		},
		{
			"loopback for nodes by name",
			[]string{"listeners=A://[::1]:9092,SSL://:9093", "node.id=1", "peers=2@b:5001", "inter.broker.listener.name=A", "listener.security.protocol.map=A:PLAINTEXT"},
			[]string{"A:PLAINTEXT at [::1]:9092 for localhost:9092 and nodes", "SSL:SSL at :9093 for h:9093"},
		},
		{"an old property without effect", []string{"inter.broker.listener.name=INTERNAL"}, []string{"PLAINTEXT:PLAINTEXT at 127.0.0.1:9092 for localhost:9092 and nodes"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := told(t, load(t, Sources{Mode: ByPeers, Flags: set(tt.flags...)})); !slices.Equal(got, tt.want) {
				t.Errorf("%q\nwant %q", got, tt.want)
			}
		})
	}
	c := load(t, Sources{Flags: set("listeners=PLAINTEXT://:9192")})
	if v, _ := c.Lookup("kafka.port"); v.Text != "" || c.AdminAddr != "127.0.0.1:9744" {
		t.Errorf("kafka.port %q, admin port %s", v.Text, c.AdminAddr)
	}
}

// The listener for brokers and operators is the one that Kafka takes for it, where there are others.
func TestOwnListener(t *testing.T) {
	for _, tt := range []struct{ flags, want string }{
		{"listeners=PLAINTEXT://:1", ""},
		{"listeners=SSL://:1 PLAINTEXT://:2", "PLAINTEXT"},
		{"listeners=SSL://:1 X://:2;listener.security.protocol.map=X:SSL", ""},
		{"listeners=SSL://:1 PLAINTEXT://:2;inter.broker.listener.name=SSL", "SSL"},
		{"listeners=SSL://:1 PLAINTEXT://:2;security.inter.broker.protocol=SSL", "SSL"},
	} {
		flags := strings.Split(strings.ReplaceAll(tt.flags, " ", ","), ";")
		if got := load(t, Sources{Flags: set(flags...)}).OwnListener(); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.flags, got, tt.want)
		}
	}
}

func TestMistakesWithListeners(t *testing.T) {
	for _, tt := range []struct {
		flags []string
		want  string
	}{
		{[]string{"listeners=PLAINTEXT://:1", "kafka.port=2"}, "-o kafka.port=2: defines a single plaintext listener and conflicts with listeners (-o); remove this property, or remove listeners and advertised.listeners"},
		{[]string{"advertised.listeners=PLAINTEXT://a:1", "advertised.addr=a"}, "-o advertised.addr=a: defines a single plaintext listener and conflicts with advertised.listeners (-o); remove this property, or remove listeners and advertised.listeners"},
		{[]string{"listeners=:9092"}, `-o listeners=:9092: invalid listener ":9092"; use NAME://host:port, as in PLAINTEXT://:9092`},
		{[]string{"listeners=PLAINTEXT://a"}, `-o listeners=PLAINTEXT://a: invalid listener "PLAINTEXT://a": "a" is not host:port`},
		{[]string{"listeners=INSIDE://:1"}, "-o listeners=INSIDE://:1: listener INSIDE has no security protocol; add INSIDE:PLAINTEXT, or another protocol, to listener.security.protocol.map"},
		{
			[]string{"listeners=PLAINTEXT://:1,CONTROLLER://:2", "listener.security.protocol.map=CONTROLLER:PLAINTEXT"},
			"-o listeners=CONTROLLER://:2: this is Kafka's controller listener, but here it would serve clients; remove it, and use raft.addr for traffic between nodes",
		},
		{[]string{"listeners=PLAINTEXT://:1,PLAINTEXT://:2"}, "-o listeners: lists PLAINTEXT twice; give each listener a unique name, and map its protocol in listener.security.protocol.map"},
		{[]string{"listeners=PLAINTEXT://:1,B://:1", "listener.security.protocol.map=B:PLAINTEXT"}, "-o listeners: PLAINTEXT and B have the same port 1; use a separate port for each"},
		{[]string{"listeners=PLAINTEXT://:9000", "admin.addr=:9000"}, "-o admin.addr: port 9000 is also used by listeners; use a separate port for each"},
		{[]string{"listeners=PLAINTEXT://:1", "advertised.listeners=OUT://a:1"}, "-o advertised.listeners=OUT://a:1: unknown listener OUT; add it to listeners, or use an existing listener: PLAINTEXT"},
		{[]string{"advertised.listeners=PLAINTEXT://0.0.0.0:1"}, `-o advertised.listeners=PLAINTEXT://0.0.0.0:1: "PLAINTEXT://0.0.0.0:1": clients cannot connect to 0.0.0.0; use a host name or IP address that they can reach`},
		{[]string{"listeners=PLAINTEXT://:1", "inter.broker.listener.name=OUT"}, "-o inter.broker.listener.name=OUT: no advertised listener is named OUT; add it to listeners, or use an existing listener: PLAINTEXT"},
		{[]string{"listeners=PLAINTEXT://:1", "inter.broker.listener.name=PLAINTEXT", "security.inter.broker.protocol=PLAINTEXT"}, "-o inter.broker.listener.name=PLAINTEXT: security.inter.broker.protocol is also set; remove one of them"},
		{[]string{"listener.security.protocol.map=A:TLS"}, `-o listener.security.protocol.map=A:TLS: unknown security protocol "TLS"; use one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL`},
		{[]string{"listener.security.protocol.map=A:PLAINTEXT,A:SSL"}, "-o listener.security.protocol.map: maps A to two protocols, PLAINTEXT and SSL; remove one"},
		{[]string{"listener.security.protocol.map=PLAINTEXT:SSL"}, "-o listener.security.protocol.map=PLAINTEXT:SSL: the listener defined by kafka.port is always plaintext; define the listeners with the listeners property"},
		{[]string{"listener.name.out.connections.max.reauth.ms=5"}, "-o listener.name.out.connections.max.reauth.ms=5: unknown listener OUT; add it to listeners, or use an existing listener: PLAINTEXT"},
		{[]string{"listener.name.plaintext.num.partitions=5"}, "-o listener.name.plaintext.num.partitions: unknown property"},
	} {
		_, err := Load(Sources{Flags: set(tt.flags...)})
		if err == nil || err.Error() != tt.want {
			t.Errorf("%s\ngot  %v\nwant %s", strings.Join(tt.flags, " "), err, tt.want)
		}
	}
}

// A property for one listener goes before that for all, from each source. In a variable the name of the listener may have underscores.
func TestPropertiesOfOneListener(t *testing.T) {
	const property = "connections.max.reauth.ms"
	c := load(t, Sources{
		File: file(t, "listener.name.a.connections.max.reauth.ms: 1\nlistener.name.A_B.connections.max.reauth.ms: 2\nlistener.name.c.connections.max.reauth.ms: 3\n"),
		Environ: []string{
			"CHRONIK_LISTENERS=A://:1,A_B://:2,C://:3,D://:4", "CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,A_B:PLAINTEXT,C:PLAINTEXT,D:PLAINTEXT",
			"CHRONIK_LISTENER_NAME_A_B_CONNECTIONS_MAX_REAUTH_MS=20", "CHRONIK_LISTENER_NAME_C_CONNECTIONS_MAX_REAUTH_MS=30", "CHRONIK_CONNECTIONS_MAX_REAUTH_MS=9",
		},
		Flags: set("listener.name.C.connections.max.reauth.ms=300"),
	})
	for name, want := range map[string]string{"A": "1", "A_B": "20", "C": "300", "D": "9"} {
		if got := c.ForListener(name, property).Text; got != want {
			t.Errorf("%s has %s, want %s", name, got, want)
		}
	}
	if got, want := described(t, c.DescribeBroker(), "listener.name.a_b."+property), `"20" null=false from 4: listener.name.a_b.connections.max.reauth.ms="20"/4 connections.max.reauth.ms="9"/4 connections.max.reauth.ms="0"/5`; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func yes(context.Context, string) bool { return true }

// Settings of logins may be for a listener and for a mechanism, also in the environment. Without a listener that asks for logins they have no effect.
func TestSettingsOfLogins(t *testing.T) {
	const jaas = jaas.Plain + ` required user_a="b c";`
	src := Sources{Flags: set("sasl.enabled.mechanisms=PLAIN"), Environ: []string{"CHRONIK_PLAIN_SASL_JAAS_CONFIG=" + jaas, "CHRONIK_SCRAM_SHA_256_CONNECTIONS_MAX_REAUTH_MS=5"}}
	c := load(t, src)
	if got := c.WithoutEffect(); len(got) != 3 {
		t.Errorf("without effect are %v", got)
	}
	src.Flags = append(src.Flags, set("listeners=SASL_PLAINTEXT://:9092")...)
	c = load(t, src)
	for property, want := range map[string]string{"plain.sasl.jaas.config": jaas, "scram-sha-256.connections.max.reauth.ms": "5", reauth: "0", "sasl.enabled.mechanisms": "PLAIN"} {
		if got := c.ForListener("SASL_PLAINTEXT", property).Text; got != want {
			t.Errorf("%s is %s, want %s", property, got, want)
		}
	}
	if got := c.WithoutEffect(); len(got) != 0 {
		t.Errorf("without effect are %v", got)
	}
	other := Sources{Flags: set("sasl.enabled.mechanisms=SCRAM-SHA-256", "listeners=SASL_PLAINTEXT://:9092", "plain.sasl.jaas.config="+jaas)}
	if got := fmt.Sprint(load(t, other).WithoutEffect()); got != "[plain.sasl.jaas.config]" {
		t.Errorf("without PLAIN among the mechanisms: without effect are %s", got)
	}
	other.Flags = append(other.Flags, set("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:a", "admin.addr=0.0.0.0:9644")...)
	if got := load(t, other).WithoutEffect(); len(got) > 0 {
		t.Errorf("at an admin port for users: without effect are %s", got)
	}
	for listener, want := range map[string]int{"SASL_SSL": 1, "SSL": 0} {
		c := load(t, Sources{Flags: set("sasl.enabled.mechanisms=PLAIN", "listeners="+listener+"://:9092", "ssl.keystore.location=/a", "ssl.client.auth=required")})
		if got := c.WithoutEffect(); slices.Contains(got, "ssl.client.auth") != (want == 1) {
			t.Errorf("with %s alone: without effect are %s", listener, got)
		}
	}
	src.Flags = append(src.Flags, set("sasl.jaas.config="+jaas, "listener.name.sasl_plaintext.sasl.jaas.config="+jaas, "listener.name.sasl_plaintext.plain.sasl.jaas.config="+jaas)...)
	if got, want := fmt.Sprint(load(t, src).WithoutEffect()), "[sasl.jaas.config listener.name.sasl_plaintext.sasl.jaas.config]"; got != want {
		t.Errorf("without a mechanism before it: without effect are %s, want %s", got, want)
	}
}

// What protects nothing on a node with the one plaintext listener does not keep it from starting, and is named.
func TestSecurityWithoutListeners(t *testing.T) {
	settings := []string{
		"security.inter.broker.protocol=SASL_SSL", "listener.security.protocol.map=INTERNAL:SASL_SSL", "super.users=User:a,User:b", "allow.everyone.if.no.acl.found=true",
		"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required keyTab=\"/a\";", "sasl.oauthbearer.jwks.endpoint.url=http://example.org/keys",
		"sasl.enabled.mechanisms=GSSAPI", "ssl.keystore.location=/a.jks",
	}
	if got := load(t, Sources{Flags: set(settings...)}).WithoutEffect(); len(got) != len(settings) {
		t.Errorf("without effect are %v of %v", got, settings)
	}
}
