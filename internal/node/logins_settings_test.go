package node

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/config"
)

// loginsWith returns the logins of the listeners A and B of a node with some properties.
func loginsWith(t *testing.T, pairs ...string) (a, b *broker.Authentication) {
	t.Helper()
	cfg := settings(t, append(pairs, "kafka.port", "", "listeners", "A://127.0.0.1:0,B://127.0.0.1:0",
		"listener.security.protocol.map", "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256")...)
	n, all := &Node{cfg: cfg, live: config.NewLive(cfg)}, cfg.Listeners()
	return n.loginsAt(n.endpoint(&all[0]), nil), n.loginsAt(n.endpoint(&all[1]), nil)
}

// The limits of logins are those of the mechanism, else of the listener, else of the node.
func TestLimitsOfLogins(t *testing.T) {
	check := func(what string, l *broker.Authentication, want string) {
		t.Helper()
		got := fmt.Sprintf("%d bytes, refused after %s, PLAIN for %s, SCRAM for %s", l.Receive, l.Delay, l.Renewal("PLAIN"), l.Renewal("SCRAM-SHA-256"))
		if got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	a, _ := loginsWith(t)
	check("by default", a, "524288 bytes, refused after 100ms, PLAIN for 0s, SCRAM for 0s")
	a, b := loginsWith(t, "sasl.server.max.receive.size", "2000", "connection.failed.authentication.delay.ms", "7", "connections.max.reauth.ms", "1000",
		"listener.name.a.plain.connections.max.reauth.ms", "0", "listener.name.b.sasl.server.max.receive.size", "3000",
		"listener.name.b.connections.max.reauth.ms", "2000", "listener.name.b.scram-sha-256.connections.max.reauth.ms", "3000")
	check("A", a, "2000 bytes, refused after 7ms, PLAIN for 0s, SCRAM for 1s")
	check("B", b, "3000 bytes, refused after 7ms, PLAIN for 2s, SCRAM for 3s")
}

// More milliseconds than a Duration holds are a long time, and as many below zero are none.
func TestVeryLongTimesOfLogins(t *testing.T) {
	for _, ms := range []int64{math.MaxInt64, 1 << 58, 10_000_000_000_000, -10_000_000_000_000} {
		text := fmt.Sprint(ms)
		l, _ := loginsWith(t, "connections.max.reauth.ms", text)
		o := new(Node).tokenOptions(func(property string) string {
			if strings.HasSuffix(property, ".ms") {
				return text
			}
			return ""
		})
		for what, got := range map[string]time.Duration{"a login": l.Renewal("PLAIN"), "keys": o.Refresh, "the first pause": o.Retry, "the longest pause": o.LongestWait} {
			if ms > 0 && got < 50*365*24*time.Hour || ms < 0 && got > 0 {
				t.Errorf("%d ms for %s are %s", ms, what, got)
			}
		}
	}
}
