// Package growth measures what stays small as a node grows: creating, starting with and keeping 5,000 partitions,
// fetch sessions over a thousand of them, and __consumer_offsets after ten million commits.
package growth

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

type bench struct {
	*rig.Run
	made int // nodes so far, for the names of their directories
}

// Define returns the benchmark, which has no flags of its own.
func Define(*flag.FlagSet) rig.Benchmark { return new(bench).run }

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	return b.Scenarios(ctx,
		rig.Scenario{Name: "partitions", Run: b.partitions},
		rig.Scenario{Name: "sessions", Run: b.sessions},
		rig.Scenario{Name: "offsets", Run: b.offsets},
	)
}

// node starts a single node with options as of -o, and a client of it.
func (b *bench) node(ctx context.Context, options ...string) (*proctest.Node, *kgo.Client, error) {
	var args []string
	for _, o := range options {
		args = append(args, "-o", o)
	}
	b.made++
	cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, fmt.Sprint(b.made)), Nodes: 1, Args: args})
	if err != nil {
		return nil, nil, err
	}
	n := cl.Nodes[0]
	if err := restart(ctx, n); err != nil {
		n.Kill9()
		return nil, nil, err
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		n.Kill9()
		return nil, nil, err
	}
	return n, k, nil
}

// restart starts a node that does not run and waits until it is ready.
func restart(ctx context.Context, n *proctest.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// seconds says how long something took.
func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
