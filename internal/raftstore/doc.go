// Package raftstore stores what Raft must keep across restarts: its log, its term and vote, and its snapshots.
// docs/development/formats/raft-store.md describes the layout.
//
// One wrapper provides Raft's stores on either of two backends: raft-boltdb, or an in-memory backend that lets
// tests simulate a crash. The wrapper stores a vote as one record, adds a CRC to every value, deletes entries
// in small transactions, and sets a deadline for appends. Snapshots are files next to the bolt file, written
// through package vfs.
//
// An append that misses its deadline is late, and the store's owner decides how long to wait for it. If the
// owner abandons it, the store is poisoned: Raft steps down, and is restarted in place when the write returns.
// A write that fails, or that does not return within the hard deadline, is fatal: the store calls OnFail, and
// the owner exits the process.
//
// Constructors start no goroutines. Each write runs in a separate goroutine that exits with the write, so that
// the caller can stop waiting for a hanging disk.
package raftstore
