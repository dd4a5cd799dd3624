// Package loop runs the controller while this node leads the metadata log. It queues commands, has package
// controller decide them, appends their records to the log, and keeps the brokers' sessions. It knows neither Raft
// nor gRPC: package cluster supplies a Log, a Host and the Nodes.
//
//	Decide -> queue -> gather (one batch) -> controller.Decide -> Log.Append -> answers
//
// One entry is in flight at a time, so every decision is made on the state that it is applied to. An answer, also
// a rejection, rests on committed state: it is given when its entry is applied, or when a majority has confirmed
// that this node still leads.
//
// # Background tasks
//
// Run starts one goroutine for each task. A task reads Image, which is nil unless this node is the active
// controller, and changes the cluster only through commands. New policies are added in the same way.
//
//	sessions.go         fences brokers whose heartbeats stop, and never because this process was paused
//	logends.go          asks replicas how far their logs reach, for elections without a known complete one
//	absent.go           repeats elections when a broker that was presumed dead is heard
//	leaders.go          returns leaderships to preferred replicas
//	internal_topics.go  adds replicas to internal topics as the cluster grows
//	leaderless.go       logs what partitions without a leader wait for
//
// # Locks
//
// Loop, sessions, queue, logEnds and absentees each have a mutex, and none is held across a wait. Two are held
// together only in the order Loop, sessions, queue.
package loop
