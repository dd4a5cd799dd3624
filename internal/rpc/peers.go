package rpc

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// The reconnect backoff is short, so that a restarted peer is reached quickly. gRPC's default maximum is
	// 120 s.
	backoffBase = 20 * time.Millisecond
	backoffMax  = 300 * time.Millisecond

	// deadlinesInARow is the number of consecutive timeouts after which an established connection is replaced.
	// A firewall or NAT may have lost the connection's state, and pass only new connections.
	deadlinesInARow = 3

	// anonymousInARow is the number of consecutive errors without an identity after which the other end is
	// assumed not to be a node.
	anonymousInARow = 3

	// rejectionHold is how long calls to a node are suspended after it has rejected this node.
	rejectionHold = time.Second
)

// PeersOptions configures NewPeers.
type PeersOptions struct {
	Network Network
	Book    *Book
	Logger  *slog.Logger
	Metrics *Metrics
	// Security of the connections; nil: they are plaintext.
	Security *Security
	// OnGone is called when a node's process has definitely exited. Close waits for it, after aborting the
	// calls that it may be waiting on. It may be nil.
	OnGone func(id int32, incarnation [16]byte)
}

// Peers has two connections to each other node: one for calls, and one for bulk data. They are dialed on the
// first call, and again after each failure.
type Peers struct {
	opts       PeersOptions
	rejections rejections
	processes  *processes

	mu        sync.Mutex
	links     map[linkKey]*link
	untrusted []int32 // see WatchTrust
	closed    bool
}

type linkKey struct {
	id   int32
	bulk bool
}

// ErrClosed is returned for calls after Close.
var ErrClosed = errors.New("rpc: peer connections are closed because this node is shutting down")

// NewPeers creates a Peers. It opens no connection.
func NewPeers(o PeersOptions) *Peers {
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	return &Peers{opts: o, rejections: newRejections(), processes: newProcesses(), links: map[linkKey]*link{}}
}

// Conn returns the connection to a node for calls. If directory is not zero, calls fail if the node runs on
// another directory. Conn does not dial.
func (p *Peers) Conn(id int32, directory [16]byte) grpc.ClientConnInterface {
	return &conn{p.link(linkKey{id, false}), directory}
}

// Bulk is like Conn, but returns the connection for bulk data, which would otherwise delay other calls.
func (p *Peers) Bulk(id int32, directory [16]byte) grpc.ClientConnInterface {
	return &conn{p.link(linkKey{id, true}), directory}
}

// NoteAlive is called when a node has called this node. A connection to it that is in backoff is redialed
// immediately.
func (p *Peers) NoteAlive(id int32) {
	p.each(id, (*link).hurry)
}

// NoteHandshake stores the result of a handshake in the book. If the node had rejected this node, calls to it
// are resumed immediately.
func (p *Peers) NoteHandshake(id int32, e Entry) {
	known, _ := p.opts.Book.Addresses(id)
	p.opts.Book.SetHandshake(id, e)
	if !slices.Contains(known, e.Address) {
		p.each(id, (*link).moved)
	}
	p.each(id, (*link).clearRejection)
}

// Disconnect closes the connections to a node, which would otherwise keep redialing while it is down. The next
// call reconnects.
func (p *Peers) Disconnect(id int32) {
	p.each(id, (*link).disconnect)
}

// each calls do for every existing link to a node.
func (p *Peers) each(id int32, do func(*link)) {
	for _, bulk := range []bool{false, true} {
		p.mu.Lock()
		l := p.links[linkKey{id, bulk}]
		p.mu.Unlock()
		if l != nil {
			do(l)
		}
	}
}

// Close closes all connections and aborts their calls.
func (p *Peers) Close() error {
	p.mu.Lock()
	p.closed = true
	links := p.links
	p.links = map[linkKey]*link{}
	p.mu.Unlock()
	for _, l := range links {
		l.close()
	}
	p.processes.close()
	return nil
}

func (p *Peers) link(k linkKey) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[k]
	if l == nil {
		l = &link{peers: p, key: k, closed: p.closed}
		if !p.closed {
			p.links[k] = l
		}
	}
	return l
}

// link is one of the connections to a node. After its gRPC client is dropped, the next call creates a new one.
type link struct {
	peers  *Peers
	key    linkKey
	routes routes
	// anonymous counts consecutive calls that failed on an established connection without a response identity.
	anonymous atomic.Int32

	mu            sync.Mutex
	cc            *grpc.ClientConn
	abortDial     context.CancelFunc // cancels the last dial of cc, if it is still running
	dialled       attempt            // the last connection of cc
	unconfirmed   bool               // the node has not responded on that connection
	hurried       time.Time          // when a call from the node last cut the backoff short
	deadlines     int                // consecutive timeouts on an established connection
	lastDeadline  time.Time
	rejection     *RejectedError
	rejectedUntil time.Time // calls fail with refusal until then
	closed        bool
}

