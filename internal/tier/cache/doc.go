// Package cache keeps what a node has downloaded from the object store: records in Files, on disk, and decoded
// indexes in Values, in memory. Both are bounded.
//
// A lookup that misses starts a load and returns ErrPending. All callers share that load, and it continues when they
// stop waiting. A failed load is repeated on demand, at most once a second, and Get returns its error until an
// attempt succeeds.
//
// # State and goroutines
//
// Each load has a goroutine, which Close waits for. Each cache has one mutex, which is never held across I/O or a
// callback. The owner calls Expire periodically.
package cache
