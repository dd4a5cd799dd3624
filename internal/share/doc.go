// Package share is the delivery state of one share partition (KIP-932): which records are available, locked or
// complete. It is pure: it has no clock, goroutine or I/O.
package share