// get returns the gRPC client, and creates it if necessary. For rejectionHold after a rejection, it fails for
// every call except a handshake.
func (l *link) get(handshake bool) (*grpc.ClientConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, ErrClosed
	}
	if l.rejection != nil {
		if !handshake && time.Now().Before(l.rejectedUntil) {
			return nil, l.rejection
		}
		l.rejection = nil
	}
	if l.cc != nil {
		return l.cc, nil
	}
	cc, err := grpc.NewClient("passthrough:///node-"+strconv.Itoa(int(l.key.id)),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(l.dial),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: backoffBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: backoffMax},
			MinConnectTimeout: dialTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connectionWindow),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(),
		grpc.WithNoProxy(),
	)
	if err != nil {
		return nil, err
	}
	l.cc = cc
	return cc, nil
}

// drop closes a gRPC connection, so that the next call dials again.
func (l *link) drop(cc *grpc.ClientConn) {
	l.mu.Lock()
	if l.cc != cc {
		l.mu.Unlock()
		return
	}
	l.cc, l.deadlines = nil, 0
	l.anonymous.Store(0)
	l.mu.Unlock()
	_ = cc.Close()
}

func (l *link) disconnect() {
	l.mu.Lock()
	cc := l.cc
	l.mu.Unlock()
	if cc != nil {
		l.drop(cc)
	}
}

func (l *link) close() {
	l.mu.Lock()
	cc := l.cc
	l.cc, l.closed = nil, true
	l.mu.Unlock()
	if cc != nil {
		_ = cc.Close()
	}
}

// hurry cuts a connection's backoff short, but at most once per backoffMax. Otherwise a node that can call this
// node but is unreachable from it would cause one dial per call.
func (l *link) hurry() {
	l.mu.Lock()
	cc := l.cc
	due := cc != nil && cc.GetState() == connectivity.TransientFailure && time.Since(l.hurried) >= backoffMax
	if due {
		l.hurried = time.Now()
	}
	l.mu.Unlock()
	if due {
		cc.ResetConnectBackoff()
	}
}

func (l *link) clearRejection() {
	l.mu.Lock()
	l.rejection = nil
	l.mu.Unlock()
	l.hurry()
}

// noteResult handles the result of a call that started at began. It records a rejection, and replaces a
// connection on which calls keep timing out. It returns the error for the caller.
func (l *link) noteResult(cc *grpc.ClientConn, began time.Time, err error) error {
	if rejected, ok := asRejected(l.key.id, err); ok {
		l.holdBack(cc, rejected)
		return rejected
	}
	switch status.Code(err) {
	case codes.DeadlineExceeded:
	case codes.Canceled: // canceled locally, which says nothing about the connection
		return err
	default:
		l.responded()
		return err
	}
	// A connection that is still being established has its own timeout and backoff.
	if cc.GetState() != connectivity.Ready {
		return err
	}
	l.mu.Lock()
	if !began.Before(l.lastDeadline) { // overlapping calls count as one timeout
		l.deadlines++
		l.lastDeadline = time.Now()
	}
	dead := l.deadlines >= deadlinesInARow && l.cc == cc
	l.mu.Unlock()
	if dead {
		l.peers.opts.Metrics.redials.WithLabelValues(strconv.Itoa(int(l.key.id))).Inc()
		l.peers.opts.Logger.Warn("reconnecting to peer: the connection is open but calls time out",
			"peer", l.key.id, "calls", deadlinesInARow)
		l.drop(cc)
	}
	return err
}

// responded records that the connection works, even if other calls are timing out on the peer's slow disk.
func (l *link) responded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deadlines = 0
}

// noteIdentity records whether a response had an identity. Every response of a node has one, including errors.
// It returns true if something other than a node is serving HTTP/2 on the connection, such as Envoy without a
// backend. before is l.anonymous at the start of the call: calls that overlap count once, because a connection
// that breaks fails them all.
func (l *link) noteIdentity(cc *grpc.ClientConn, before int32, shown bool, err error) (foreign bool) {
	if code := status.Code(err); !shown && (code == codes.DeadlineExceeded || code == codes.Canceled) {
		return false
	}
	if shown || cc.GetState() != connectivity.Ready {
		l.anonymous.Store(0)
		return false
	}
	l.anonymous.CompareAndSwap(before, before+1)
	return before+1 >= anonymousInARow
}

