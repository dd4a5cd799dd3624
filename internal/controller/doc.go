// Package controller makes the controller's decisions as a pure function: it takes a cluster image and a
// command, and returns records and a response. It uses no Raft, clock or network. Package loop runs it, and a
// decision takes effect when package metadata applies its records.
//
// # Rules
//
//   - Decide has no side effects. Random numbers come from Env, so that tests can repeat a decision. The
//     records contain the values that were drawn.
//   - A rejection is a response with a Kafka error code and a human-readable message. A command that is
//     rejected as a whole produces no records.
//   - A command that must not run twice (creating and deleting topics, adding partitions, allocating producer
//     ids, changing configurations, replicas or users) also records its response. A retry with the same
//     RequestId gets exactly that response.
//   - Only election.next changes a partition's state after a broker changes. Fencing, unfencing, registration,
//     shutdown and a new controller's repair differ only in which partitions they pass to it.
//   - A leader changes the ISR of its partitions with AlterPartition. The same record also completes a
//     reassignment.
//   - The records of one decision fit in one entry. A few commands can change more partitions than that, such as
//     the elections caused by a change to a broker or to min.insync.replicas. The response then sets More, and
//     the same command is decided again on the image that results from the first part. Each partition's change
//     is independent of the others, so the controller may fail in between: the next controller's
//     RepairPartitions completes the elections.
package controller
