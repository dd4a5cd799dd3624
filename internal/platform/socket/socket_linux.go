package socket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// shortCall is the size up to which a call does not notify the scheduler. The call takes as long as the copy.
const shortCall = 256 << 10

// Read reads once from a nonblocking socket.
func Read(fd uintptr, p []byte) (int, error) {
	if len(p) > shortCall {
		return unix.Read(int(fd), p)
	}
	n, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// Write writes once to a nonblocking socket. Where no flag is needed write(2) is the cheaper call; the runtime ignores its SIGPIPE.
func Write(fd uintptr, p []byte, flags int) (int, error) {
	var n uintptr
	var errno syscall.Errno
	switch {
	case len(p) > shortCall && flags == 0:
		return unix.Write(int(fd), p)
	case len(p) > shortCall:
		return unix.SendmsgN(int(fd), p, nil, nil, flags|unix.MSG_NOSIGNAL)
	case flags == 0:
		n, _, errno = unix.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	default:
		n, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), uintptr(flags|unix.MSG_NOSIGNAL), 0, 0)
	}
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
