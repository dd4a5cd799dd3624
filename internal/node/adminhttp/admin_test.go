package adminhttp

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func well(context.Context) error { return nil }

func ill(context.Context) error { return errors.New("the disk is full; free some space") }

func options() Options {
	registry := prometheus.NewRegistry()
	prometheus.WrapRegistererWith(nil, registry).MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "chronik_answer", Help: "for a test"}, func() float64 { return 42 }))
	return Options{
		Addr:     "127.0.0.1:0",
		Live:     []Check{{"process", well}},
		Ready:    []Check{{"raft", well}, {"storage", ill}},
		Health:   []Check{{"brokers", well}},
		Status:   func() any { return map[string]int{"brokers": 3} },
		Gatherer: registry,
		Logger:   slog.New(slog.DiscardHandler),
	}
}

// start runs a server until the test ends.
func start(t *testing.T, o Options) *Server {
	t.Helper()
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
		http.DefaultClient.CloseIdleConnections()
	})
	return s
}

func get(t *testing.T, s *Server, path string) (int, string) {
	t.Helper()
	r, err := http.Get("http://" + s.Addr() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, string(body)
}

func TestEndpoints(t *testing.T) {
	s := start(t, options())
	for _, tt := range []struct {
		path string
		code int
		body string
	}{
		{"/livez", 200, "ok\n"},
		{"/livez?verbose", 200, "[+] process ok\nlivez: ok\n"},
		{"/readyz", 503, "[+] raft ok\n[-] storage failed: the disk is full; free some space\nreadyz: failed\n"},
		{"/readyz?exclude=storage", 200, "ok\n"},
		{"/readyz?exclude=storage&verbose", 200, "[+] raft ok\nreadyz: ok\n"},
		{"/healthz", 200, "ok\n"},
		{"/nothing", 404, "404 page not found\n"},
	} {
		code, body := get(t, s, tt.path)
		if code != tt.code || body != tt.body {
			t.Errorf("%s: %d %q, want %d %q", tt.path, code, body, tt.code, tt.body)
		}
	}
	for path, part := range map[string]string{
		"/":                              "/readyz",
		"/metrics":                       "chronik_answer 42",
		"/debug/pprof/":                  "goroutine",
		"/debug/pprof/goroutine?debug=1": "adminhttp.(*Server).Run",
	} {
		if code, body := get(t, s, path); code != 200 || !strings.Contains(body, part) {
			t.Errorf("%s: %d, without %q", path, code, part)
		}
	}
}

// Passwords may be given as arguments of the program.
func TestArgumentsAreNotShown(t *testing.T) {
	w := httptest.NewRecorder()
	handler(options()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/pprof/cmdline", nil))
	if got := w.Body.String(); got != os.Args[0] || len(os.Args) < 2 {
		t.Errorf("%q is shown of %q", got, os.Args)
	}
}

// patience is a response that notes until when its request is read.
type patience struct {
	*httptest.ResponseRecorder
	deadlines []time.Time
}

func (p *patience) SetReadDeadline(at time.Time) error {
	p.deadlines = append(p.deadlines, at)
	return nil
}

// The deadline for reading a request would end its context, and with it a profile of 30 seconds.
func TestProfilesAreNotCutOff(t *testing.T) {
	for path, want := range map[string]int{"/debug/pprof/cmdline": 1, "/debug/pprof/heap?debug=1": 1, "/livez": 0} {
		w := &patience{ResponseRecorder: httptest.NewRecorder()}
		handler(options()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if len(w.deadlines) != want || want > 0 && !w.deadlines[0].IsZero() {
			t.Errorf("%s: %v", path, w.deadlines)
		}
	}
}

// Where there are rights, /livez and /readyz answer everybody, and the rest those who are let in.
func TestAdmission(t *testing.T) {
	o := options()
	o.Admit = func(r *http.Request, profiles bool) error {
		user, _, ok := r.BasicAuth()
		switch {
		case !ok:
			return ErrLogin
		case user == "later":
			return errors.New("too many ask")
		case profiles && user != "root":
			return ErrForbidden
		}
		return nil
	}
	h := handler(o)
	for path, want := range map[string]map[string]int{
		"/livez":                       {"": 200},
		"/readyz?verbose":              {"": 503},
		"/":                            {"": 200},
		"/healthz":                     {"": 401, "ada": 200, "later": 503},
		"/metrics":                     {"": 401, "ada": 200, "root": 200},
		"/debug/pprof/":                {"": 401, "ada": 403, "root": 200},
		"/debug/pprof/goroutine":       {"": 401, "ada": 403, "root": 200},
		"/debug/pprof/cmdline":         {"": 401, "ada": 403, "root": 200},
		"/%64ebug/pprof/profile":       {"": 401, "ada": 403},
		"/livez/../debug/pprof/symbol": {"": 307},
		"//metrics":                    {"": 307},
	} {
		for user, code := range want {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			if user != "" {
				r.SetBasicAuth(user, "x")
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if w.Code != code || (code == 401) != (w.Header().Get("WWW-Authenticate") != "") {
				t.Errorf("%s as %q: %d, want %d; %s", path, user, w.Code, code, w.Body)
			}
		}
	}
}

func TestJSON(t *testing.T) {
	s := start(t, options())
	for path, want := range map[string]Report{
		"/healthz?format=json": {Endpoint: "healthz", OK: true, Checks: []Result{{Name: "brokers", OK: true}}, Status: map[string]any{"brokers": 3.0}},
		"/readyz?format=json": {Endpoint: "readyz", Checks: []Result{
			{Name: "raft", OK: true}, {Name: "storage", Error: "the disk is full; free some space"},
		}},
	} {
		_, body := get(t, s, path)
		var got Report
		if err := json.Unmarshal([]byte(body), &got); err != nil {
			t.Fatalf("%s: %v in %s", path, err, body)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", path, diff)
		}
	}
}

func TestACheckThatHangsFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := endpoint{name: "livez", checks: []Check{{"stuck", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}}}
		got := e.report(t.Context(), nil).text(false)
		if want := "[-] stuck failed: timed out after 5s: context deadline exceeded\nlivez: failed\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestPortInUse(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	o := options()
	o.Addr = taken.Addr().String()
	if _, err := New(o); err == nil || !strings.Contains(err.Error(), o.Addr) {
		t.Errorf("the error does not name the address: %v", err)
	}
	o.Fallback = true
	s := start(t, o)
	if !s.FellBack() || s.Addr() == o.Addr {
		t.Errorf("fell back: %v, to %s", s.FellBack(), s.Addr())
	}
	if code, _ := get(t, s, "/livez"); code != 200 {
		t.Errorf("/livez on the free port: %d", code)
	}
}

// faulty is a listener whose first Accept fails.
type faulty struct {
	net.Listener
	failed atomic.Bool
}

func (f *faulty) Accept() (net.Conn, error) {
	if f.failed.CompareAndSwap(false, true) {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.ENOMEM)}
	}
	return f.Listener.Accept()
}

// The server goes on after the system could not accept a connection.
func TestALackOfMemoryPasses(t *testing.T) {
	o := options()
	o.Listen = func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		return &faulty{Listener: l}, err
	}
	if code, _ := get(t, start(t, o), "/livez"); code != 200 {
		t.Errorf("/livez: %d", code)
	}
}

