package cluster

import (
	"context"
	"net"

	"github.com/chronik-stream/chronik/internal/rpc"
)

// HandleStreams sets the handler for the byte streams that other nodes open with OpenStream. It does nothing on
// a node without a Raft port.
func (c *Cluster) HandleStreams(h rpc.StreamHandler) {
	if c.server != nil {
		c.server.HandleStreams(h)
	}
}

// OpenStream opens a byte stream to another node's Raft port. The handler set by HandleStreams on that node
// serves it.
func (c *Cluster) OpenStream(ctx context.Context, node int32) (net.Conn, error) {
	directory, _ := c.book.Directory(node)
	return c.peers.Stream(ctx, node, directory)
}
