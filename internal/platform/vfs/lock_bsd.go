//go:build unix && !linux

package vfs

import "os"

// lockFile needs only flock, which on macOS and the BSDs also conflicts with Kafka's fcntl lock.
func lockFile(f *os.File) error { return flock(f) }
