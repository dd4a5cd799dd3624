// Package rpc carries the gRPC calls between the nodes of a cluster: one server
// on --raft-addr for every service, one connection to each peer and a second one
// for bulk, so that a snapshot does not delay heartbeats.
//
// The Book maps a node id to the node's directory id and address. An address is a hint
// and never an identity. Every call carries the identity of the caller and that of the
// node it is meant for. Both ends check them, and a mismatch is answered
// FAILED_PRECONDITION with a raftv1.Refusal as its detail.
//
// With Security the connections have TLS, and each is held to the node that its certificate proves (secure.go).
//
// Peers also notices when the process of another node has ended (process.go), and keeps a process on a copy of a
// data directory from displacing the node that is alive (duplicates.go).
//
// Listen binds the port, Server.Run serves it and returns when every handler has ended.
// Peers dials at the first call to a node. The goroutines of the connections are gRPC's,
// and end with Server.Run and Peers.Close.
package rpc
