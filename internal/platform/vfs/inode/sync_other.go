//go:build !linux

package inode

// SyncFileSystem is implemented only for Linux.
func SyncFileSystem(string) error { return nil }
