package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// row is a fault, and what is measured while it lasts.
type row struct {
	name string
	// fault hits the node; over ends what does not end with a restart of the node.
	fault func(c *cluster, n *proctest.Node) (over func() error, err error)
	lasts time.Duration // how long it is watched after the fault
	// measured is what the time is taken of: a probe of each partition unless it is set.
	measured func(ctx context.Context, c *cluster, n *proctest.Node, fault func() error) (time.Duration, error)
	anew     bool // each repeat has a cluster of its own: a node that was hit is not trusted for some minutes
	tls      bool // between the nodes
}

var rows = []row{
	{name: "kill -9", fault: kill, lasts: 1500 * time.Millisecond},
	{name: "kill -9, mTLS between nodes", fault: kill, lasts: 1500 * time.Millisecond, tls: true},
	{name: "SIGSTOP", fault: pause, lasts: 3 * time.Second},
	{name: "Network partition", fault: cut, lasts: 3 * time.Second},
	{name: "Frozen data disk", fault: freeze, lasts: 4 * time.Second, anew: true},
	{name: "Clean shutdown", fault: stop, lasts: time.Second},
	{name: "Rolling restart", measured: rollingRestart},
	{name: "Rolling restart, until preferred leaders lead again", measured: sharesReturn},
	{name: "kill -9 of the leader of 2,000 partitions, until all are writable", fault: kill, measured: manyPartitions},
	{name: "kill -9 of a group coordinator, until a commit succeeds", fault: kill, measured: groupCommits},
}

func kill(_ *cluster, n *proctest.Node) (func() error, error) {
	n.Kill9()
	return nil, nil
}

func pause(_ *cluster, n *proctest.Node) (func() error, error) {
	n.Signal(syscall.SIGSTOP)
	return func() error { n.Signal(syscall.SIGCONT); return nil }, nil
}

func cut(c *cluster, n *proctest.Node) (func() error, error) { return c.Net.Isolate(c.Host(n)) }

func freeze(c *cluster, n *proctest.Node) (func() error, error) {
	d := c.Disk(n)
	return d.Thaw, d.Freeze()
}

func stop(_ *cluster, n *proctest.Node) (func() error, error) {
	n.Signal(syscall.SIGTERM)
	return nil, nil
}

// measure repeats the fault with a cluster of its own, at a node that is Raft leader or at one that is not.
func (r *row) measure(ctx context.Context, bin, logs string, raft bool, repeats int) (times []time.Duration, err error) {
	var c *cluster
	defer func() {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	for i := range repeats {
		if c == nil {
			if c, err = newCluster(ctx, bin, logs, r.tls); err != nil {
				return nil, err
			}
		}
		n, err := c.settle(ctx, raft)
		if err != nil {
			return nil, err
		}
		over := func() error { return nil }
		fault := func() error {
			end, err := r.fault(c, n)
			if end != nil {
				over = end
			}
			return err
		}
		var took time.Duration
		if r.measured != nil {
			took, err = r.measured(ctx, c, n, fault)
		} else {
			took, err = c.longestGap(ctx, func() error {
				if err := fault(); err != nil {
					return err
				}
				return rig.Sleep(ctx, r.lasts)
			})
		}
		if err := errors.Join(err, over()); err != nil {
			return nil, fmt.Errorf("repeat %d: %w", i+1, err)
		}
		fmt.Printf("%s  %s, node %d, Raft leader %v: %v, load %s\n", time.Now().UTC().Format("15:04:05.000"), r.name, n.ID, raft, took.Round(time.Millisecond), rig.LoadAverage())
		times = append(times, took)
		if r.anew {
			err := c.Close()
			if c = nil; err != nil {
				return nil, err
			}
			continue
		}
		n.Signal(syscall.SIGKILL)
		_ = n.Wait()
		if err := c.restart(ctx, n); err != nil {
			return nil, err
		}
	}
	return times, nil
}

// rollingRestart returns the longest time without a write while all nodes are restarted.
func rollingRestart(ctx context.Context, c *cluster, _ *proctest.Node, _ func() error) (time.Duration, error) {
	return c.longestGap(ctx, func() error { return c.restartAll(ctx) })
}

// sharesReturn returns how long after a rolling restart every partition is led by its first replica again, without anybody asking for it.
func sharesReturn(ctx context.Context, c *cluster, _ *proctest.Node, _ func() error) (time.Duration, error) {
	if err := c.restartAll(ctx); err != nil {
		return 0, err
	}
	displaced := func(p kadm.PartitionDetail) bool { return p.Leader != p.Replicas[0] }
	for began := time.Now(); ; {
		topics, err := c.inSync(ctx)
		if err != nil || !slices.ContainsFunc(topics[topic].Partitions.Sorted(), displaced) {
			return time.Since(began), err
		}
		if err := rig.Sleep(ctx, 100*time.Millisecond); err != nil {
			return 0, err
		}
	}
}
