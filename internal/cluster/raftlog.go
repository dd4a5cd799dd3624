package cluster

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// An instance is the log that the controller writes to.
var _ loop.Log = (*instance)(nil)

// Image implements loop.Log.
func (i *instance) Image() *metadata.Image { return i.fsm.image.Load() }

// Barrier implements loop.Log.
func (i *instance) Barrier() error { return i.await(i.raft.Barrier(i.timeout)) }

// Append implements loop.Log.
func (i *instance) Append(entry []byte) (*metadata.Image, error) {
	f := i.raft.Apply(entry, i.timeout)
	if err := i.await(f); err != nil {
		return nil, err
	}
	response := f.Response().(*applied)
	a := *response
	response.image = nil // each entry in the log cache keeps its future alive, and with it the response
	if errors.Is(a.err, errFenced) {
		return nil, errors.Join(loop.ErrNotController, a.err) // no node applied it, so the next controller decides it again
	}
	return a.image, a.err
}

// Confirm implements loop.Log. A sole voter needs no confirmation.
func (i *instance) Confirm(term, index uint64) error {
	if onlyVoter(i.configuration(), i.node) {
		return nil
	}
	if err := i.rpc.Confirm(term, index); err != nil {
		return errors.Join(loop.ErrNotController, err)
	}
	return nil
}

// AnnounceCommit implements loop.Log.
func (i *instance) AnnounceCommit(term, index uint64) {
	if len(i.configuration().Servers) > 1 {
		i.rpc.AnnounceCommit(term, index)
	}
}

// IsMember implements loop.Log.
func (i *instance) IsMember(node int32) bool { return serverOf(i.configuration(), node) != nil }

// Lateness implements loop.Log.
func (i *instance) Lateness(now time.Time) time.Duration { return i.rpc.Lateness().Recent(now) }

// configuration returns the newest Raft configuration, which may not be committed yet.
func (i *instance) configuration() raft.Configuration {
	return i.raft.GetConfiguration().Configuration()
}

// await waits for a Raft future. It also returns when the instance has stopped, because Raft may never complete
// a future during shutdown.
func (i *instance) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // outlives await if the instance stops before the future completes
	select {
	case err := <-done:
		return outcome(err)
	case <-i.stopped:
		return errUnknownOutcome
	}
}

// outcome classifies a Raft error. After loop.ErrNotController nothing was proposed. After errUnknownOutcome
// the next leader may still commit the entry.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return errors.Join(loop.ErrNotController, err)
	default: // ErrLeadershipLost, ErrRaftShutdown, ErrAbortedByRestore, a failed StoreLogs
		return errors.Join(errUnknownOutcome, err)
	}
}
