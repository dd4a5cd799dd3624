package proctest

import "syscall"

// DiesWithParent returns attributes that keep a test binary that times out from leaving the process behind.
func DiesWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
