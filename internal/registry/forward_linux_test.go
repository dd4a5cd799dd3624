package registry

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/turns"
)

func TestAnAbandonedChangeIsNotApplied(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := (&turns.Limit{Most: 1}).Listen(l).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r, ctx := newRig(t), context.WithValue(t.Context(), connKey{}, tls.Server(conn, nil))
	set := func(level string) {
		body := strings.NewReader(`{"compatibility":"` + level + `"}`)
		r.server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPut, "/config", body))
	}
	set("FULL")
	client.Close()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Fatal("the connection is still open")
	}
	set("NONE")
	r.want("GET /config", `{"compatibilityLevel":"FULL"}`)
}
