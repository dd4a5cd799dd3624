//go:build !linux

package vfs

func allocate(File, int64) error { return ErrNotSupported }
