package raftrpc

//lint:file-ignore SA1019 an append has every field that raft gives it, the deprecated one too

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// parallelAfter is how long a leader's write of new entries may take before the entries are sent in parallel. A healthy disk has
// written them by then.
const parallelAfter = 5 * time.Millisecond

// parallelLog is a log that sends new entries to the followers while the leader's disk is still writing them.
// Raft sends them only after the write, so on slow disks a change would take two writes in sequence. The Raft
// algorithm allows both writes to run in parallel: a follower checks these entries like any others, and already
// has them when Raft sends them again. The leader still counts itself toward the commit only after its own
// write has completed.
type parallelLog struct {
	raft.LogStore
	instance *Instance
}

// ParallelLog wraps log in a parallelLog. Raft must write to the result.
func (i *Instance) ParallelLog(log raft.LogStore) raft.LogStore { return parallelLog{log, i} }

// StoreLogs implements raft.LogStore.
func (l parallelLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		defer time.AfterFunc(parallelAfter, func() { l.send(entries) }).Stop()
	}
	return l.LogStore.StoreLogs(entries)
}

// send sends entries that are being written, if this node is the leader in their term.
func (l parallelLog) send(entries []*raft.Log) {
	r := l.instance.raft.Load()
	first := entries[0]
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != first.Term {
		return
	}
	args := &raft.AppendEntriesRequest{
		RPCHeader: l.instance.header(), Term: first.Term, Leader: []byte(l.instance.address), Entries: entries, LeaderCommitIndex: r.CommitIndex(),
	}
	if first.Index > 1 {
		var previous raft.Log
		if err := l.GetLog(first.Index-1, &previous); err != nil {
			return // a snapshot ends there, and only Raft knows its term
		}
		args.PrevLogEntry, args.PrevLogTerm = previous.Index, previous.Term
	}
	l.instance.trim(args)
	l.instance.broadcast(encodeAppendRequest(args))
}

// broadcast sends a request to all other nodes without waiting for the responses. Raft resends whatever a node
// has missed.
func (i *Instance) broadcast(req *raftv1.AppendEntriesRequest) {
	for _, c := range i.otherMembers() {
		go func() { // exits when the call returns
			ctx, cancel := context.WithTimeout(i.ctx, i.transport.opts.CallTimeout)
			defer cancel()
			_, _ = c.AppendEntries(ctx, req)
		}()
	}
}
