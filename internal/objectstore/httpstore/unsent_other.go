//go:build !linux

package httpstore

import "syscall"

// limitUnsent does nothing. The progress of an upload is then measured in steps of the socket's buffer.
func limitUnsent(_, _ string, _ syscall.RawConn) error { return nil }
