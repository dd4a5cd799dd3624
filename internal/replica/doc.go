// Package replica holds the partitions of which this broker has a replica: whether they can be appended to and read, their
// high watermarks, the requests that wait for these, and how all of that follows the cluster's metadata.
//
// # Reconciling
//
// A Manager is given every metadata image. It compares the partitions that the image assigns to this broker with those it
// has, and works until they agree: it creates, opens and deletes logs, and hands them new leader epochs. OnImage ends a
// leadership that is over at once. Run does all work on the disk, for the newest image, so merged or skipped images do no
// harm. Between the two a partition is opening, and requests that need it can Wait.
//
// A partition without an assigned directory is new: its log is created, made durable, and reported. If a partition has an
// assigned directory, or had records at the last stop, and there is no log, then the log is lost. It is never created
// again by itself: an empty log would pass for the full one.
//
// While the log of a partition cannot be made, the partition is offline. Run tries again, with pauses that double up to
// half a minute. A log that exists and has failed stays offline until a start has recovered it. Where another replica has all
// records, that one leads instead, and the log is recovered or made anew (failed.go).
//
// # The high watermark
//
// It is the least offset that the in-sync replicas vouch for: up to which their logs are on their disks, or with write.caching
// the end of their logs. It never falls while this broker leads, and stands still while fewer replicas are in sync than
// min.insync.replicas asks for. Storage keeps it for the next start, where a partition has replicas elsewhere. leadership.go
// decides it from what followers say with their fetches, and which in-sync set to ask the controller for; history.go compares
// the logs of two replicas. Both have no clock and do no I/O: TestReplicationModel runs them with the controller's decisions
// through 20,000 schedules of faults. Package replication carries the records.
//
// The goroutine that moves it completes the Waiters (produce requests) and marks the Subscriptions (fetch requests). That
// is the committer of the data directory, or the goroutine that appends. It gathers them in Notifications: first every
// response is marked as complete, then each connection is flushed once, and only then are readers woken. So the
// acknowledgement of a producer never waits for a consumer.
//
// A follower that the leader does not hear leaves the ISR within about two seconds (links.go). A follower that may have missed a tombstone or a
// transaction marker copies the log again (purges.go).
//
// # Locks
//
// A Manager has one mutex for its table and one for the work of Run, a Partition one for its state. Their order is: table,
// partition, then the work of Run, or a lock that a Reader takes in Moved. (Reached and Wake are called with no lock held.)
// No lock is held while a log is written, created or deleted; Log.Append has its own.
package replica
