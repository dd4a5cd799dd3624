package rpc

import "syscall"

// Winsock's error numbers. The POSIX names in package syscall have made-up values on Windows.
const (
	errAddressInUse        = syscall.Errno(10048)
	errAddressNotAvailable = syscall.Errno(10049)
	errAccess              = syscall.Errno(10013)
	errRefused             = syscall.Errno(10061)
)

// control does nothing, because TCP_USER_TIMEOUT exists only on Linux.
func control(_, _ string, _ syscall.RawConn) error { return nil }
