// Package controller makes the controller's decisions as a pure function: it takes a cluster image and a
// command, and returns records and a response. It uses no Raft, clock or network. Package loop runs it, and a
// decision takes effect when package metadata applies its records.
//
// # Rules
//
//   - Decide does not modify the image. Random numbers come from Env, so that tests can repeat a decision.
//     The records contain the values that were drawn.
//   - A rejection is a response with a Kafka error code and a human-readable message. A command that is
//     rejected as a whole produces no records.
//   - If a command that must not run twice (see Traits.Once), such as creating a topic or allocating producer
//     ids, produces records, its response is recorded too. A retry with the same RequestId gets that response,
//     or a rejection if the response is no longer stored.
//   - Only election.next chooses a partition's leader after a broker changes. Fencing, unfencing, registration,
//     shutdown and a new controller's repair each call it for the partitions that they affect.
//   - A leader changes the ISR of its partitions with AlterPartition. If the new ISR allows a reassignment
//     to complete, the same record completes it.
//   - The records of one decision fit in one metadata log entry. A few commands need more records, such as
//     the elections caused by a change to a broker or to min.insync.replicas. The response then sets More, and
//     the same command is decided again on the image that results from the first part. Each partition's change
//     is independent of the others, so the controller may fail in between: the next controller's
//     RepairPartitions completes the elections.
package controller
