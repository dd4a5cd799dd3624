// Package socket reads and writes nonblocking sockets without notifying the Go scheduler.
//
// An ordinary system call wakes the runtime's monitor thread (sysmon) in an idle process, in case the call blocks.
// That costs more than a small read or write, which cannot block.
package socket
