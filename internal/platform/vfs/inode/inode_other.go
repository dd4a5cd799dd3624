//go:build !linux

package inode

// Ownership is implemented only for Linux.
func Ownership(string) (ofRoot, shared bool, _ error) { return false, false, nil }

// OnXFS is implemented only for Linux.
func OnXFS(string) (bool, error) { return false, nil }

// CheckSticky is implemented only for Linux.
func CheckSticky(string, int) error { return nil }
