// Package storage keeps partition logs on disk, in terms of bytes and offsets. It knows nothing about Kafka
// requests or Raft. Its caller supplies the high watermarks; retention and compaction keep the data above
// them.
//
// # State
//
// A Directory is a data directory with its logs. Each Log is a subdirectory in Kafka's layout. It holds segment
// files of record batches in Kafka's wire format, an offset index and a time index per segment, the leader
// epochs, the topic id, and producer state snapshots. docs/development/formats describes the files. Indexes,
// epochs and snapshots are derived from the data. They may be missing or wrong, so the log validates them and
// rebuilds them if necessary.
//
// An append runs under the log's lock. On a leader, it checks the producer sequences, and sets the base offset
// and leader epoch of the batches. It then writes the bytes to the page cache, with one write per segment.
// Fetches do not wait for appends. The segment list, the epochs and the offsets are immutable values behind
// atomics, and a Slice keeps its file open even if the log is truncated or deleted. A Snapshot does the same
// for a range of segments.
//
// A node has one or more directories, which form a set of Directories. They share metrics, memory and the
// cleaner's turn, but each has its own committer, write-ahead log and recovery points. A Move copies a log from
// one to another.
//
// A tiered log has a local start above its log start, and the records between them are in an object store
// (tiered.go). A new replica of such a log starts from a Prefix.
//
// # Durability
//
// A log has three offsets, each at or below the previous one:
//
//   - End: the end of the appended records.
//   - Flushed: the committer has synced the records below it, and their directory entries. These records may be
//     acknowledged to clients.
//   - The recovery point: below it, the indexes, the epochs and the producer state are durable too.
//
// A flush syncs the segment, or copies small appends from the tail cache to the write-ahead log (WAL) that all
// logs share (wal_commit.go). Such a segment is synced in a later round, and the recovery point waits for that.
// Recovery first replays the WAL into the segments (wal_replay.go). So code that removes appended records from
// a segment file, replaces the file, or reuses its name must revoke the log's WAL entries first.
//
// One file holds the recovery points of all logs. While logs grow, the checkpointer rewrites and syncs it
// periodically; see DirectoryOptions.CheckpointInterval.
//
// Recovery trusts the data below the recovery point, and reads and verifies each batch above it. The log ends
// at the first batch that is not intact or not contiguous. Recovery treats that as a torn write, unless the
// file of flushed offsets (flushed.go) shows that flushed records are missing. In that case the log is corrupt.
// It is not truncated, and it stays offline until it is repaired or the operator accepts the loss. After a clean
// shutdown the recovery point equals the end offset, so no data is read.
//
// When the disk is full, appends are rejected, except for transaction markers and appends to internal topics.
// Those appends, and the writes that are needed to free space, use the data directory's reserve (package
// datadir).
//
// A failed sync of a segment cannot be retried: the kernel marks the lost pages as clean, so a second sync
// would succeed without writing them. The log is therefore fenced, which means that it rejects appends until it
// is recovered. Other logs continue. A write that runs out of space is undone, and does not fence the log.
//
// # Corruption
//
// Reads verify every batch that was not written or verified recently (verified_read.go), and the scrub slowly
// rereads all flushed records (scrub.go). Both record corrupt ranges (corruption.go). Log.Repair replaces a
// range with a patch from other replicas (repair_source.go, package patch), in an open log (repair_range.go) or
// in the files of an offline one (repair_files.go). If no replica has the range, the operator can accept its
// loss on a stopped node (repair.go).
//
// # Goroutines
//
// Directory.Run lists the goroutines that it starts. While Recover runs, it uses up to RecoveryThreads
// goroutines, plus one that reports progress.
//
// # Locks
//
// The lock order is:
//
//  1. A log's markerSearches, rewriting, indexing, maint and scanning locks, in that order. They may be held across
//     I/O (see ioMutex). The maint locks of several logs are acquired in name order.
//  2. The log's mu, which is held across the write of an append but never across a sync.
//  3. A segment's mu, which is never held across I/O.
//
// The mu fields of the committer, the checkpointer, the remover, the WAL and the caches are leaf locks: no
// other lock is acquired under them.
//
// # Tests
//
// TestPowerLoss runs random operations, with disk faults, on a file system that loses unsynced data. It checks
// that no acknowledged record is lost. TestCompaction does the same with compacted logs and compares them with
// a map.
package storage
