//go:build !linux

package socket

import "net"

// Wrap returns c. Only Linux has the cheaper calls.
func Wrap(c net.Conn) net.Conn { return c }

// PeerClosed returns false. Only Linux reports that without a read.
func PeerClosed(net.Conn) bool { return false }
