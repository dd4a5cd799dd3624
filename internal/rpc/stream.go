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

// A stream is a connection between two nodes that does not carry gRPC: the records of partitions go from a file of one node into the socket, and
// from the socket of the other into its file, without more copies than that. It begins on the Raft port, with a line that tells it from gRPC and the
// identity that every call carries. The answer has the identity of the other end, or says why it refuses.
//
//	CHRONIK STREAM 1
//	chronik-node-id: 2
//	...
//	(an empty line)

// streamLine is the first line of a stream. gRPC's clients begin with another letter.
const streamLine = "CHRONIK STREAM 1"

// Keys of an answer that refuses.
const (
	keyRefusal = "chronik-refusal" // number of a raftv1.Refusal_Reason; 0: the node does not serve streams now
	keyWant    = "chronik-want"
	keyGot     = "chronik-got"
)

// maxStreamHead bounds what either end says before the stream is open.
const maxStreamHead = 4 << 10

// ErrNoStreams is returned by a node that does not serve streams, or not yet.
var ErrNoStreams = errors.New("rpc: the node is not accepting streams")

// StreamHandler serves a stream, and returns when it is over; then the connection is closed. When the server stops, ctx ends and the connection is
// closed.
type StreamHandler func(ctx context.Context, c net.Conn, caller Caller)

// HandleStreams sets who serves streams; nil refuses them, as before the first call.
func (s *Server) HandleStreams(h StreamHandler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streamHandler = h
}

// splitter tells streams from gRPC. It stands where gRPC secures its connections, because that may take a connection out of gRPC.
type splitter struct {
	credentials.TransportCredentials
	server *Server
}

// ServerHandshake implements credentials.TransportCredentials. gRPC calls it in a goroutine of the connection.
func (c splitter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	if !c.server.strangers.Enter(from) {
		return nil, nil, fmt.Errorf("rpc: %s already has %d unidentified connections", from, mostStrangers)
	}
	defer c.server.strangers.Leave(from)
	defer context.AfterFunc(c.server.stopping, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })() // a stop waits for handshakes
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
		serve(s.stopping, conn, caller)
	})
	return nil, nil, credentials.ErrConnDispatched
}

// acceptStream reads and checks who calls, behind the first byte, and answers. who is what the caller has proven, nil without TLS.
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
	answer := s.o.Book.Self().metadata(NoNode, [16]byte{})
	s.mu.RLock()
	served := s.streamHandler != nil
	s.mu.RUnlock()
	switch refused, ok := asRefused(caller.NodeID, err); {
	case ok:
		answer.Set(keyRefusal, strconv.Itoa(int(refused.Reason)))
		answer.Set(keyWant, refused.Want)
		answer.Set(keyGot, refused.Got)
	case !served, err != nil:
		answer.Set(keyRefusal, "0")
		err = ErrNoStreams
	}
	if writeErr := writeStreamHead(raw, answer); err == nil {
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
		if refused, ok := asRefused(id, err); ok && refused.elsewhere() || !ok && !errors.Is(err, ErrNoStreams) {
			l.routes.fail(by)
		}
		return nil, errors.Join(err, context.Cause(ctx))
	}
	l.routes.confirm(by)
	return c, nil
}

// introduce shows the other end of a stream who calls, and checks its answer.
func (p *Peers) introduce(ctx context.Context, c net.Conn, id int32, directory [16]byte) error {
	self := p.o.Book.Self()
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
	if refusal := first(md, keyRefusal); refusal == "0" {
		return ErrNoStreams
	} else if refusal != "" {
		reason, _ := strconv.Atoi(refusal)
		return &RefusedError{Peer: id, By: id, Reason: raftv1.Refusal_Reason(reason), Want: first(md, keyWant), Got: first(md, keyGot)}
	}
	if err := checkAnswer(self, id, directory, md); err != nil {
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

// printable keeps a value on its line.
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

// unreadConn is a connection of which some bytes were read already.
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
