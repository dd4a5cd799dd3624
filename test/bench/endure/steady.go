package endure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// steadyLoad is as much as the nodes take. Old segments are deleted soon, so that the disk does not fill.
const steadyLoad = "-engine raw -topic steady -partitions 8 -replication 3 -producers 64 -acks all -size 1024 -batch-bytes 16384 " +
	"-topic-configs min.insync.replicas=2,retention.bytes=268435456,segment.bytes=67108864 -duration "

// quiet are the series that must not change while a cluster is busy, and nothing is wrong with it.
var quiet = []struct{ what, series string }{
	{"ISR changes", "chronik_replica_isr_"},
	{"Brokers fenced", "chronik_session_ended_total"},
	{"Raft elections", "chronik_raft_elections_won_total"},
}

// steady keeps three nodes busy: alone, with hostile clients at one of them, and beside a build that wants every core.
func (b *bench) steady(ctx context.Context) error {
	cl, err := b.Cluster(ctx, 3, "log.retention.check.interval.ms=1000")
	if err != nil {
		return err
	}
	defer cl.Stop()
	columns := []string{"Three nodes", "Duration", "16 KiB batches", "Worst CPU steal"}
	for _, q := range quiet {
		columns = append(columns, q.what)
	}
	for _, phase := range []struct {
		name   string
		lasts  time.Duration
		beside func(context.Context, *rig.Rig, *rig.Broker) (end func() error, err error)
	}{
		{"Full load alone", b.steadyFor, nil},
		{"Full load and hostile clients", b.steadyFor / 10, attackers},
		{"Full load and a build", b.steadyFor / 3, builds},
	} {
		if !b.phase.Selects(phase.name) {
			continue
		}
		var before []float64
		for _, q := range quiet {
			n, err := cl.Sum(ctx, q.series)
			if err != nil {
				return err
			}
			before = append(before, n)
		}
		end := func() error { return nil }
		if phase.beside != nil {
			if end, err = phase.beside(ctx, b.Rig, cl); err != nil {
				return err
			}
		}
		steal := rig.WatchSteal()
		res, err := b.Load(ctx, cl, strings.Fields(steadyLoad+phase.lasts.String())...)
		steal.Stop()
		if err := errors.Join(err, end()); err != nil {
			printLogs(phase.name, cl)
			return fmt.Errorf("%s (worst CPU steal %s): %w", phase.name, steal.Worst(), err)
		}
		cells, ok := []string{phase.name, phase.lasts.String(), fmt.Sprint(res.Produce.Batches), steal.Worst()}, true
		for i, q := range quiet {
			n, err := cl.Sum(ctx, q.series)
			if err != nil {
				return err
			}
			ok = ok && n == before[i]
			cells = append(cells, fmt.Sprintf("%.0f", n-before[i]))
			b.Report.Verify(n == before[i], "%s: %s: %.0f", phase.name, q.what, n-before[i])
		}
		if !ok {
			printLogs(phase.name, cl)
		}
		b.Report.Row(columns, cells...)
	}
	return b.phase.Err()
}

// printLogs shows the end of the nodes' logs. They go with the cluster, and a failure is too rare to wait for another.
func printLogs(phase string, cl *rig.Broker) {
	for _, n := range cl.Nodes {
		fmt.Printf("%s: the log of node %d:\n%s\n", phase, n.ID, n.LogTail(100))
	}
}

// attackers are those of the benchmark "attack".
func attackers(ctx context.Context, r *rig.Rig, cl *rig.Broker) (end func() error, err error) {
	cmd := exec.CommandContext(ctx, "nice", "-n", "10", r.Self, "attackers", "-victim", cl.Nodes[0].Addr()) // they have machines of their own elsewhere
	until, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = io.Discard, os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := until.Write([]byte("\n")); err != nil { // they begin
		return nil, err
	}
	return func() error {
		_ = until.Close()
		return cmd.Wait()
	}, nil
}

// builds compiles this program again and again.
func builds(ctx context.Context, _ *rig.Rig, _ *rig.Broker) (end func() error, err error) {
	building, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		for building.Err() == nil {
			if out, err := exec.CommandContext(building, "go", "build", "-a", "-o", "/dev/null", ".").CombinedOutput(); err != nil && building.Err() == nil {
				ended <- fmt.Errorf("build: %w\n%s", err, out)
				return
			}
		}
		ended <- nil
	}()
	return func() error {
		cancel()
		return <-ended
	}, nil
}
