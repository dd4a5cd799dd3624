package sysmon

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const supported = true

// sleepOnP sleeps without notifying the scheduler, so the goroutine keeps its P. The runtime's preemption signal ends
// the sleep early, so a garbage collection does not wait for it.
func sleepOnP() {
	limit := unix.NsecToTimespec(int64(50 * time.Millisecond))
	_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&limit)), 0, 0)
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // every kernel that Go supports has this clock
	return time.Duration(t.Nano())
}
