// Package events counts the system calls and context switches of processes with perf_event_open(2). These counts
// vary less than times on a shared machine. Counting needs root and a mounted tracefs.
package events

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Counts are totals over all threads.
type Counts struct {
	SystemCalls     uint64 `json:"system_calls"`
	ContextSwitches uint64 `json:"context_switches"`
}

// Counter counts from Start until Stop.
type Counter struct {
	calls, switches group
}

// Start counts the events of the processes, including those of threads that they start later.
func Start(pids []int) (*Counter, error) {
	text, err := os.ReadFile("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id")
	if err != nil {
		return nil, fmt.Errorf("count system calls: %w; run as root, after mount -t tracefs nodev /sys/kernel/tracing", err)
	}
	sysEnter, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return nil, err
	}
	c := &Counter{}
	for _, pid := range pids {
		err := errors.Join(c.calls.add(pid, unix.PERF_TYPE_TRACEPOINT, sysEnter),
			c.switches.add(pid, unix.PERF_TYPE_SOFTWARE, unix.PERF_COUNT_SW_CONTEXT_SWITCHES))
		if err != nil {
			c.close()
			return nil, err
		}
	}
	return c, nil
}

// Stop returns the counts and releases the counter.
func (c *Counter) Stop() (counts Counts, err error) {
	defer c.close()
	if counts.SystemCalls, err = c.calls.sum(); err != nil {
		return counts, err
	}
	counts.ContextSwitches, err = c.switches.sum()
	return counts, err
}

func (c *Counter) close() {
	for _, fd := range append(c.calls, c.switches...) {
		_ = unix.Close(fd)
	}
}

// group holds one event's file descriptor for each thread.
type group []int

func (g *group) add(pid int, kind uint32, config uint64) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return err
	}
	attr := unix.PerfEventAttr{Type: kind, Config: config, Bits: unix.PerfBitInherit}
	attr.Size = uint32(unsafe.Sizeof(attr))
	for _, thread := range threads {
		tid, err := strconv.Atoi(thread.Name())
		if err != nil {
			return err
		}
		switch fd, err := unix.PerfEventOpen(&attr, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC); {
		case err == nil:
			*g = append(*g, fd)
		case !errors.Is(err, unix.ESRCH): // ESRCH: the thread has exited
			return os.NewSyscallError("perf_event_open", err)
		}
	}
	return nil
}

func (g *group) sum() (total uint64, err error) {
	var count [8]byte
	for _, fd := range *g {
		if _, err := unix.Read(fd, count[:]); err != nil {
			return 0, os.NewSyscallError("read", err)
		}
		total += binary.NativeEndian.Uint64(count[:])
	}
	return total, nil
}
