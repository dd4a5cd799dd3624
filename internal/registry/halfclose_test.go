package registry

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

func TestOnlyAQuickReadOutlastsTheEndOfTheClientsData(t *testing.T) {
	for _, c := range []struct {
		method  string
		latency time.Duration
		want    int
	}{
		{http.MethodGet, 100 * time.Millisecond, http.StatusOK},
		{http.MethodGet, 5 * time.Second, http.StatusServiceUnavailable},
		{http.MethodDelete, 100 * time.Millisecond, http.StatusServiceUnavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, w := newRig(t).server, httptest.NewRecorder()
			server.o.Call = func(ctx context.Context, _ *registryv1.Request, _ Gate) (*registryv1.Response, error) {
				select {
				case <-ctx.Done():
					return nil, ctx.Err()
				case <-time.After(c.latency):
					return &registryv1.Response{Status: http.StatusOK}, nil
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel() // as package http does
			server.ServeHTTP(w, httptest.NewRequestWithContext(ctx, c.method, "/config", nil))
			if w.Code != c.want {
				t.Errorf("%v: got status %d", c, w.Code)
			}
		})
	}
}
