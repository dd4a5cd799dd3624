package stores

import (
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	failedShare = 0.10 // of the requests
	resetShare  = 0.05
	linkRate    = 20_000_000 / 8 // bytes per second, for all connections and both directions together
	linkPiece   = 16 << 10
)

// gateway is a proxy in front of a store. It fails requests, resets connections, and limits the link.
type gateway struct {
	url   string
	store *httputil.ReverseProxy

	mu       sync.Mutex
	rng      *rand.Rand
	faults   map[string]int
	linkFree time.Time
}

// failures are the responses of a failed request.
var failures = []struct {
	status           int
	body, retryAfter string
}{
	{http.StatusServiceUnavailable, "<Error><Code>SlowDown</Code></Error>", ""},
	{http.StatusTooManyRequests, "", "1"},
	{http.StatusInternalServerError, "<Error><Code>InternalError</Code></Error>", ""},
	{http.StatusBadGateway, "<html>Bad Gateway</html>", ""},
	{http.StatusNotFound, "no route", ""},
}

func startGateway(t *testing.T, o objectstore.Options) *gateway {
	target, err := url.Parse(o.Endpoint)
	must(t, err)
	transport, err := httpstore.NewTransport(vfs.OS{}, o.CAFile)
	must(t, err)
	t.Cleanup(transport.CloseIdleConnections)
	g := &gateway{store: httputil.NewSingleHostReverseProxy(target), rng: rand.New(rand.NewPCG(1, 2)), faults: map[string]int{}}
	g.store.Transport, g.store.ErrorLog = transport, log.New(io.Discard, "", 0)
	server := httptest.NewUnstartedServer(g)
	server.Listener = slowListener{server.Listener, g}
	server.Start()
	t.Cleanup(server.Close)
	g.url = server.URL
	return g
}

// draw selects the fault of a request, and counts it. variant selects the details.
func (g *gateway) draw() (fault string, variant int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch chance := g.rng.Float64(); {
	case chance < failedShare/2:
		fault = "rejected"
	case chance < failedShare:
		fault = "failed after taking effect"
	case chance < failedShare+resetShare:
		fault = "reset"
	default:
		fault = "none"
	}
	g.faults[fault]++
	return fault, g.rng.Int()
}

func (g *gateway) counts() map[string]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.faults)
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault, variant := g.draw()
	switch fault {
	case "none":
		g.store.ServeHTTP(w, r)
		return
	case "reset":
		g.reset(w, r)
		return
	case "failed after taking effect":
		g.store.ServeHTTP(httptest.NewRecorder(), r)
	}
	failure := failures[variant%len(failures)]
	w.Header().Set("Retry-After", failure.retryAfter)
	w.WriteHeader(failure.status)
	io.WriteString(w, failure.body)
}

// reset breaks the connection in the middle of an upload, or else in the middle of the response.
func (g *gateway) reset(w http.ResponseWriter, r *http.Request) {
	controller := http.NewResponseController(w)
	if r.Method == http.MethodPut {
		io.CopyN(io.Discard, r.Body, r.ContentLength/2)
	} else {
		response := httptest.NewRecorder()
		g.store.ServeHTTP(response, r)
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		w.Write(response.Body.Next(response.Body.Len() / 2))
		controller.Flush()
	}
	if conn, _, err := controller.Hijack(); err == nil {
		conn.(slowConn).Conn.(*net.TCPConn).SetLinger(0)
		conn.Close()
	}
}

// transmit waits until the link has carried n more bytes.
func (g *gateway) transmit(n int) {
	g.mu.Lock()
	wait := max(time.Until(g.linkFree), 0) + time.Duration(n)*time.Second/linkRate
	g.linkFree = time.Now().Add(wait)
	g.mu.Unlock()
	time.Sleep(wait)
}

type slowListener struct {
	net.Listener
	gateway *gateway
}

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	// A large buffer would receive an upload faster than the link carries it.
	return slowConn{conn, l.gateway}, conn.(*net.TCPConn).SetReadBuffer(128 << 10)
}

type slowConn struct {
	net.Conn
	gateway *gateway
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), linkPiece)])
	c.gateway.transmit(n)
	return n, err
}

func (c slowConn) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, linkPiece) {
		c.gateway.transmit(len(piece))
		n, err := c.Conn.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
