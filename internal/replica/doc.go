// Package replica manages the partitions that have a replica on this broker. It tracks whether each one accepts
// appends and reads, its high watermark, and the requests that wait for it, and keeps all of that in step with
// the cluster metadata.
//
// # Reconciliation
//
// A Manager receives every metadata image. It compares the partitions that the image assigns to this broker with
// the ones it has, and works until they match: it creates, opens and deletes logs, and gives them new leader
// epochs. OnImage ends a lost leadership immediately. Run does the disk work, always for the newest image, so
// images can safely be merged or skipped. From OnImage until Run has prepared its log, a partition that this
// broker is to lead is in the opening state (ErrOpening), and requests that need it can wait.
//
// A partition without an assigned directory is new: its log is created, synced and reported to the controller.
// If a partition has an assigned directory, or had records at the last checkpoint, and its log is missing, the
// log is lost. A lost log is never recreated automatically, because an empty log would be mistaken for the
// complete one.
//
// While its log cannot be created, a partition is offline. Run retries with a backoff that doubles up to 30
// seconds. An existing log that fails stays offline until a restart recovers it. If another replica has all
// records, that replica becomes the leader instead, and the failed log is recovered or recreated (failed.go).
//
// # Data directories
//
// A broker may have several data directories. directories.go finds each log by the directory that the metadata
// names, and handles directories that fail or return. move.go switches a replica to a copy in another directory.
//
// # The high watermark
//
// The high watermark is the lowest offset acknowledged by the ISR members: the flushed offset of each, or its
// log end offset with write.caching. It never decreases while this broker is the leader, and it stalls while
// the ISR is smaller than min.insync.replicas. For partitions with other replicas, storage checkpoints it for
// the next start. leadership.go computes it from the followers' fetches and decides which ISR to request from
// the controller. history.go compares the logs of two replicas. Neither uses a clock or does I/O, so
// TestReplicationModel can run them with the controller's decisions through 20,000 fault schedules. Package
// replication transfers the records.
//
// A leader flushes and replicates its appends in groups, called rounds. A round may be delayed so that more
// appends can share it (linger.go).
//
// The goroutine that advances the high watermark completes the Waiters (produce requests) and marks the
// Subscriptions (fetch requests). That goroutine is the data directory's committer or the one that appends. It
// collects the work in Notifications: first every response is marked complete, then each connection is flushed
// once, and only then are readers woken. A producer's acknowledgment therefore never waits for a consumer.
//
// A follower whose link to the leader is broken leaves the ISR within about two seconds, if writes wait for it
// and the remaining ISR is large enough (links.go). A follower that may have missed a tombstone or a transaction
// marker copies the log again (purges.go).
//
// A follower of a tiered log copies only the leader's local records (tier.go). A new leader that lacks uploaded
// records resets its log to the offset after the last uploaded record (tier_align.go).
//
// # Locks
//
// A Manager has one mutex for its partition table and one for Run's work. A Partition has one mutex for its
// state. The lock order is table, partition, and then either Run's work or a lock that a Reader acquires in
// Moved. Reached and Wake are called with no lock held. No lock is held while a log is written, created or
// deleted; Log.Append has its own lock.
package replica
