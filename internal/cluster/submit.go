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

// leaderRetry is the pause before a command is sent to the leader again.
const leaderRetry = 10 * time.Millisecond

// awaitBrokersTimeout bounds how long an answer waits for the other brokers.
const awaitBrokersTimeout = 300 * time.Millisecond

// errNoLeader: this node knows no leader.
var errNoLeader = errors.New("the metadata log has no known leader")

// errImageLate: the controller has answered, and this node still decides by the rights of before.
var errImageLate = errors.New("the controller has responded, but this node's metadata does not have the change yet")

// Submit sends a command to the controller, on whichever node that is, and returns the
// answer once this node's own image holds the effect. It retries with the same RequestId
// until ctx ends, so that the command is applied once at most. A refusal is a field of the
// answer. The error is ErrTimedOut, ErrStopped or context.Canceled, and means that the
// outcome is not known.
func (c *Cluster) Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	if cmd.GetRequestId() == nil {
		n, err := c.seq.acquire(ctx)
		if err != nil {
			return nil, c.unanswered(ctx, errors.New("this node already has 256 commands in flight"))
		}
		defer c.seq.release(n)
		cmd = &clusterv1.Command{
			RequestId: &clusterv1.RequestId{Node: c.o.NodeID, Incarnation: c.o.Incarnation[:], Sequence: n},
			Client:    cmd.GetClient(), StrictQuota: cmd.GetStrictQuota(),
			Kind: cmd.GetKind(),
		}
	}
	start := time.Now()
	var last error
	for retries := c.leaderRetries(); ; {
		ans, err := c.submitOnce(ctx, cmd)
		if err == nil {
			c.m.submitSeconds.Observe(time.Since(start).Seconds())
			if controller.TraitsOf(cmd).ChangesAccess && c.images.awaitIndex(ctx, ans.GetIndex()) != nil {
				return nil, c.unanswered(ctx, errImageLate)
			}
			c.catchUp(ctx, ans.GetIndex())
			if controller.CreatesPartitions(cmd) {
				c.awaitBrokers(ctx, ans.GetIndex())
			}
			return ans, nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if retries.pause(ctx, leaderRetry) != nil {
			return nil, c.unanswered(ctx, last)
		}
		c.m.submitRetries.Inc()
	}
}

// submitOnce sends a command to the current leader. After any error the command can be sent
// again.
func (c *Cluster) submitOnce(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	leader, _, leaderCtx := c.leader.get()
	switch leader {
	case NoNode:
		return nil, errNoLeader
	case c.o.NodeID:
		return c.ctl.Decide(ctx, cmd)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	a, err := clusterv1.NewClusterClient(c.conn(leader)).Submit(ctx, cmd)
	if status.Code(err) == codes.InvalidArgument { // a retry would get the same answer
		return &clusterv1.Answer{
			Code:    int32(metadata.CodeUnsupportedVersion),
			Message: "the controller runs an older version that does not support this command; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		}, nil
	}
	return a, err
}

// conn returns the connection to a node, on the data directory that is known for it.
func (c *Cluster) conn(node int32) grpc.ClientConnInterface {
	directory, _ := c.book.Directory(node)
	return c.peers.Conn(node, directory)
}

// catchUp waits until this node's own image holds the effect of an answer, so that the caller
// can read it here. It never fails: the command is done, even if this node's image is late.
func (c *Cluster) catchUp(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.o.Timing.CatchUp)
	defer cancel()
	defer context.AfterFunc(c.runCtx, cancel)()
	if c.images.awaitIndex(ctx, index) != nil {
		c.m.catchUpMissed.Inc()
	}
}

// awaitBrokers waits until all live brokers have the entry at index in their images, but not
// longer than awaitBrokersTimeout. Otherwise a quick client could go from the answer to the
// leader of a new partition and be told that the partition does not exist.
func (c *Cluster) awaitBrokers(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, awaitBrokersTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, b := range c.Image().Brokers() {
		if b.Fenced || b.ID == c.o.NodeID {
			continue
		}
		asked.Go(func() { // after an error the broker is down or too slow, and is not waited for
			_, _ = clusterv1.NewClusterClient(c.conn(b.ID)).CurrentIndex(ctx, &clusterv1.CurrentIndexRequest{Shown: index})
		})
	}
	asked.Wait()
}

// unanswered is the error of a command without an answer.
func (c *Cluster) unanswered(ctx context.Context, last error) error {
	switch {
	case c.runCtx.Err() != nil:
		return ErrStopped
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	leader, term, _ := c.leader.get()
	return fmt.Errorf("%w (leader: node %d, term %d): %w", ErrTimedOut, leader, term, last)
}
