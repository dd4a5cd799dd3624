// Package cputime reports the CPU time that the process has used, for tests and benchmarks.
package cputime

import (
	"syscall"
	"time"
)

// Used is the processor time that this process has used so far.
func Used() time.Duration {
	var created, ended, kernel, user syscall.Filetime
	self, err := syscall.GetCurrentProcess()
	if err == nil {
		err = syscall.GetProcessTimes(self, &created, &ended, &kernel, &user)
	}
	if err != nil {
		panic(err) // the arguments are wrong
	}
	return length(kernel) + length(user)
}

// length reads a length of time, which Windows counts in steps of 100 ns.
func length(f syscall.Filetime) time.Duration {
	return time.Duration(int64(f.HighDateTime)<<32|int64(f.LowDateTime)) * 100
}
