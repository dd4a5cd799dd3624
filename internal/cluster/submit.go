package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// leaderRetry is the shortest pause before a failed call to the Raft leader is retried.
const leaderRetry = 10 * time.Millisecond

// awaitBrokersTimeout bounds how long Submit waits for the other brokers to apply a change.
const awaitBrokersTimeout = 300 * time.Millisecond

var errNoLeader = errors.New("the metadata log has no known leader")

// errImageLate: the controller has committed an access change, but this node still enforces the previous
// permissions.
var errImageLate = errors.New("the controller has responded, but this node's metadata does not have the change yet")

// Submit sends a command to the controller, wherever it runs, and returns the response once the local image
// reflects the change. It waits at most Timing.CatchUp for the image, unless the command changes access
// permissions. It retries with the same RequestId until ctx is done, so the command is applied at most once.
//
// A rejection is reported in the response. The error is ErrTimedOut, ErrStopped or context.Canceled, and means
// that the outcome is unknown.
func (c *Cluster) Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	if cmd.GetRequestId() == nil {
		n, err := c.seq.acquire(ctx)
		if err != nil {
			return nil, c.outstanding(ctx, errors.New("this node already has 256 commands in flight"))
		}
		defer c.seq.release(n)
		cmd = &clusterv1.Command{
			RequestId: &clusterv1.RequestId{Node: c.opts.NodeID, Incarnation: c.opts.Incarnation[:], Sequence: n},
			Client:    cmd.GetClient(), StrictQuota: cmd.GetStrictQuota(),
			Kind: cmd.GetKind(),
		}
	}
	start := time.Now()
	var last error
	for retries := c.leaderRetries(); ; {
		ans, err := c.submitOnce(ctx, cmd)
		if err == nil {
			c.metrics.submitSeconds.Observe(time.Since(start).Seconds())
			if controller.TraitsOf(cmd).ChangesAccess && c.images.awaitIndex(ctx, ans.GetIndex()) != nil {
				return nil, c.outstanding(ctx, errImageLate)
			}
			c.catchUp(ctx, ans.GetIndex())
			if controller.AwaitsBrokers(cmd) {
				c.awaitBrokers(ctx, ans.GetIndex())
			}
			return ans, nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if retries.pause(ctx, leaderRetry) != nil {
			return nil, c.outstanding(ctx, last)
		}
		c.metrics.submitRetries.Inc()
	}
}

// submitOnce sends a command to the current leader. After any error the command can be sent
// again.
func (c *Cluster) submitOnce(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	leader, _, leaderCtx := c.leader.get()
	switch leader {
	case NoNode:
		return nil, errNoLeader
	case c.opts.NodeID:
		return c.ctl.Decide(ctx, cmd)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	a, err := clusterv1.NewClusterClient(c.conn(leader)).Submit(ctx, cmd)
	if status.Code(err) == codes.InvalidArgument { // a retry would be rejected too
		return &clusterv1.Answer{
			Code:    int32(metadata.CodeUnsupportedVersion),
			Message: "the controller runs an older version that does not support this command; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		}, nil
	}
	return a, err
}

// conn returns the connection to a node. If the address book has the node's directory id, the connection
// reaches only a process with that data directory.
func (c *Cluster) conn(node int32) grpc.ClientConnInterface {
	directory, _ := c.book.Directory(node)
	return c.peers.Conn(node, directory)
}

// catchUp waits until the local image has reached index, so that the caller can read its own change. It never
// fails, because the command has succeeded even if the local image is late.
func (c *Cluster) catchUp(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.opts.Timing.CatchUp)
	defer cancel()
	defer context.AfterFunc(c.runCtx, cancel)()
	if c.images.awaitIndex(ctx, index) != nil {
		c.metrics.catchUpMissed.Inc()
	}
}

// awaitBrokers waits, for at most awaitBrokersTimeout, until all live brokers have applied the entry at index.
// See controller.AwaitsBrokers.
func (c *Cluster) awaitBrokers(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, awaitBrokersTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, b := range c.Image().Brokers() {
		if b.Fenced || b.ID == c.opts.NodeID {
			continue
		}
		asked.Go(func() { // an error means that the broker is down or too slow to wait for
			_, _ = clusterv1.NewClusterClient(c.conn(b.ID)).CurrentIndex(ctx, &clusterv1.CurrentIndexRequest{Shown: index})
		})
	}
	asked.Wait()
}

// outstanding returns the error for a command that got no response. last is the error of the last attempt.
func (c *Cluster) outstanding(ctx context.Context, last error) error {
	switch {
	case c.runCtx.Err() != nil:
		return ErrStopped
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	leader, term, _ := c.leader.get()
	return fmt.Errorf("%w (leader: node %d, term %d): %w", ErrTimedOut, leader, term, last)
}
