// Package storage keeps the logs of partitions on disk: bytes and offsets. It knows no Kafka request and no Raft. It is told the high watermarks, and
// keeps what lies above them.
//
// # State
//
// A Directory is a data directory with its logs. A Log is a directory of its own in Kafka's layout: segment files of record batches, as the
// producers sent them, each with an offset index and a time index; the leader epochs; the topic id; snapshots of the producer state. The
// pages in docs/reference/formats describe every file. Indexes, epochs and snapshots repeat what the data says. They may be lost or wrong, and no
// read relies on them without a check against the data.
//
// An append is one write under the log's lock: base offset and leader epoch are patched into the batches, the producers' sequences are
// checked, and the bytes go to the page cache with one pwritev. Readers do not wait for appends: the list of segments, the epochs and the
// offsets are immutable values behind atomics, and a Slice keeps its file open even if the log is truncated or deleted.
//
// # Durability
//
// A log has three offsets, each at or below the one before:
//
//   - End: the end of the records that were appended.
//   - Flushed: the committer has synced the records below it, and the names of their files. Clients may be told of these.
//   - The recovery point: below it the indexes, the epochs and the producer state are durable as well.
//
// The recovery points of all logs are in one file, which is written and synced once a second while logs grow.
//
// Recovery relies on the data below the recovery point, and reads and checks the data above it, batch by batch. The log ends at the first
// place that is not intact or does not continue it. That is a torn write, unless records are missing that had been flushed, which a file
// with the flushed offsets shows (flushed.go). Then the data is damaged: the log is not cut but stays offline until the operator accepts
// the loss (repair.go). After a clean stop the recovery point is the end, and no data is read.
//
// On a full disk appends are refused. Other writes, which free space, use the reserve of the data directory (package datadir).
//
// A failed sync is final: the kernel takes the lost pages for clean, so that another sync would succeed. The log is fenced in the same
// critical section; other logs go on. Lack of space leaves the log as it was before the append.
//
// # Goroutines
//
// Directory.Run names those that it starts. Recover uses up to RecoveryThreads goroutines while it runs, and one that reports progress.
//
// # Locks
//
// In this order: a log's indexing and maint (channels: they are held across I/O; of several logs in the order of their names), the log's mu (held across the write of an append, never across a sync), a
// segment's mu (never held across I/O). The committer, the checkpointer, the remover and the file cache have small locks of their own, under
// which no other lock is taken.
//
// # Tests
//
// TestPowerLoss runs random operations on a file system that loses what was not synced, with faults of the disk, and checks that nothing is
// lost that was acknowledged. TestCompaction does so with compacted logs, and compares them with a map.
package storage
