// Package alloctest measures how much memory code under test allocates.
package alloctest

import "runtime"

// Bytes returns how many bytes are allocated while f runs, by any goroutine and whether or not they are freed again.
func Bytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Allowed is how many bytes a client may have a node allocate with a SASL message, a token or an ACL of n bytes.
func Allowed(n int) uint64 { return uint64(8*n + 64<<10) }
