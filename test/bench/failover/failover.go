// Package failover measures how long partitions take no writes when something happens to the node that leads them: three nodes, each with a network
// namespace and a disk of its own, a probe every 10 ms to each partition, and one fault after another.
// It needs root.
package failover

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// slowName is what -only selects the table of slow followers by.
const slowName = "slow followers"

type bench struct {
	*rig.Run
	repeats int
	logs    string
	tls     bool
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.IntVar(&b.repeats, "repeats", 5, "how often each fault is repeated")
	flags.StringVar(&b.logs, "logs", "", "keep the logs of the nodes in this directory")
	flags.BoolVar(&b.tls, "tls", false, "use mutual TLS between the nodes for every fault")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	if b.repeats < 1 {
		return errors.New("-repeats must be at least 1")
	}
	logs := cmp.Or(b.logs, b.Dir)
	if err := hosts.Prepare(3, diskSize); err != nil {
		return err
	}
	columns := []string{"Fault", "Median (worst)", "If the node is also the controller"}
	for i, r := range rows {
		if !b.Only.Selects(r.name) {
			continue
		}
		r.tls = r.tls || b.tls
		cells := []string{r.name}
		for _, raft := range []bool{false, true} {
			times, err := r.measure(ctx, b.Bin, filepath.Join(logs, fmt.Sprintf("row-%d-%v", i+1, raft)), raft, b.repeats)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			cells = append(cells, fmt.Sprintf("%d ms (%d ms)", rig.Median(times).Milliseconds(), slices.Max(times).Milliseconds()))
		}
		b.Report.Row(columns, cells...)
	}
	if !b.Only.Selects(slowName) {
		return nil
	}
	return slowFollowers(ctx, b.Bin, filepath.Join(logs, "slow"), b.Report)
}
