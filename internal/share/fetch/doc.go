// Package fetch delivers the records of the partitions that a broker leads to share groups. It holds the share
// sessions, lock timers and waiting fetches, and stores each share partition's state with the share coordinator.
//
// # Share group path
//
//  1. On a session's first fetch, the partition leader reads the group's state from the share coordinator. It
//     commits a new start offset before it delivers anything (share/fetch/session.go, share/fetch/store.go).
//  2. It scans batch headers from the first available offset. Markers, aborted batches and compacted offsets
//     are archived (share/fetch/layout.go).
//  3. It locks records in memory, and sends the batches that contain them with sendfile (coordinator/sharestate/delivery/acquire.go,
//     broker/share_fetch.go).
//  4. Acknowledgments join the partition's next snapshot. They take effect, and the response is sent, when it
//     has committed (coordinator/sharestate/delivery/acknowledge.go, share/fetch/store.go, ADR 7).
//  5. A release, an expired lock, room under the lock limit, the end of a backoff or delay, or a new high watermark
//     wakes the waiting fetches (share/fetch/partition.go, share/fetch/serve.go).
//  6. Rejected and exhausted records are stored as archiving until the dead-letter topic has them
//     (share/fetch/deadletters.go).
//
// # Goroutines and locks
//
// Each request has a goroutine until its response. Each loaded share partition has one that reads and writes its
// stored state, and another while it has dead letters. Mutexes are acquired in the order session, Manager,
// partition, and none is held during I/O.
package fetch
