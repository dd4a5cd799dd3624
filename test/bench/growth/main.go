// Command growth measures what stays small as a node grows: creating, starting with and keeping 5,000 partitions,
// fetch sessions over a thousand of them, and __consumer_offsets after ten million commits.
//
//	make growth
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// bench is the surroundings of the measurements.
type bench struct {
	bin, dir string
	made     int // nodes so far, for the names of their directories
	report   *rig.Report
}

func main() {
	b := &bench{}
	flag.StringVar(&b.bin, "bin", "../../bin/chronik-server", "the binary to measure")
	var only rig.Filter
	flag.Var(&only, "only", "run the measurements whose names contain this")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, &only, *page); err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, only *rig.Filter, page string) (err error) {
	if b.bin, err = filepath.Abs(b.bin); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "chronik-growth-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	b.report = rig.NewReport("growth")
	for _, m := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"partitions", b.partitions},
		{"sessions", b.sessions},
		{"offsets", b.offsets},
	} {
		if !only.Selects(m.name) {
			continue
		}
		if err := m.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	if err := only.Err(); err != nil {
		return err
	}
	return b.report.Finish(page)
}

// node starts a single node with options as of -o, and a client of it.
func (b *bench) node(ctx context.Context, options ...string) (*proctest.Node, *kgo.Client, error) {
	var args []string
	for _, o := range options {
		args = append(args, "-o", o)
	}
	b.made++
	cl, err := proctest.New(proctest.Config{Bin: b.bin, Dir: filepath.Join(b.dir, fmt.Sprint(b.made)), Nodes: 1, Args: args})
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
