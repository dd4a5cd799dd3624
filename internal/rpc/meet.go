package rpc

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Meet exchanges Hellos with a node at an address, on a temporary connection. With TLS the node's certificate must be
// for the host in the address.
func (p *Peers) Meet(ctx context.Context, node int32, address string, hello *clusterv1.Hello) (*clusterv1.Hello, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	return p.meet(ctx, node, host, address, hello)
}

// meet is Meet for an address that host has resolved to. With NoNode it accepts any node.
func (p *Peers) meet(ctx context.Context, node int32, host, address string, hello *clusterv1.Hello) (*clusterv1.Hello, error) {
	var shown atomic.Pointer[x509.Certificate]
	verify := func(c *x509.Certificate) error {
		shown.Store(c)
		return p.opts.Security.verifyHost(c, host)
	}
	cc, err := p.temporaryClient(address, verify)
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	self := p.opts.Book.Self()
	h, err := clusterv1.NewClusterClient(cc).Handshake(metadata.NewOutgoingContext(ctx, self.metadata(node, [16]byte{})), hello)
	if rejected, ok := asRejected(node, err); ok {
		rejected.Peer = rejected.By
		return nil, rejected
	}
	if bytes.Equal(h.GetIncarnation(), self.Incarnation[:]) {
		return nil, fmt.Errorf("%w: %s leads to this node itself", ErrVacant, address)
	}
	if c := shown.Load(); err == nil && c != nil {
		if id, ok := authority.NodeID(c); ok && id != h.GetNodeId() && !p.opts.Security.Optional {
			return nil, p.opts.Book.notProven(h.GetNodeId(), names(c))
		}
		if rejected := p.opts.Book.checkURI(c, h.GetNodeId()); rejected != nil {
			return nil, rejected
		}
	}
	return h, err
}

// temporaryClient returns a gRPC client for an address, independent of the links. The caller closes it.
func (p *Peers) temporaryClient(address string, verify func(*x509.Certificate) error) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return p.open(ctx, address, nil, verify)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: dialTimeout}),
		grpc.WithDisableServiceConfig(), grpc.WithNoProxy(),
	)
}
