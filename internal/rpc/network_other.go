//go:build !linux && !windows

package rpc

import "syscall"

const (
	errAddressInUse        = syscall.EADDRINUSE
	errAddressNotAvailable = syscall.EADDRNOTAVAIL
	errAccess              = syscall.EACCES
	errRefused             = syscall.ECONNREFUSED
)

// control does nothing, because TCP_USER_TIMEOUT exists only on Linux.
func control(_, _ string, _ syscall.RawConn) error { return nil }
