package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/platform/turns"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// ErrUnauthenticated matches the errors of Options.Authenticate that other credentials could avoid.
var ErrUnauthenticated = errors.New("authenticate with a user name and password, a bearer token, or a client certificate")

// Options are what a Server needs from its node.
type Options struct {
	// Call has the leader serve a request. It retries until ctx ends.
	Call func(ctx context.Context, req *registryv1.Request, gate Gate) (*registryv1.Response, error)
	// Authenticate sets who.User. It is nil if the node authenticates no client.
	Authenticate func(r *http.Request, who *audit.Who) error
	// Authorization is nil without an authorizer.
	Authorization *acl.Settings
	// Ready is closed when the node has its metadata. Earlier requests wait.
	Ready <-chan struct{}
	// ExternalTopic is registry.external.topic, and Level is registry.compatibility.level.
	ExternalTopic string
	Level         schema.Level
	// Timeout is registry.request.timeout.ms.
	Timeout    time.Duration
	CORS       CORS
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// MaxConnections is the limit for the connections of one address to a listener.
const MaxConnections = 1000

const (
	// maxBody fits a schema of schema.MaxSize with its escapes and its metadata.
	maxBody = state.MaxRequestBytes
	// maxBuffered bounds the request bodies in memory, and separately the responses. Those up to smallBody do not count,
	// so that slow clients with large ones do not block serializers.
	maxBuffered = 64 << 20
	smallBody   = 32 << 10
	// maxCalls bounds the concurrent calls to the leader, for reads and for other requests each.
	maxCalls = 32

	transferTimeout = 30 * time.Second // of a request, and of a response
	idleTimeout     = 2 * time.Minute
	stopTimeout     = time.Second
)

// Server is the HTTP front of a node. It implements http.Handler.
type Server struct {
	o                 Options
	bodies, responses *semaphore.Weighted
	reads, writes     *turns.Turns // separate, because writes wait while the log is below its min ISR
	crossOrigin       http.CrossOriginProtection

	requests *prometheus.CounterVec
	duration prometheus.Histogram
}

// NewServer returns a Server. It starts nothing.
func NewServer(o Options) *Server {
	s := &Server{
		o: o, bodies: semaphore.NewWeighted(maxBuffered), responses: semaphore.NewWeighted(maxBuffered),
		reads: turns.New(maxCalls), writes: turns.New(maxCalls),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_registry_requests_total", Help: "Requests to this node's schema registry, by HTTP status.",
		}, []string{"status"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "chronik_registry_request_duration_seconds", Help: "Time until the response to a schema registry request is ready.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}),
	}
	for _, status := range []string{"200", "503"} { // an alert on a rate needs the zero
		s.requests.WithLabelValues(status)
	}
	o.Registerer.MustRegister(s.requests, s.duration)
	return s
}

// connKey is the context key of the connection of a request.
type connKey struct{}

// Run serves the listeners until ctx ends, and closes them. Requests in progress then fail with status 503.
func (s *Server) Run(ctx context.Context, listeners ...net.Listener) error {
	group, ctx := errgroup.WithContext(ctx)
	server := &http.Server{
		Handler: s, BaseContext: func(net.Listener) context.Context { return ctx }, MaxHeaderBytes: 64 << 10,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ReadTimeout: transferTimeout, WriteTimeout: s.o.Timeout + 2*transferTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(s.o.Logger.Handler(), slog.LevelDebug), // any client can cause these
	}
	for _, l := range listeners {
		group.Go(func() error {
			if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("serve the schema registry at %s: %w", l.Addr(), err)
			}
			return nil
		})
	}
	<-ctx.Done()
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if server.Shutdown(stop) != nil {
		server.Close()
	}
	return group.Wait()
}
