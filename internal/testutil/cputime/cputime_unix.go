//go:build unix

// Package cputime tells tests and benchmarks how much processor time their process has used.
package cputime

import (
	"syscall"
	"time"
)

// Used is the processor time that this process has used so far.
func Used() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // the arguments are wrong
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
