// Package wal is the write-ahead log (WAL) that the partitions of a data directory share. It makes small appends
// to many segment files durable with one write and one sync. docs/development/formats/write-ahead-log.md describes
// its files.
//
// The WAL is a ring of frames, one per Commit. A position counts bytes since the WAL was created, so it never
// repeats. A frame holds entries, and an entry is a copy of a byte range of a segment file. Replaying an entry
// writes that range again, which is idempotent.
//
// # Life of an entry
//
//   - Held, from Add on: it may be the only durable copy, so the ring does not overwrite it.
//   - Released: the caller has synced the segment. A crash may still replay the entry.
//   - Revoked: the checkpoint file records the release, and the entry is never replayed. The caller must revoke
//     entries before it changes their part of a segment file.
//
// A WAL that has had an I/O error, or that an earlier process wrote, is sealed: it accepts no entries. Its files
// are removed when all entries are released, and the next Prepare creates new ones.
//
// # Concurrency
//
// The package starts no goroutine. One goroutine at a time, the writer, calls Prepare, Add, Commit, Due, Reclaim,
// ShouldGrow, GrowAhead and Close. Any goroutine may call the other methods.
package wal
