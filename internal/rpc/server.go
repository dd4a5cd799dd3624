package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/accept"
	"github.com/chronik-stream/chronik/internal/platform/turns"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// maxMessage bounds a message in both directions. It is well above the largest messages: 4 MiB of entries, and
	// 256 KiB of a snapshot. A message above the bound would fail at every retry.
	maxMessage = 16 << 20

	// Flow-control windows: a call of 4 MiB needs few round trips for credit.
	streamWindow     = 1 << 20
	connectionWindow = 4 << 20

	// stopWait is how long Run lets calls finish during shutdown. The components that they call have stopped by
	// then, so they finish quickly. Streams would stay open until the other node sends something, so they are
	// cut off.
	stopWait = 100 * time.Millisecond
)

// ServerOptions configures Listen.
type ServerOptions struct {
	Address string // host:port to bind, --raft-addr
	Network Network
	Book    *Book
	Peers   *Peers // notified of every caller, and rejects duplicate processes; may be nil
	Logger  *slog.Logger
	Metrics *Metrics

	Security *Security // nil: the port is plaintext
}

// Server serves the gRPC services of a node. Listen binds its port, so that a port conflict is detected early.
// Services can be registered and unregistered while it runs. A call to a missing service gets UNAVAILABLE.
type Server struct {
	opts       ServerOptions
	listener   net.Listener
	grpc       *grpc.Server
	rejections rejections
	shared     sync.Map // ids of the nodes that noteShared has warned about

	stopping context.Context // canceled at shutdown, which closes the streams that would otherwise stay open
	stop     context.CancelFunc

	mu            sync.RWMutex
	services      map[string]*service
	streamHandler StreamHandler // nil: streams are rejected

	streams      sync.WaitGroup // the running stream handlers
	unidentified turns.Limit    // connections whose caller has not identified itself yet
}

// maxUnidentified limits the unidentified connections per address. A node has one or two, briefly.
const maxUnidentified = 200

// service is a registered gRPC service.
type service struct {
	impl    any
	unary   map[string]*grpc.MethodDesc
	streams map[string]*grpc.StreamDesc
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// Listen binds the port. Nothing is served before Run.
func Listen(ctx context.Context, o ServerOptions) (*Server, error) {
	l, err := o.Network.Listen(ctx, "tcp", o.Address)
	if err != nil {
		return nil, listenError(o.Address, err)
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	s := &Server{opts: o, rejections: newRejections(), listener: accept.Retry(listener{l}, o.Logger), services: map[string]*service{}, unidentified: turns.Limit{Most: maxUnidentified}}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.grpc = grpc.NewServer(
		grpc.UnknownServiceHandler(s.serve),
		grpc.Creds(splitter{insecure.NewCredentials(), s}),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(maxMessage),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connectionWindow),
		grpc.MaxConcurrentStreams(1024),
		grpc.ConnectionTimeout(5*time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
	)
	return s, nil
}

// Addr returns the bound address.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// RegisterService implements grpc.ServiceRegistrar. It may be called at any time, and replaces a service of the
// same name.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	sv := &service{impl: impl, unary: map[string]*grpc.MethodDesc{}, streams: map[string]*grpc.StreamDesc{}}
	for i := range desc.Methods {
		sv.unary[desc.Methods[i].MethodName] = &desc.Methods[i]
	}
	for i := range desc.Streams {
		sv.streams[desc.Streams[i].StreamName] = &desc.Streams[i]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.services[desc.ServiceName] = sv
}

// Unregister removes a service. Later calls get UNAVAILABLE, and running calls continue.
func (s *Server) Unregister(desc *grpc.ServiceDesc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.services, desc.ServiceName)
}

// Run serves until ctx is done. It then closes the streams, gives other calls stopWait to finish, cancels the
// rest, and returns when all handlers have returned.
func (s *Server) Run(ctx context.Context) error {
	s.opts.Logger.Info("Raft gRPC server started on "+s.Addr().String(), "node", s.opts.Book.Self().NodeID)
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(s.listener) }()
	select {
	case err := <-served:
		s.stop()
		s.grpc.Stop()
		return fmt.Errorf("the Raft port %s stopped serving: %w", s.Addr(), err)
	case <-ctx.Done():
	}
	s.stop()
	cut := time.AfterFunc(stopWait, s.grpc.Stop)
	s.grpc.GracefulStop()
	s.streams.Wait()
	cut.Stop()
	<-served
	return nil
}

