// Package cluster drives __raft_metadata, the replicated log of everything small
// that the nodes must agree on, over hashicorp/raft. It makes this node a member
// of its cluster, keeps this node registered as a broker, and gives the controller
// (package controller/loop) the log to write to while this node leads.
//
// # A metadata change
//
//	Submit (any node) -> leader's loop -> raft.Apply -> FSM of
//	every node -> images -> subscribers; Submit returns when its own node's
//	subscribers have seen the entry.
//
// The guarantees, and the file that keeps each:
//
//   - A command is applied once at most. Its RequestId stays the same over all
//     retries, and the image keeps the answers of the last 256 commands of each
//     node, which has at most that many unanswered (sequence.go).
//   - A decision is never applied to another state than the one it was made on. The
//     loop has one entry in flight, and an entry says in which Raft term it was
//     decided. The FSM drops an entry that stands in another term (fsm.go).
//   - An answer, also a refusal, rests on committed state: the controller gives it
//     when the entry it was decided with is applied, or when a majority has confirmed
//     that this node still leads (package loop, raftlog.go).
//   - The image that a node shows never goes back, though raft's FSM may (images.go).
//   - A log that ends before an installed snapshot is discarded as a whole, as the
//     Raft paper asks: its tail may never have been committed (logview.go).
//   - The controller fences a node whose process has ended, that is silent, whose disk has
//     failed, or that says it is leaving, and never because the controller itself was paused
//     or the machine is busy (package loop, succession.go, timeouts.go).
//   - A node that other leaders may have replaced knows it within a second (touch.go).
//   - A node whose image differs from the majority's at the same index stops (diverged.go).
//   - A node that was given up when its cluster was recovered serves nobody, even if its
//     disk is found again (survivor.go, generation.go).
//   - A vote belongs to a data directory for ever: the founders are pairs of node id
//     and directory id, and a wiped disk gets another directory id (bootstrap.go).
//   - A process on a copy of a data directory does not displace the live node, and a copy
//     of a cluster does not call its original (duplicate.go, location.go, fork.go).
//   - A node that was removed cannot register again (leave.go).
//
// # State and its owners
//
//	Cluster.id        immutable behind an atomic pointer; set once
//	images.current    immutable behind an atomic pointer; set by the publisher
//	images            own mutex: the latest image, the delta since the last delivery, digests
//	fsm               raft's FSM goroutine; its image behind an atomic pointer
//	Cluster.location  immutable behind an atomic pointer
//	sequences         own mutex: numbers of this incarnation's commands
//	leaderView        own mutex: the leader, with a context that ends when it changes
//	member            its goroutine: stores, and the running raft instance
//	lifecycle         its goroutine: the session; what it asks for is behind atomics
//	foreignPeers      own mutex: peers that turned out to belong to another cluster
//
// No mutex is held across a wait. The loop may hold its own while it takes that of images.
//
// # Order of a stop
//
// Drain comes first: the Raft leadership is transferred, the heartbeats ask for a controlled
// shutdown, the controller moves the leaderships that it can and fences this broker, and all
// active brokers learn of it. Then Run's context ends, and with it, in this order: callers that wait
// in Submit, Register or Quorum get ErrStopped; the broker sends its last heartbeat;
// leadership is transferred, if this node has got it again; the controller refuses the commands it still has; raft
// stops; the stores and the port are closed; the publisher ends. Every goroutine of
// the package has ended when Run returns.
//
// A failed disk of the metadata log, damage in it, a record that this version does
// not know, or an image that is not the majority's end Run with a *FatalError. A disk
// that is merely slow makes this node slow. It costs a leader its leadership only if
// the disks of the other voters are well; raft is then restarted in place when the
// late write has returned (disk.go).
package cluster
