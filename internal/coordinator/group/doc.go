// Package group is the coordinator of consumer groups as a pure state machine: the classic protocol (JoinGroup, SyncGroup,
// Heartbeat, LeaveGroup) with dynamic and static members, committed offsets, and the requests of admin clients.
//
// It runs in the shards of package coordinator, with one Machine for each partition of __consumer_offsets. It has no Kafka
// requests or error codes, no goroutines and no clocks: events come as values with their time, and timers and replies are
// returned as values.
//
// # State
//
// One part of the state is in the log, in Kafka's own record formats (docs/reference/formats/consumer-offsets.md). Only Apply changes it:
//
//   - the committed offsets of a group: one record for each topic partition;
//   - the group's metadata: one record for the whole group, with generation, protocol, leader and members.
//
// The other part is not in the log: requests that wait for a rebalance or an assignment, the ends of sessions, and member ids
// that were given out and not used yet.
//
// # When a group is written
//
//   - When a join phase ends: the new generation and its members, marked as awaiting their assignments. Members learn of a
//     generation only after it is in the log. So no generation is used twice, and another coordinator can go on from there.
//   - When the leader's assignments have come: the group is Stable.
//   - When a static member comes back under a new member id.
//   - When the last member has gone.
//   - As a tombstone when an empty group has no offsets left, or is deleted.
//
// # States of a group
//
//	Empty ──join──> PreparingRebalance ──all joined, or timeout──> CompletingRebalance ──leader syncs──> Stable
//	  ^                │      ^                                         │                               │
//	  └──nobody left───┘      └──────── a member joins, leaves or is removed ────────────────────────────┘
//
// A group without members that only keeps offsets (a simple group) is Empty. A
// group that does not exist is described as Dead.
package group
