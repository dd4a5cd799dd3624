package cluster

import (
	"context"
	"crypto/tls"

	"google.golang.org/grpc"
)

// RegisterService serves another package's gRPC service on the Raft port. It does nothing on a node without that port.
func (c *Cluster) RegisterService(desc *grpc.ServiceDesc, impl any) {
	if c.server != nil {
		c.server.RegisterService(desc, impl)
	}
}

// Conn returns the gRPC connection to another node's Raft port, for calling a service that the node has added
// with RegisterService.
func (c *Cluster) Conn(node int32) grpc.ClientConnInterface { return c.conn(node) }

// UntrustedPeers returns the running nodes for whose certificates this node has no CA.
func (c *Cluster) UntrustedPeers() []int32 { return c.peers.Untrusted() }

// TryStores returns an error if TLS handshakes with a running node would fail if this node used other stores.
func (c *Cluster) TryStores(ctx context.Context, stores func() *tls.Config) error {
	return c.peers.TryStores(ctx, stores, c.unfencedPeers())
}

// unfencedPeers omits fenced nodes, because another process may have their addresses.
func (c *Cluster) unfencedPeers() (ids []int32) {
	for _, b := range c.Image().Brokers() {
		if !b.Fenced && b.ID != c.opts.NodeID {
			ids = append(ids, b.ID)
		}
	}
	return ids
}
