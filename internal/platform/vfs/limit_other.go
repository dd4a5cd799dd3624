//go:build !unix

package vfs

// FileLimit returns how many descriptors the process may have: not bounded here.
func FileLimit() int { return 0 }