// holdBack suspends calls to the node for rejectionHold. If a different node responded, it also excludes the
// address from the next dial.
func (l *link) holdBack(cc *grpc.ClientConn, e *RejectedError) {
	elsewhere := e.elsewhere()
	l.mu.Lock()
	l.rejection, l.rejectedUntil = e, time.Now().Add(rejectionHold)
	if elsewhere && l.cc == cc {
		l.unconfirmed = true
	}
	l.mu.Unlock()
	l.peers.opts.Metrics.rejected.WithLabelValues(e.Reason.String()).Inc()
	logRejection(l.peers.opts.Logger, &l.peers.rejections, e)
	if elsewhere {
		l.drop(cc)
	}
}

// conn is a link whose calls are addressed to a specific data directory of the node.
type conn struct {
	link      *link
	directory [16]byte
}

var _ grpc.ClientConnInterface = (*conn)(nil)

// prepare returns the gRPC connection for a call, and a context with this node's identity in its metadata.
func (c *conn) prepare(ctx context.Context, method string) (context.Context, *grpc.ClientConn, Identity, error) {
	book := c.link.peers.opts.Book
	self := book.Self()
	if met, ok := book.HandshakeDirectory(c.link.key.id); ok && c.directory != ([16]byte{}) && met != c.directory {
		e := checkResponse(self, c.link.key.id, c.directory, Identity{NodeID: c.link.key.id, DirectoryID: met}.metadata(NoNode, met)).(*RejectedError)
		logRejection(c.link.peers.opts.Logger, &c.link.peers.rejections, e)
		return ctx, nil, self, e
	}
	cc, err := c.link.get(isHandshake(method))
	if err != nil {
		return ctx, nil, self, err
	}
	md := self.metadata(c.link.key.id, c.directory)
	if more, ok := metadata.FromOutgoingContext(ctx); ok {
		md = metadata.Join(more, md)
	}
	return metadata.NewOutgoingContext(ctx, md), cc, self, nil
}

// Invoke implements grpc.ClientConnInterface.
func (c *conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, cc, self, err := c.prepare(ctx, method)
	if err != nil {
		return err
	}
	var header metadata.MD
	began, anonymous := time.Now(), c.link.anonymous.Load()
	err = cc.Invoke(ctx, method, args, reply, append(opts, grpc.Header(&header))...)
	if foreign := c.link.noteIdentity(cc, anonymous, len(header[keyNode]) > 0, err); foreign || err == nil {
		err = c.checkResponse(ctx, self, header)
	}
	return c.link.noteResult(cc, began, err)
}

// checkResponse verifies the responder's identity, and records that its process is alive.
func (c *conn) checkResponse(ctx context.Context, self Identity, header metadata.MD) error {
	if err := checkResponse(self, c.link.key.id, c.directory, header); err != nil {
		return err
	}
	if err := c.link.peers.admitResponder(ctx, header, c.link.remote()); err != nil {
		return err
	}
	c.link.confirmRoute()
	c.heard(header)
	return nil
}

// heard records a response from the process that header identifies.
func (c *conn) heard(header metadata.MD) {
	if incarnation, err := ParseUUID(first(header, keyIncarnation)); err == nil {
		c.link.peers.noteProcess(c.link.key.id, incarnation)
	}
}

// NewStream implements grpc.ClientConnInterface. The identity of the other end
// is checked with the first message that is received.
func (c *conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, cc, self, err := c.prepare(ctx, method)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	s, err := cc.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, c.link.noteResult(cc, began, err)
	}
	return &checkedStream{ClientStream: s, conn: c, cc: cc, self: self}, nil
}

// checkedStream checks the identity of the other end with the first message. Only one goroutine calls RecvMsg at a time.
type checkedStream struct {
	grpc.ClientStream
	conn   *conn
	cc     *grpc.ClientConn
	self   Identity
	header metadata.MD // the peer's header; nil until it is verified
}

// RecvMsg implements grpc.ClientStream.
func (s *checkedStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		if rejected, ok := asRejected(s.conn.link.key.id, err); ok {
			return s.conn.link.noteResult(s.cc, time.Now(), rejected)
		}
		return err
	}
	s.conn.link.responded()
	if s.header != nil {
		s.conn.heard(s.header)
		return nil
	}
	header, err := s.Header()
	if err != nil {
		return err
	}
	if err := s.conn.checkResponse(s.Context(), s.self, header); err != nil {
		return s.conn.link.noteResult(s.cc, time.Now(), err)
	}
	s.header = header
	return nil
}
