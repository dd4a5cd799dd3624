//go:build !linux

package proctest

import "syscall"

// DiesWithParent returns the default attributes. Only Linux can kill a process when its parent exits.
func DiesWithParent() *syscall.SysProcAttr { return nil }
