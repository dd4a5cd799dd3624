package telemetry

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// forwardTo runs a Forwarder and a collector on a virtual network, inside a synctest bubble.
func forwardTo(t *testing.T, path string, collector http.HandlerFunc) *Forwarder {
	network := vnet.New(nil)
	ln, err := network.Host("collector").Listen(t.Context(), "tcp", ":4318")
	if err != nil {
		t.Fatal(err)
	}
	f, err := NewForwarder("http://collector:4318"+path, "Bearer token\n", slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	f.transport.Proxy, f.transport.DialContext = nil, network.Host("broker").DialContext
	server := &http.Server{Handler: collector}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(ln) })
	running.Go(func() { _ = f.Run(t.Context()) })
	t.Cleanup(func() {
		server.Close()
		running.Wait()
		network.Close()
	})
	return f
}

func (f *Forwarder) expect(t *testing.T, sent, failed, dropped float64) {
	t.Helper()
	time.Sleep(time.Second)
	got := [3]float64{testutil.ToFloat64(f.sent), testutil.ToFloat64(f.failed), testutil.ToFloat64(f.dropped)}
	if want := [3]float64{sent, failed, dropped}; got != want {
		t.Errorf("sent, failed and dropped: %v, want %v", got, want)
	}
}

func TestForwarderPostsOTLP(t *testing.T) {
	for path, want := range map[string]string{"": "/v1/metrics", "/": "/v1/metrics", "/otlp?tenant=a": "/otlp?tenant=a"} {
		synctest.Test(t, func(t *testing.T) {
			f := forwardTo(t, path, func(_ http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				got := fmt.Sprintf("%s %s %s %s %s", r.Method, r.URL, r.Header.Get("Content-Type"), r.Header.Get("Authorization"), body)
				if got != "POST "+want+" application/x-protobuf Bearer token metrics" {
					t.Errorf("path %q: the collector received %s", path, got)
				}
			})
			f.Export([]byte("metrics"))
			f.expect(t, 1, 0, 0)
		})
	}
}

func TestForwarderDoesNotFollowRedirects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := forwardTo(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/moved" {
				http.Redirect(w, r, "/moved", http.StatusTemporaryRedirect)
			}
		})
		f.Export([]byte("metrics"))
		f.expect(t, 0, 1, 0)
	})
}

func TestQueueIsBoundedWhileCollectorHangs(t *testing.T) {
	for size, fit := range map[int]int{1: queueLength + senders, queueBytes / 16: 16} {
		synctest.Test(t, func(t *testing.T) {
			var recovered atomic.Bool
			f := forwardTo(t, "", func(_ http.ResponseWriter, r *http.Request) {
				if _, _ = io.Copy(io.Discard, r.Body); !recovered.Load() {
					<-r.Context().Done()
				}
			})
			for range fit + 3 {
				f.Export(make([]byte, 1, size))
				synctest.Wait()
			}
			f.expect(t, 0, 0, 3)
			recovered.Store(true)
			time.Sleep(sendTimeout)
			f.Export(make([]byte, 1, queueBytes)) // fits only if all room was released
			f.expect(t, float64(fit-senders+1), senders, 3)
		})
	}
}
