// Package raftrpc implements hashicorp/raft's Transport over gRPC.
//
// A Transport belongs to the process: it serves raft/v1 and outlives any Raft instance. An Instance belongs to
// one Raft instance: it holds the consumer channel and makes the outgoing calls. Closing an Instance cancels
// its calls and leaves the port open, so that Raft can be restarted in place.
//
// Raft's heartbeat fast path is never used, because it runs appendEntries concurrently with Raft's main
// goroutine and breaks that goroutine's invariants. Every call goes through the consumer channel. While the
// main goroutine is busy with an AppendEntries or InstallSnapshot, the gate responds to heartbeats from the
// same leader and term. A leader whose followers are merely slow keeps its lease (contact.go).
//
// Constructors start no goroutines. Handlers run on the gRPC server's goroutines, and outgoing calls on Raft's.
// Other goroutines are described where they start.
package raftrpc
