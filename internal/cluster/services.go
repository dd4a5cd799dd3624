package cluster

import "google.golang.org/grpc"

// RegisterService serves another package's gRPC service on the Raft port. It does nothing on a node without that port.
func (c *Cluster) RegisterService(desc *grpc.ServiceDesc, impl any) {
	if c.server != nil {
		c.server.RegisterService(desc, impl)
	}
}

// Conn returns the gRPC connection to another node's Raft port, for calling a service that the node has added
// with RegisterService.
func (c *Cluster) Conn(node int32) grpc.ClientConnInterface { return c.conn(node) }
