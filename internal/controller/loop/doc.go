// Package loop runs the controller while this node is the leader of the metadata log. It queues commands, has
// package controller decide them, appends their records to the log, and tracks the broker sessions. It depends
// on neither Raft nor gRPC: package cluster supplies a Log, a Host and the Nodes.
//
//	Decide -> queue -> gather (one batch) -> controller.Decide -> Log.Append -> responses
//
// Only one entry is in flight at a time, so every decision is made on the state that it is applied to. Every
// response, including a rejection, is based on committed state: it is sent when its entry is applied, or when a
// majority has confirmed that this node is still the leader.
//
// # Background tasks
//
// Run starts one goroutine per task. A task reads Image, which is nil unless this node is the active
// controller, and changes the cluster only through commands. Add new policies in the same way.
//
//	sessions.go         fences brokers whose heartbeats stop, but never because this process was paused
//	logends.go          collects log end offsets for elections in which no replica is known to be complete
//	absent.go           repeats elections when a broker that was presumed dead responds
//	leaders.go          returns leadership to preferred replicas
//	internal_topics.go  adds replicas to internal topics as the cluster grows
//	leaderless.go       logs which nodes the leaderless partitions are waiting for
//
// # Locks
//
// Loop, sessions, queue, logEnds and absentees each have a mutex, and none is held across a wait. The lock
// order is Loop, sessions, queue; no other two are held together.
package loop
