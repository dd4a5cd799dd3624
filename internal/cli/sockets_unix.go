//go:build unix

package cli

import (
	"golang.org/x/sys/unix"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// closeSockets closes every connection and port of the process. Only the end of the process may follow. Each descriptor is replaced by a
// socket without a connection: if it were free, the next file could get its number, and responses would be written to that file.
func closeSockets() {
	none, full := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	limit := vfs.FileLimit()
	if limit == 0 || limit > 1<<20 { // containers may have a thousand times that; the system gives the lowest free numbers
		limit = 1 << 20
	}
	for fd := 3; fd < limit; fd++ { // standard error may be a socket of the system's log
		if _, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || fd == none {
			continue
		}
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // also where a call that hangs holds the socket
		if full == nil {
			_ = unix.Dup2(none, fd)
		}
	}
}
