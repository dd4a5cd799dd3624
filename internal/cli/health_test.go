package cli

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// The command follows the node's own settings: an admin port with TLS needs no more for the check of a container, and users for how the cluster is.
func TestHealthOfASecuredPort(t *testing.T) {
	ca := certstest.New(t, "ca")
	s := &secured{t: t, dir: t.TempDir()}
	pair := ca.Node(1, "node-1.example.com").Pair(t)
	well := []adminhttp.Check{{Name: "all", Run: func(context.Context) error { return nil }}}
	server, err := adminhttp.New(adminhttp.Options{
		Addr: "127.0.0.1:0", Live: well, Ready: well, Health: well, Gatherer: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler),
		TLS: func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{pair}} },
		Admit: func(r *http.Request, _ bool) error {
			switch user, password, _ := r.BasicAuth(); {
			case password != "b":
				return adminhttp.ErrLogin
			case user != "ada":
				return adminhttp.ErrForbidden
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	at := []string{"--admin-addr", server.Addr(), "-o", "listener.security.protocol.map=ADMIN:SSL"}
	trust := "ssl.truststore.location=" + s.write("ca.pem", ca.PEM)
	ada := func(password string, more ...string) []string {
		return append([]string{"health", "healthz", "-X", "sasl.username=ada", "-X", "sasl.password=" + password}, more...)
	}
	const own = "--advertised-addr=node-1.example.com"
	for _, c := range []struct {
		args []string
		code int
		want string // in the output or the error
	}{
		{[]string{"health"}, 0, "readyz: ok"},
		{[]string{"health", "healthz"}, 1, "requires authentication"},
		{ada("b", own, "-X", trust), 0, "healthz: ok"},
		{ada("b", own), 1, "issued by an untrusted CA"},
		{ada("b", "--advertised-addr=node-2.example.com", "-X", trust), 1, "is not valid for 127.0.0.1, only for node-1.example.com"},
		{ada("c", own, "-X", trust), 1, "wrong password"},
		{[]string{"health", "healthz", own, "-X", "sasl.username=eve", "-X", "sasl.password=b", "-X", trust}, 1, "requires DESCRIBE"},
		{[]string{"health", "healthz", "-X", "sasl.oauthbearer.client.credentials.client.id=ada", "-X", "sasl.oauthbearer.client.credentials.client.secret=b"}, 1, "requires authentication"},
	} {
		code, out, errs := s.run("", nil, append(c.args, at...)...)
		if (code == 0) != (c.code == 0) || !strings.Contains(out+errs, c.want) {
			t.Errorf("%v: %d, %s%s; want %q", c.args[1:], code, out, errs, c.want)
		}
	}
}
