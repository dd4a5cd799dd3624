package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

var errNoMajority = errors.New("this node cannot reach a majority of the voters, or lacks their latest metadata")

// hedgeDelay is how long a quorum read waits for the voters that responded last time before it also queries the
// others. It is also the pause before a failed read is retried.
const hedgeDelay = 10 * time.Millisecond

// quorumReads lets concurrent calls of Sync share one read.
type quorumReads struct {
	started atomic.Uint64 // sequence number of the most recently started read
	turn    chan struct{} // a mutex of capacity 1, locked by sending; guards the fields below

	finished uint64
	err      error   // result of the last finished read, whose sequence number is in finished
	majority []int32 // the voters that formed the majority in the last successful read
}

// Sync returns nil once Image has every change that was committed before the call.
//
// Every committed change is in the logs of a majority of the voters. Sync therefore asks a majority for the
// index of their last change, and waits until Image has reached it. Unlike Lease, it depends on no clock, and
// also detects partition leader elections that happen before a session expires. It normally takes one round
// trip, writes nothing, and needs no controller.
func (c *Cluster) Sync(ctx context.Context) error {
	r := &c.reads
	before := r.started.Load() // a read that is already running may have missed a change
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.finished > before {
		return r.err
	}
	number := r.started.Add(1)
	err := c.readQuorum(ctx)
	if ctx.Err() == nil {
		r.finished, r.err = number, err
	}
	return err
}

// readQuorum performs one quorum read. It retries until it succeeds or this node is cut off, for at most two
// session timeouts.
func (c *Cluster) readQuorum(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*c.sessionTimeout())
	defer cancel()
	for !c.CutOff() {
		if majority := c.catchUpWithMajority(ctx, c.reads.majority); majority != nil {
			c.reads.majority = majority
			return nil
		}
		if clock.Sleep(ctx, hedgeDelay) != nil {
			break
		}
	}
	return errNoMajority
}

// catchUpWithMajority waits until Image has all changes in the logs of a majority of the voters, and returns
// those voters, or nil if it fails. If preferred is not nil, it queries the remote voters that are not in it
// only after hedgeDelay.
func (c *Cluster) catchUpWithMajority(ctx context.Context, preferred []int32) (majority []int32) {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	voters := otherVoters(c.configuration(), NoNode)
	results := make(chan int32, len(voters))
	for _, id := range voters {
		calls.Go(func() {
			first := id == c.opts.NodeID || preferred == nil || slices.Contains(preferred, id)
			if (first || clock.Sleep(ctx, hedgeDelay) == nil) && c.catchUpWith(ctx, id, voters) {
				results <- id
			} else {
				results <- NoNode
			}
		})
	}
	for range voters {
		if id := <-results; id != NoNode {
			majority = append(majority, id)
			if 2*len(majority) > len(voters) {
				return majority
			}
		}
	}
	return nil
}

// catchUpWith waits until Image has the last change in a voter's log. It fails if that node has a different set
// of voters, because the majorities of two configurations need not overlap.
func (c *Cluster) catchUpWith(ctx context.Context, node int32, voters []int32) bool {
	var r *clusterv1.CurrentIndexResponse
	var err error
	if req := new(clusterv1.CurrentIndexRequest); node == c.opts.NodeID {
		r, err = service{cluster: c}.CurrentIndex(ctx, req)
	} else {
		r, err = clusterv1.NewClusterClient(c.conn(node)).CurrentIndex(ctx, req)
	}
	if err != nil || len(r.GetVoters()) > 0 && !slices.Equal(r.GetVoters(), voters) {
		return false
	}
	return c.images.awaitIndex(ctx, r.GetLastChange()) == nil
}

// Isolated reports whether this node is cut off while the other voters may be continuing without it. It is
// false if so many voters have exited that the rest cannot form a majority (QuorumExited).
func (c *Cluster) Isolated() bool { return c.CutOff() && !c.QuorumExited() }

// QuorumExited reports whether so many voters refuse connections that the rest are not a majority. That is
// strong evidence that the metadata cannot change, but not proof: a firewall can refuse connections too.
func (c *Cluster) QuorumExited() bool {
	voters, img, exited := otherVoters(c.configuration(), NoNode), c.Image(), 0
	for _, id := range voters {
		if b := img.Broker(id); b != nil && c.peers.Gone(id, b.Incarnation) {
			exited++
		}
	}
	return exited > 0 && 2*exited >= len(voters)
}
