package cluster

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// readGuard wraps the log that Raft reads. Raft panics if it cannot read an entry that it is about to apply.
// The process must exit in that case, but cleanly. The guard therefore reports the error and terminates the
// goroutine that would panic, which is Raft's main goroutine. Its deferred functions run, its waiting callers
// get a response, and Shutdown still works.
//
// Everywhere else Raft handles the error itself. In particular, a replication goroutine must not be terminated:
// it has to stop its pipeline's reader first, or Shutdown waits for that reader forever.
type readGuard struct {
	raft.LogStore
	running *atomic.Bool // false while NewRaft reads the log on its caller's goroutine
	fatal   func(error)
}

// GetLog implements raft.LogStore.
func (g readGuard) GetLog(index uint64, l *raft.Log) error {
	err := g.LogStore.GetLog(index, l)
	if err != nil && g.running.Load() && applying() {
		g.fatal(fatalf(ReasonStorage, "entry %d of the metadata log is committed and cannot be read: %w", index, err))
		runtime.Goexit()
	}
	return err
}

// applying reports whether the caller is Raft, about to apply entries. Inspecting the stack is slow, but
// happens only after a failed read.
func applying() bool {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if strings.HasSuffix(f.Function, "raft.(*Raft).processLogs") {
			return true
		}
		if !more {
			return false
		}
	}
}

// newRaft calls raft.NewRaft, and converts its panic about an unreadable entry into an error.
func newRaft(c *raft.Config, f *fsm, logs raft.LogStore, s raft.StableStore, snaps raft.SnapshotStore, t raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case error:
			r, err = nil, fmt.Errorf("cannot read the log: %w", p)
		default:
			r, err = nil, fmt.Errorf("cannot read the log: %v", p)
		}
	}()
	return raft.NewRaft(c, f, logs, s, snaps, t)
}
