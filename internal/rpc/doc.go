// Package rpc carries the gRPC calls between the nodes of a cluster. One server on --raft-addr serves all
// services. Each peer has one connection for ordinary calls and a second one for bulk data, so that a snapshot
// does not delay heartbeats.
//
// The Book maps a node id to the node's directory id and address. An address is a hint, never an identity.
// Every call carries the identities of the caller and of the intended recipient. Both ends check them, and a
// mismatch returns FAILED_PRECONDITION with a raftv1.Refusal as its detail.
//
// With Security, connections use TLS, and each one is bound to the node that its certificate authenticates
// (secure.go). Peers.WatchTrust finds certificates that the next connection would reject.
//
// Peers also detects when another node's process has exited (process.go), and prevents a process that runs on a
// copy of a data directory from displacing the live node (duplicates.go).
//
// Listen binds the port. Server.Run serves it and returns when all handlers have returned. Peers dials a node
// on the first call to it. The connections' goroutines belong to gRPC and exit with Server.Run and Peers.Close.
package rpc
