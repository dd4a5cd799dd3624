package rpc

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A stream is a connection between two nodes that does not use gRPC, so that partition records can go from a
// file on one node to a file on the other without extra copies. Only one goroutine at a time may write to it.
//
// It connects to the Raft port, and starts with a line that distinguishes it from gRPC, followed by the identity
// that every call carries. The response has the server's identity and, if it rejects the stream, the reason.
//
//	CHRONIK STREAM 1
//	chronik-node-id: 2
//	...
//	(an empty line)

// streamLine is the first line of a stream. Its first byte differs from that of gRPC's preface.
const streamLine = "CHRONIK STREAM 1"

// The header keys of a response that rejects a stream.
const (
	keyRejection = "chronik-refusal" // a raftv1.Refusal_Reason, or 0 if the node is not serving streams
	keyWant      = "chronik-want"
	keyGot       = "chronik-got"
)

// maxStreamHead bounds the header that each end sends to open a stream.
const maxStreamHead = 4 << 10

// ErrNoStreams is returned by a node that does not serve streams, or not yet.
var ErrNoStreams = errors.New("rpc: the node is not accepting streams")

// StreamHandler serves a stream. The connection is closed when it returns. When the server stops, ctx is
// canceled and the connection is closed.
type StreamHandler func(ctx context.Context, c net.Conn, caller Caller)

// HandleStreams sets the handler for streams. Without a handler, streams are rejected.
func (s *Server) HandleStreams(h StreamHandler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streamHandler = h
}

// splitter separates streams from gRPC connections. It poses as gRPC's transport credentials, because that hook
// can take a connection away from gRPC.
type splitter struct {
	credentials.TransportCredentials
	server *Server
}

// ServerHandshake implements credentials.TransportCredentials. gRPC calls it in a goroutine of the connection.
func (c splitter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	if !c.server.unidentified.Enter(from) {
		return nil, nil, fmt.Errorf("rpc: %s already has %d unidentified connections", from, maxUnidentified)
	}
	defer c.server.unidentified.Leave(from)
	defer context.AfterFunc(c.server.stopping, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })() // shutdown would otherwise wait for the handshake
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return nil, nil, err
	}
	conn, who, err := c.server.secure(raw, first)
	if err != nil {
		return nil, nil, err
	}
	if first[0] != streamLine[0] {
		conn, info, err := c.TransportCredentials.ServerHandshake(&unreadConn{Conn: conn, unread: first})
		if who != nil {
			info = who
		}
		return conn, info, err
	}
	caller, err := c.server.acceptStream(conn, who)
	if err != nil {
		return nil, nil, err
	}
	s := c.server
	s.mu.RLock()
	serve := s.streamHandler
	s.mu.RUnlock()
	s.streams.Go(func() {
		defer conn.Close()
		defer context.AfterFunc(s.stopping, func() { _ = conn.Close() })()
		serve(s.stopping, batchRecords(conn), caller)
	})
	return nil, nil, credentials.ErrConnDispatched
}

// acceptStream reads the rest of a stream's header after its first byte, verifies the caller, and responds. who
// is nil without TLS.
func (s *Server) acceptStream(raw net.Conn, who *proof) (Caller, error) {
	line, md, err := readStreamHead(raw)
	if err == nil && line != streamLine[1:] {
		err = fmt.Errorf("rpc: unexpected stream preamble %q", streamLine[:1]+line)
	}
	if err != nil {
		return Caller{}, err
	}
	at := &peer.Peer{Addr: raw.RemoteAddr()}
	if who != nil {
		at.AuthInfo = who
	}
	ctx := peer.NewContext(metadata.NewIncomingContext(context.Background(), md), at)
	caller, err := s.check(ctx, "stream")
	response := s.opts.Book.Self().metadata(NoNode, [16]byte{})
	s.mu.RLock()
	served := s.streamHandler != nil
	s.mu.RUnlock()
	switch rejected, ok := asRejected(caller.NodeID, err); {
	case ok:
		response.Set(keyRejection, strconv.Itoa(int(rejected.Reason)))
		response.Set(keyWant, rejected.Want)
		response.Set(keyGot, rejected.Got)
	case !served, err != nil:
		response.Set(keyRejection, "0")
		err = ErrNoStreams
	}
	if writeErr := writeStreamHead(raw, response); err == nil {
		err = writeErr
	}
	return caller, err
}

// Stream opens a stream to a node, which must be on directory unless that is zero.
func (p *Peers) Stream(ctx context.Context, id int32, directory [16]byte) (net.Conn, error) {
	l := p.link(linkKey{id, true})
	c, by, err := l.dialRoute(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	if err := p.introduce(ctx, c, id, directory); err != nil {
		_ = c.Close()
		if rejected, ok := asRejected(id, err); ok && rejected.elsewhere() || !ok && !errors.Is(err, ErrNoStreams) {
			l.routes.fail(by)
		}
		return nil, errors.Join(err, context.Cause(ctx))
	}
	l.routes.confirm(by)
	return batchRecords(c), nil
}

// introduce sends this node's identity on a new stream, and verifies the response.
func (p *Peers) introduce(ctx context.Context, c net.Conn, id int32, directory [16]byte) error {
	self := p.opts.Book.Self()
	if err := writeStreamHead(c, self.metadata(id, directory)); err != nil {
		return err
	}
	line, md, err := readStreamHead(c)
	if err != nil {
		return err
	}
	if line != streamLine {
		return fmt.Errorf("rpc: node %d responded to a stream request with %q; it may run an older version", id, line)
	}
	if rejection := first(md, keyRejection); rejection == "0" {
		return ErrNoStreams
	} else if rejection != "" {
		reason, _ := strconv.Atoi(rejection)
		return &RejectedError{Peer: id, By: id, Reason: raftv1.Refusal_Reason(reason), Want: first(md, keyWant), Got: first(md, keyGot)}
	}
	if err := checkResponse(self, id, directory, md); err != nil {
		return err
	}
	return p.admitResponder(ctx, md, c.RemoteAddr().String())
}

func writeStreamHead(w io.Writer, md metadata.MD) error {
	var b strings.Builder
	b.WriteString(streamLine + "\r\n")
	for key, values := range md {
		for _, v := range values {
			b.WriteString(key + ": " + strings.Map(printable, v) + "\r\n")
		}
	}
	b.WriteString("\r\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// printable replaces control characters, so that a header value cannot span lines.
func printable(r rune) rune {
	if r < ' ' {
		return ' '
	}
	return r
}

// readStreamHead reads byte by byte, because what follows belongs to the stream.
func readStreamHead(r io.Reader) (line string, md metadata.MD, err error) {
	head := make([]byte, 0, 512)
	for !bytes.HasSuffix(head, []byte("\r\n\r\n")) {
		if len(head) == maxStreamHead {
			return "", nil, errors.New("rpc: the stream header is too long")
		}
		head = append(head, 0)
		if _, err := io.ReadFull(r, head[len(head)-1:]); err != nil {
			return "", nil, err
		}
	}
	t := textproto.NewReader(bufio.NewReader(bytes.NewReader(head)))
	if line, err = t.ReadLine(); err != nil {
		return "", nil, err
	}
	fields, err := t.ReadMIMEHeader()
	if err != nil {
		return "", nil, fmt.Errorf("rpc: stream header: %w", err)
	}
	md = metadata.MD{}
	for key, values := range fields {
		md[strings.ToLower(key)] = slices.Clone(values)
	}
	return line, md, nil
}

// unreadConn is a connection that first replays bytes that were already read from it.
type unreadConn struct {
	net.Conn
	unread []byte
}

// Read implements net.Conn.
func (c *unreadConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}