// Of failed handshakes the message is always the same; those of clients that have gone are not logged.
func TestWhatIsLoggedOfTheServer(t *testing.T) {
	const handshake = "http: TLS handshake error from [::1]:40404: "
	for report, want := range map[string]string{
		handshake + "EOF": "",
		handshake + "read tcp [::1]:9644->[::1]:40404: read: connection reset by peer": "",
		handshake + "unexpected EOF":                          `level=WARN msg="TLS handshake failed" error="` + handshake + `unexpected EOF"`,
		"http: panic serving [::1]:40404: no\ngoroutine 1:\n": `level=WARN msg="HTTP server error" error="http: panic serving [::1]:40404: no\ngoroutine 1:"`,
	} {
		var out bytes.Buffer
		log.New(serverLog{slog.New(slog.NewTextHandler(&out, nil))}, "", 0).Print(report)
		if _, got, _ := strings.Cut(strings.TrimSpace(out.String()), " "); got != want {
			t.Errorf("%q is logged as %s", report, got)
		}
	}
}

// goneWriter is the response to a client that has gone.
type goneWriter struct{ header http.Header }

func (g goneWriter) Header() http.Header { return g.header }
func (g goneWriter) WriteHeader(int)     {}
func (g goneWriter) Write([]byte) (int, error) {
	return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
}