// Close releases the port if Run was never called. After Run it does nothing.
func (s *Server) Close() error {
	s.stop()
	s.grpc.Stop()
	_ = s.listener.Close()
	return nil
}

// serve handles every call. gRPC requires that services are registered before it serves, and ours may come later. So none is
// registered with gRPC, and it passes every call to this handler for unknown services.
func (s *Server) serve(_ any, stream grpc.ServerStream) error {
	full, _ := grpc.MethodFromServerStream(stream)
	self := s.opts.Book.Self()
	if err := stream.SetHeader(self.metadata(NoNode, [16]byte{})); err != nil {
		return err
	}
	if isIdentify(full) && self.isCaller(stream.Context()) {
		return stream.SendMsg(&clusterv1.IdentifyResponse{}) // a former address of this node still leads to it
	}
	if md, _ := metadata.FromIncomingContext(stream.Context()); isHandshake(full) && first(md, keyToNode) == "" && self.isCaller(stream.Context()) {
		return stream.SendMsg(&clusterv1.Hello{Incarnation: self.Incarnation[:]}) // --join may list this node too
	}
	caller, err := s.check(stream.Context(), full)
	switch {
	case err != nil:
		return err
	case isIdentify(full):
		return stream.SendMsg(&clusterv1.IdentifyResponse{})
	case s.opts.Peers != nil && !self.foreign(caller.Identity):
		s.opts.Peers.NoteAlive(caller.NodeID)
		s.opts.Peers.noteProcess(caller.NodeID, caller.Incarnation)
	}
	name, method, _ := strings.Cut(strings.TrimPrefix(full, "/"), "/")
	s.mu.RLock()
	sv := s.services[name]
	s.mu.RUnlock()
	if sv == nil {
		return status.Errorf(codes.Unavailable, "node %d is starting: %s is not available yet", self.NodeID, name)
	}
	ctx := context.WithValue(stream.Context(), callerKey{}, caller)
	if d := sv.streams[method]; d != nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.stopping, cancel)()
		return d.Handler(sv.impl, &servedStream{stream, ctx, s.opts.Peers, caller})
	}
	d := sv.unary[method]
	if d == nil {
		return status.Errorf(codes.Unimplemented, "node %d does not support the method %s", self.NodeID, full)
	}
	response, err := d.Handler(sv.impl, ctx, stream.RecvMsg, nil)
	if err != nil {
		return err
	}
	return stream.SendMsg(response)
}

// check returns the caller of a call or a stream. If the caller is rejected, it logs and returns the reason.
func (s *Server) check(ctx context.Context, method string) (Caller, error) {
	caller, err := s.opts.Book.checkCall(ctx, method)
	if err == nil && s.opts.Peers != nil && !isIdentify(method) {
		err = s.opts.Peers.admitCaller(ctx, caller.Identity)
	}
	if rejected, ok := asRejected(caller.NodeID, err); ok {
		s.opts.Metrics.rejected.WithLabelValues(rejected.Reason.String()).Inc()
		logRejection(s.opts.Logger, &s.rejections, rejected)
	}
	return caller, err
}

// servedStream is a gRPC stream whose context carries the caller and is canceled when the server stops. Every
// message is recorded as proof that the caller's process is alive.
type servedStream struct {
	grpc.ServerStream
	ctx    context.Context
	peers  *Peers // may be nil
	caller Caller
}

func (s *servedStream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *servedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil && s.peers != nil {
		s.peers.noteProcess(s.caller.NodeID, s.caller.Incarnation)
	}
	return err
}
