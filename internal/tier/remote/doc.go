// Package remote reads the records that only the object store has. Reader implements replica.Remote.
//
// A cold read needs at most four requests: the manifest's root, one page, the object's footer, and a block of
// consecutive chunks. The first three are cached in memory. The block is verified on its way into the disk cache, from
// where the listener sends it like a segment.
//
// # State and goroutines
//
// Read never waits for the store: the caches download on their own goroutines, and then wake the partition's
// readers. Searches by time wait on the caller's goroutine. Run expires the caches, and closes them when it returns.
package remote