// Metrics are compressed for those that ask for it, and are the same.
func TestCompressedMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	for i := range 100 {
		registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: fmt.Sprintf("chronik_gauge_%d", i)}))
	}
	o := options()
	o.Gatherer = registry
	h := handler(o)
	ask := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	plain, packed := httptest.NewRecorder(), httptest.NewRecorder()
	h.ServeHTTP(plain, ask)
	ask.Header.Set("Accept-Encoding", "gzip")
	h.ServeHTTP(packed, ask)
	if got := packed.Header().Get("Content-Encoding"); got != "gzip" || packed.Body.Len() > plain.Body.Len()/4 {
		t.Fatalf("encoding %q, %d bytes in place of %d", got, packed.Body.Len(), plain.Body.Len())
	}
	r, err := gzip.NewReader(packed.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != plain.Body.String() {
		t.Errorf("%v; uncompressed:\n%s", err, got)
	}
	if a, b := plain.Header().Get("Content-Type"), packed.Header().Get("Content-Type"); a != b || a == "" {
		t.Errorf("type %q, compressed %q", a, b)
	}
}

// Metrics that a client does not wait for are not logged; those that cannot be gathered are.
func TestWhatIsLoggedOfMetrics(t *testing.T) {
	var out bytes.Buffer
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "a"}), prometheus.NewGauge(prometheus.GaugeOpts{Name: "b"}))
	o := options()
	o.Gatherer, o.Logger = registry, slog.New(slog.NewTextHandler(&out, nil))
	h := handler(o)
	ask := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	h.ServeHTTP(goneWriter{http.Header{}}, ask)
	if out.Len() > 0 {
		t.Errorf("of a client that has gone: %s", &out)
	}
	registry.MustRegister(prometheus.CollectorFunc(func(c chan<- prometheus.Metric) {
		c <- prometheus.NewInvalidMetric(prometheus.NewDesc("c", "", nil, nil), errors.New("the meter is broken"))
	}))
	h.ServeHTTP(httptest.NewRecorder(), ask)
	if !strings.Contains(out.String(), "the meter is broken") || strings.Count(out.String(), "\n") != 1 {
		t.Errorf("of a collector that fails: %s", &out)
	}
}

func TestCloseFreesTheAddress(t *testing.T) {
	s, err := New(options())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := net.Listen("tcp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}

// A profile takes longer than a stop may: it is cut off, and Run returns.
func TestAStopCutsOffLongRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		pipe := newPipe()
		o.Listen = func(string, string) (net.Listener, error) { return pipe, nil }
		started := make(chan struct{})
		o.Live = []Check{{"slow", func(context.Context) error { close(started); <-t.Context().Done(); return nil }}}
		s, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx) }()
		client, server := net.Pipe()
		pipe.conns <- server
		go func() {
			_, _ = client.Write([]byte("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"))
			_, _ = io.Copy(io.Discard, client)
		}()
		<-started
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
		client.Close()
	})
}

// pipe is a listener whose connections a test hands over.
type pipe struct {
	conns chan net.Conn
	done  chan struct{}
}

func newPipe() *pipe { return &pipe{make(chan net.Conn), make(chan struct{})} }

func (p *pipe) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipe) Close() error {
	select {
	case <-p.done:
	default:
		close(p.done)
	}
	return nil
}

func (p *pipe) Addr() net.Addr { return &net.TCPAddr{} }
