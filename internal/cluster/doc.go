// Package cluster runs __raft_metadata, the replicated log of the cluster metadata, on hashicorp/raft. It makes
// this node a member of its cluster and keeps it registered as a broker. While this node is the Raft leader, it
// gives the controller (package controller/loop, "the loop") the log to write to. An image (metadata.Image) is
// the immutable state of the metadata after one entry of that log.
//
// # A metadata change
//
//	Submit (any node) -> leader's loop -> raft.Apply -> FSM of every node -> images -> subscribers
//
// Submit returns when the subscribers of its own node have seen the entry. For most commands it limits that
// wait to Timing.CatchUp.
//
// The guarantees, with the files that implement them:
//
//   - A command is applied at most once. Its RequestId is the same for all retries. The image stores the
//     responses to each node's last 256 commands, and a node has at most that many in flight (sequence.go).
//   - A decision is applied only to the state that it was made on. The loop has one entry in flight, and each
//     entry records the Raft term in which it was decided. The FSM drops an entry that was appended in another
//     term (fsm.go).
//   - Every response, including a rejection, is based on committed state. The controller sends it when the
//     command's entry is applied, or when a majority has confirmed that this node is still the leader (package
//     loop, raftlog.go).
//   - The image that a node publishes never moves backward, although Raft's FSM may (images.go).
//   - A log that ends before an installed snapshot is discarded entirely, as the Raft paper requires, because
//     its tail may never have been committed (logview.go).
//   - The controller fences a node whose process has exited, that is silent, whose disk has failed, or that
//     announces its shutdown. It never fences a node because the controller itself was paused or the machine is
//     busy (package loop, succession.go, timeouts.go).
//   - With the default timeouts, a node that may have been replaced as partition leader detects that within a
//     second (lease.go).
//   - A node whose image differs from the majority's at the same index exits (diverged.go).
//   - A node that was left out when its cluster was recovered serves no clients, even if its disk reappears
//     (quorum_recovery.go, generation.go).
//   - A vote is permanently tied to a data directory: the initial voters are pairs of node id and directory id,
//     and a wiped disk gets a new directory id (bootstrap.go).
//   - A process that runs on a copy of a data directory does not displace the live node, and a copy of a
//     cluster does not contact the original (duplicate.go, location.go, fork.go).
//   - The voters change one at a time, and no change takes the healthy majority away (voting.go).
//   - No broker registers until the initial metadata of a seeded cluster is complete (seed.go).
//   - A removed node cannot register again (leave.go).
//
// # State and ownership
//
//	Cluster.id        immutable behind an atomic pointer; set once
//	images.current    immutable behind an atomic pointer; set by the publisher
//	images            own mutex: the latest image, the delta since the last delivery, digests
//	fsm               Raft's FSM goroutine; its image is behind an atomic pointer
//	Cluster.location  immutable behind an atomic pointer
//	sequences         own mutex: the sequence numbers of this incarnation's commands
//	leaderView        own mutex: the leader, with a context that is canceled when it changes
//	member            its goroutine: the stores and the running Raft instance
//	lifecycle         its goroutine: the session; the requested state is behind atomics
//	foreignPeers      own mutex: peers found to belong to another cluster
//
// No mutex is held across a wait. The loop may hold its own mutex while it acquires the mutex of images.
//
// # Shutdown order
//
// Drain runs first. It transfers Raft leadership and requests a controlled shutdown through the heartbeats. The
// controller moves the partition leaderships that it can and fences this broker, and all active brokers learn
// of it. Then Run's context is canceled, with these effects in order:
//
//  1. Callers that wait in Submit, Register or Quorum get ErrStopped.
//  2. The broker sends its last heartbeat.
//  3. Raft leadership is transferred, if this node has regained it.
//  4. The controller rejects its remaining commands.
//  5. Raft stops, and the stores and the port are closed.
//  6. The publisher exits.
//
// All goroutines of the package have exited when Run returns.
//
// Run returns a *FatalError if the metadata log's disk fails, the log is corrupt, a record is unknown to this
// version, or the image differs from the majority's. A slow disk only slows this node down. A leader with a
// slow disk resigns only if the disks of the other voters are healthy. Raft is then restarted in place when the
// stalled write returns (disk.go).
package cluster
