//go:build unix

package vfs

import (
	"math"

	"golang.org/x/sys/unix"
)

// FileLimit returns how many descriptors the process may have, 0 if that is not known or not bounded.
func FileLimit() int {
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) != nil || uint64(r.Cur) > math.MaxInt32 {
		return 0
	}
	return int(r.Cur)
}
