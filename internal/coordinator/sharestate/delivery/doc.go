// Package delivery is the state of one share partition (KIP-932): which records are available, locked or
// complete. It is pure: it has no clock, goroutine or I/O. Package share/fetch drives it.
//
//	Available --acquire--> Acquired --accept--> Acknowledged
//	    ^                   |    |
//	    +--release, expiry--+    +--reject, delivery limit--> Archiving --dead letter written--> Archived
//
// Without a dead-letter topic, records bypass Archiving. Offsets without a deliverable record go directly from
// Available to Archived.
//
// An available record may have to wait: after a failed delivery for its backoff (backoff.go), and before its first
// delivery for the group's delay (delay.go). Neither time is stored.
//
// An acknowledgement takes effect only when a write that contains it has committed; see Partition.BeginWrite.
// Every other change takes effect immediately, because losing it in a failover causes at most a redelivery.
package delivery
