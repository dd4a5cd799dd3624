// Package group implements the group coordinator as a pure state machine: the classic protocol (JoinGroup, SyncGroup,
// Heartbeat, LeaveGroup) with dynamic and static members, the modern protocols in which the broker computes the
// assignments, committed offsets, and the admin requests for groups.
//
// Package coordinator runs one Machine for each partition of __consumer_offsets. This package has no Kafka requests,
// error codes, goroutines or clocks. Events arrive as values with their time, and timers and replies are returned as
// values.
//
// # Consumer group path
//
//  1. A heartbeat that adds a member or changes a subscription raises the group epoch
//     (coordinator/group/roster_heartbeat.go).
//  2. A background job resolves patterns and runs the assignor on a snapshot. Changes of topics and ACLs also
//     start it (coordinator/jobs.go, coordinator/group/consumer/plan.go).
//  3. The shard writes the target assignment as one batch, without members that have left
//     (coordinator/group/roster_target.go).
//  4. Each heartbeat moves its member toward its target. It receives a partition once no other member holds it
//     (coordinator/group/membership/reconcile.go).
//
// # State
//
// Durable state is stored in the log, in Kafka's record formats (docs/development/formats/consumer-offsets.md). Only
// Apply changes it:
//
//   - a group's committed offsets, with one record per topic partition;
//   - the pending offsets of open transactions, which a marker commits or discards (transactions.go);
//   - a classic group's metadata, with one record that holds its generation, protocol, leader and members;
//   - a modern group's epochs, and each member's profile, target assignment and current assignment.
//
// Transient state exists only in memory: requests that wait for a rebalance or an assignment, session deadlines, and
// pending member ids.
//
// Durable state runs ahead of the high watermark. A journal keeps what uncommitted records overwrote, so that reads
// can return committed state while the log is stalled (committed.go).
//
// # Modern groups
//
// All group types share names, offsets and the Account. The rest of a modern type is behind the interface modern, and
// builds on a roster, which runs package membership: heartbeats, sessions, limits and assignment jobs. To add a type,
// embed a roster with a format and rules, list its keys in modernKeys, and create it in newModern. consumerGroup is the
// type of KIP-848, and migration.go converts it from and to a classic group. shareGroup also initializes and deletes
// delivery state at other coordinators (share_state.go).
//
// # When a classic group's metadata is written
//
//   - When a join phase completes. The record has the new generation and its members, marked as awaiting their
//     assignments. Members learn of a generation only after it is committed, so no generation is used twice and
//     another coordinator can continue from it.
//   - When the leader's assignments arrive. The group is then Stable.
//   - When a static member rejoins under a new member id.
//   - When the last member leaves.
//   - As a tombstone, when an empty group has no offsets left or is deleted.
//
// # States of a classic group
//
//	Empty ──join──> PreparingRebalance ──all joined, or timeout──> CompletingRebalance ──leader syncs──> Stable
//	  ^                │      ^                                         │                               │
//	  └──no members────┘      └──────── a member joins, leaves or is removed ────────────────────────────┘
//
// A group that has no members and only stores offsets (a simple group) is Empty. A group that does not exist is
// described as Dead.
package group
