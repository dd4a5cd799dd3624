//go:build !linux

package vfs

// PinProgram does nothing on this system.
func PinProgram() error { return nil }

// PinnedFile does nothing on this system.
type PinnedFile struct{}

// PinFile returns nil on this system.
func PinFile(string, int) *PinnedFile { return nil }

// Extend does nothing on this system.
func (*PinnedFile) Extend() {}

// Close does nothing on this system.
func (*PinnedFile) Close() error { return nil }
