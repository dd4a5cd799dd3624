// Package chans has the channel operations that many goroutine loops share.
package chans

// Signal wakes the receiver of a channel of capacity 1. It does not block: if a signal is pending, the receiver has yet
// to run, and will see this change too.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Closed reports whether a channel on which nothing is sent has been closed.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
