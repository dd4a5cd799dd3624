// Package raftstore stores what Raft must keep across restarts: its log, its term and
// vote, and its snapshots. docs/reference/formats/raft-store.md has the layout.
//
// One wrapper gives raft its stores over two backends: raft-boltdb, and an in-memory one for
// tests that can simulate a crash. The wrapper stores a vote as one record, puts a CRC on every
// value, deletes entries in small transactions, and sets a deadline for appends. Snapshots are
// files beside the bolt file, written through package vfs.
//
// An append that misses its deadline is late, and the owner decides how long to wait for it.
// When the owner gives it up, the store is poisoned: raft steps down, and is restarted in place
// when the write has returned. A write that fails, or that does not return within the hard
// deadline, is final: the store calls OnFail, and the owner ends the process.
//
// Constructors start no goroutine. Each write has one of its own, which ends with the write, so
// that the caller can stop waiting for a disk that hangs.
package raftstore
