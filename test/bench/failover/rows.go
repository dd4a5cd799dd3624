//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/proctest"
)

// row is a fault, and what is measured while it lasts.
type row struct {
	name string
	// fault hits the node; over ends what does not end with a restart of the node.
	fault func(c *cluster, n *proctest.Node) (over func() error, err error)
	lasts time.Duration // how long it is watched after the fault
	// measured is what the time is taken of: a probe of each partition unless it is set.
	measured func(ctx context.Context, c *cluster, n *proctest.Node, fault func() error) (time.Duration, error)
	fewer    int  // if it is set, the repeats are divided by it
	anew     bool // each repeat has a cluster of its own: a node that was hit is not trusted for some minutes
	tls      bool // between the nodes
	bars     bars
}

// bar is how long something may take, in milliseconds.
type bar struct{ median, worst int64 }

// bars are those of a node that is no Raft leader, and of one that is.
type bars [2]bar

var (
	killed = bars{{100, 1000}, {150, 1000}}
	silent = bars{{600, 1200}, {1000, 1500}}
)

// always are the bars of a row in which it does not matter who is Raft leader.
func always(median, worst int64) bars { return bars{{median, worst}, {median, worst}} }

var rows = alsoWithTLS([]row{
	{name: "kill -9", fault: kill, lasts: 1500 * time.Millisecond, bars: killed},
	{name: "SIGSTOP", fault: pause, lasts: 3 * time.Second, bars: silent},
	{name: "cut cable", fault: cut, lasts: 3 * time.Second, bars: silent},
	{name: "data disk frozen", fault: freeze, lasts: 4 * time.Second, anew: true, bars: always(1500, 2000)},
	{name: "stop", fault: stop, lasts: time.Second, bars: always(50, 200)},
	{name: "rolling restart", measured: rollingRestart, fewer: 3, bars: always(50, 200)},
	{name: "after a rolling restart, until each node leads its share", measured: sharesReturn, fewer: 10, bars: always(30_000, 30_000)},
	{name: "kill -9 with 2000 partitions led by the node, until all are writable", fault: kill, measured: manyPartitions, fewer: 3, bars: always(1000, 1000)},
	{name: "kill -9 of a group's coordinator, until a commit", fault: kill, measured: groupCommits, bars: always(1000, 1000)},
})

// alsoWithTLS adds to rows the same with mutual TLS between the nodes, for the same bars and with a third of the repeats.
func alsoWithTLS(rows []row) []row {
	for _, r := range rows {
		r.name, r.tls, r.fewer = r.name+", mutual TLS between the nodes", true, 3*max(1, r.fewer)
		rows = append(rows, r)
	}
	return rows
}

func (r *row) repeats(n int) int { return max(1, n/max(1, r.fewer)) }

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
