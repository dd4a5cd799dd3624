// Package adminhttp is the HTTP server of a node's admin port. It serves health checks (/livez, /readyz, /healthz), metrics
// (/metrics) and profiles (/debug/pprof/). The caller supplies the checks and metrics, so the package depends on no
// other part of the broker.
//
// /livez fails if the process needs a restart, /readyz if this node cannot serve clients, and /healthz if the cluster
// is unhealthy. /readyz checks only the local node, so that one failed node does not take the others out of service.
//
// /safe-to-stop fails if the cluster cannot spare this node now, and /caught-up until the node has rejoined its ISRs.
// They pace a rolling restart.
//
// A Server owns its listener and is otherwise immutable.
package adminhttp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"time"

	"github.com/klauspost/compress/gzhttp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/chronik-stream/chronik/internal/platform/accept"
	"github.com/chronik-stream/chronik/internal/platform/turns"
)

const (
	readTimeout = 10 * time.Second // a request's header and body
	idleTimeout = 2 * time.Minute  // a connection between requests
	stopTimeout = 2 * time.Second  // running requests at a stop
	checkLimit  = 5 * time.Second  // one health check
)

// Options are the settings of a Server.
type Options struct {
	// Addr is host:port to listen on.
	Addr string
	// Fallback allows a free port on the same host if the port of Addr is taken.
	Fallback bool
	// Listen opens the listener; net.Listen if nil.
	Listen func(network, addr string) (net.Listener, error)

	// Live, Ready and Health are the checks of the three endpoints, shown in this order.
	Live, Ready, Health []Check
	// SafeToStop and CaughtUp are the checks of the endpoints for rolling restarts.
	SafeToStop, CaughtUp []Check
	// Status, if not nil, returns an overview that /healthz adds to its JSON.
	Status func() any
	// Gatherer has the metrics of /metrics.
	Gatherer prometheus.Gatherer
	// TLS, if not nil, returns the configuration of the next connection.
	TLS func() *tls.Config
	// Admit, if not nil, returns an error if a client may not have its request answered: ErrLogin, ErrForbidden, or another one if that cannot be decided now.
	// profiles says that it asks for one. It is not called for the probes of a single node.
	Admit func(r *http.Request, profiles bool) error
	// Logger gets the errors of requests.
	Logger *slog.Logger
}

// Server is the admin server of one node.
type Server struct {
	listener net.Listener
	http     *http.Server
	taken    bool
}

// mostOfAnAddress is how many connections an address may have, so that a flood from elsewhere leaves room for probes.
const mostOfAnAddress = 200

// New binds the address, so that a port in use is known before anything else runs. It returns the error of Listen and no other.
// The server answers when Run is called.
func New(o Options) (*Server, error) {
	listen := o.Listen
	if listen == nil {
		listen = net.Listen
	}
	s := &Server{}
	var err error
	s.listener, err = listen("tcp", o.Addr)
	if err != nil && o.Fallback {
		if host, _, e := net.SplitHostPort(o.Addr); e == nil {
			s.taken = true
			s.listener, err = listen("tcp", net.JoinHostPort(host, "0"))
		}
	}
	if err != nil {
		return nil, err
	}
	s.listener = (&turns.Limit{Most: mostOfAnAddress}).Listen(accept.Retry(s.listener, o.Logger))
	if o.TLS != nil {
		s.listener = tls.NewListener(s.listener, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return o.TLS(), nil }})
	}
	s.http = &http.Server{
		Handler:           handler(o),
		ReadHeaderTimeout: readTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          log.New(serverLog{o.Logger}, "", 0),
	}
	return s, nil
}

// Addr returns the address the server is bound to.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// FellBack reports whether the port of Options.Addr was in use, so that the server has another.
func (s *Server) FellBack() bool { return s.taken }

// Run serves until ctx ends, and then gives running requests stopTimeout to finish. One goroutine accepts connections, and
// net/http has one for each connection. All have ended when Run returns.
func (s *Server) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(s.listener) }()
	select {
	case err := <-served:
		return fmt.Errorf("admin: serving %s: %w", s.Addr(), err)
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	err := s.http.Shutdown(stop)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.http.Close() // a profile may take 30 s: it is cut off
	}
	<-served
	return err
}

// Close releases the address of a server that was never run.
func (s *Server) Close() error { return s.listener.Close() }

func handler(o Options) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /livez", endpoint{name: "livez", checks: o.Live})
	mux.Handle("GET /readyz", endpoint{name: "readyz", checks: o.Ready})
	mux.Handle("GET /safe-to-stop", endpoint{name: "safe-to-stop", checks: o.SafeToStop})
	mux.Handle("GET /caught-up", endpoint{name: "caught-up", checks: o.CaughtUp})
	mux.Handle("GET /healthz", o.guarded(false, endpoint{name: "healthz", checks: o.Health, status: o.Status}))
	mux.Handle("GET /metrics", o.guarded(false, gzhttp.GzipHandler(promhttp.HandlerFor(o.Gatherer, promhttp.HandlerOpts{
		ErrorLog:           gatherLog{o.Logger},
		ErrorHandling:      promhttp.ContinueOnError, // one failing collector must not hide all others
		DisableCompression: true,                     // gzhttp is faster at it
	}))))
	for path, profile := range map[string]http.HandlerFunc{
		"": pprof.Index, "cmdline": program, "profile": pprof.Profile, "symbol": pprof.Symbol, "trace": pprof.Trace,
	} {
		mux.Handle("/debug/pprof/"+path, o.guarded(true, patient(profile)))
	}
	mux.HandleFunc("GET /{$}", index)
	return mux
}

// patient serves requests that take longer than readTimeout, at the end of which net/http ends their context.
func patient(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // where there is none, nothing ends it
		next(w, r)
	}
}

// program names the program for pprof, without its arguments: there may be passwords among them.
func program(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, os.Args[0]) }

func index(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "/livez          liveness of the process\n"+
		"/readyz         readiness of this node\n"+
		"/healthz        health of the cluster\n"+
		"/safe-to-stop   whether the cluster can spare this node now\n"+
		"/caught-up      whether all replicas of this node are in sync\n"+
		"                each accepts ?verbose, ?format=json, ?exclude=CHECK\n"+
		"/metrics        Prometheus metrics\n"+
		"/debug/pprof/   profiles\n")
}
