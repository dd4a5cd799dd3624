package listener

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/accept"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/sysmon"
	"github.com/chronik-stream/chronik/internal/platform/turns"
)

// Handler creates a Session for each connection.
type Handler interface {
	Connect(c *Client) Session
	// Responded is called when the responses to requests have been written, or never will be because the
	// connection has ended. took is the time since Timing.Read. It may be called from any goroutine, with a
	// lock held, and must not retain t.
	Responded(t *Timing, took time.Duration)
}

// Session serves the requests of one connection. Only the connection's reader calls its methods.
type Session interface {
	// FrameLimit returns the maximum size of a request with this API key and version, excluding the size
	// prefix. A larger one closes the connection.
	FrameLimit(key, version int16) int
	// Serve starts a request. frame excludes the size prefix, and stays valid until Settle has returned. By the
	// end of the next Settle, the session must have appended the response to Client.Out or reserved a slot with
	// Client.Defer, so that responses keep the order of the requests.
	//
	// Serve may return a function that blocks. The reader calls it after it has settled, written what is ready and freed its
	// buffer; the next request starts when the function has returned. An error closes the connection once the requests
	// before this one are settled.
	Serve(frame []byte) (blocking func(), err error)
	// Settle does the work that Serve has deferred. It is called when the read buffer has no complete request
	// left, and before a blocking function.
	Settle()
	// Waits is called after Settle if the reader is about to wait for the client to read its responses. The
	// session must then do any work that others are waiting for.
	Waits()
	// Written is called after the responses of a Settle were written, or queued behind an incomplete one. The
	// session then does the work that must not delay them.
	Written()
	// Close is called once, when the connection has ended or is being drained. No more requests come, and slots that wait
	// for an event should be completed soon.
	Close()
}

// Options configure a Listener. Zero values select the defaults.
type Options struct {
	Handler    Handler
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	IdleTimeout time.Duration   // connections.max.idle.ms; default 10 min
	Limits      Limits          // the initial connection limits
	Memory      *memory.Account // for requests and responses; default DefaultMemory bytes
	DrainGrace  time.Duration   // how long requests in progress may take at shutdown; default 1 s
}

// DefaultMemory is the size of the account that a listener creates if Options.Memory is nil.
const DefaultMemory = 64 << 20

// Listener serves the connections to its ports. Limits and memory are shared by all of them.
type Listener struct {
	opts    Options
	began   time.Time
	ports   []*port
	pool    *pool
	account *memory.Account
	metrics *metrics
	tick    atomic.Int64 // the number of sweeps so far
	wg      sync.WaitGroup

	fastReaders atomic.Int64 // clients that read fast; see addFastReader
	placeNeeded atomic.Bool  // a connection is waiting for the connection limit or a descriptor; the sweep resets it
	handshaking *turns.Turns // limits the TLS handshakes that compute concurrently

	mu        sync.Mutex
	limits    Limits
	rate      rate
	ratePerIP map[string]*rate // of addresses with a quota that have opened connections in the last second
	rejected  []net.Conn       // rejected by a quota, to be closed at the next tick
	clients   map[*Client]struct{}
	perIP     map[string]int
	lastID    uint64
	draining  bool

	warnings logging.Limiter // limits, per message, the warnings that clients can cause
}

// New returns a listener. It starts no goroutine.
func New(o Options, ports ...Port) (*Listener, error) {
	if o.Handler == nil || o.Logger == nil || o.Registerer == nil {
		return nil, errors.New("listener: Handler, Logger and Registerer are required")
	}
	setDefault(&o.IdleTimeout, 10*time.Minute)
	setDefault(&o.DrainGrace, time.Second)
	if o.Memory == nil {
		o.Memory = memory.New(DefaultMemory)
	}
	l := &Listener{
		opts: o, began: time.Now(), pool: newPool(o.Memory), account: o.Memory, metrics: newMetrics(o.Registerer, o.Memory),
		handshaking: turns.New(sysmon.Procs()),
		clients:     map[*Client]struct{}{}, perIP: map[string]int{}, ratePerIP: map[string]*rate{},
	}
	for _, p := range ports {
		if p.Endpoint == nil {
			p.Endpoint = Plaintext
		}
		p.Listener = accept.Retry(scarce{p.Listener, l}, o.Logger)
		l.ports = append(l.ports, &port{Port: p, wake: make(chan struct{}, 1)})
	}
	l.SetLimits(o.Limits)
	return l, nil
}

func setDefault(p *time.Duration, v time.Duration) {
	if *p <= 0 {
		*p = v
	}
}

// Run accepts and serves connections until ctx ends. It then closes the ports, accepts no more requests, gives
// those in progress DrainGrace to finish, and returns when every connection is closed. Run also waits for a
// blocked handler, so the caller must first end whatever that handler waits for.
func (l *Listener) Run(ctx context.Context) error {
	sweepCtx, stopSweep := context.WithCancel(context.Background())
	l.wg.Go(func() { l.sweep(sweepCtx) })
	stop := context.AfterFunc(ctx, l.closePorts)
	err := l.acceptAll(ctx)
	stop()
	l.closePorts()
	l.drain()
	stopSweep()
	l.wg.Wait()
	l.closeRejected()
	return err
}

func (l *Listener) closePorts() {
	for _, p := range l.ports {
		p.Close()
	}
}

// acceptAll accepts connections until ctx ends or a port fails. It returns when the goroutines of all ports
// have exited.
func (l *Listener) acceptAll(ctx context.Context) error {
	ended := make(chan error, len(l.ports))
	for _, p := range l.ports {
		go func() { ended <- l.accept(ctx, p) }()
	}
	var first error
	for i := range l.ports {
		if err := <-ended; i == 0 {
			first = err
			l.closePorts()
		}
	}
	return first
}

// accept admits connections until ctx ends or the port is closed.
func (l *Listener) accept(ctx context.Context, p *port) error {
	for {
		c, err := p.Accept()
		switch {
		case err == nil:
			l.admit(ctx, p, c)
		case ctx.Err() != nil:
			return nil
		default:
			return fmt.Errorf("listener: %s: %w", p.Addr(), err)
		}
	}
}

// addLocked adds a connection and starts its reader, the goroutine Client.serve.
func (l *Listener) addLocked(p *port, nc net.Conn, host string) {
	l.lastID++
	var conn Conn
	if p.Endpoint.TLS != nil {
		conn = newSecure(nc, p.Endpoint.TLS())
	} else {
		conn = newConn(nc)
	}
	c := newClient(l, p.Endpoint, conn, l.lastID)
	c.port = p
	p.open++
	l.clients[c] = struct{}{}
	l.perIP[host]++
	l.metrics.accepted.Inc()
	l.metrics.open.Inc()
	l.wg.Go(c.serve)
}

// ended removes a closed connection.
func (l *Listener) ended(c *Client, err error) {
	host := hostOf(c.conn.RemoteAddr())
	l.mu.Lock()
	delete(l.clients, c)
	c.port.open--
	l.perIP[host]--
	if l.perIP[host] <= 0 {
		delete(l.perIP, host)
	}
	l.mu.Unlock()
	l.changed()
	l.metrics.open.Dec()
	if !errors.Is(err, io.EOF) && !errors.Is(err, errDraining) {
		l.opts.Logger.Debug("connection closed", "client", c.remote, "reason", err)
	}
}

// drain lets every connection finish its requests in progress, and closes those that take longer than
// DrainGrace.
func (l *Listener) drain() {
	l.mu.Lock()
	l.draining = true
	all := l.snapshotLocked()
	l.mu.Unlock()
	for _, c := range all {
		c.drain()
	}
	timer := time.AfterFunc(l.opts.DrainGrace, func() {
		l.mu.Lock()
		all := l.snapshotLocked()
		l.mu.Unlock()
		for _, c := range all {
			c.Close(errGrace)
		}
	})
	defer timer.Stop()
	l.waitForClients(all)
}

// waitForClients waits until the readers of the given clients have exited.
func (l *Listener) waitForClients(all []*Client) {
	for _, c := range all {
		<-c.readerDone
	}
}

// snapshotLocked returns the clients that are connected.
func (l *Listener) snapshotLocked() []*Client {
	all := make([]*Client, 0, len(l.clients))
	for c := range l.clients {
		all = append(all, c)
	}
	return all
}

// warn logs something that a client has caused. The rate is limited, so that clients cannot fill the log.
func (l *Listener) warn(msg string, args ...any) {
	l.warnings.Warn(l.opts.Logger, msg, msg, args...)
}

// hostOf returns an address without its port.
func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
