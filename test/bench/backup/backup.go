// Package backup measures what continuous backup costs three nodes: produce latency, CPU, uploaded bytes and store
// requests.
package backup

import (
	"context"
	"flag"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	interval time.Duration // between points
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.DurationVar(&b.interval, "interval", 10*time.Second, "time between points; a round lasts two or three intervals")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute+time.Duration(20*b.Rounds)*b.interval)
	defer cancel()
	return b.Scenarios(ctx,
		rig.Scenario{Name: "overhead", Run: b.overhead},
		rig.Scenario{Name: "requests", Run: b.requests},
	)
}

// overhead compares clusters with and without backup. Each partition receives 150 MB, so its packed ranges are
// rewritten at least once.
func (b *bench) overhead(ctx context.Context) error {
	with, without, err := b.compare(ctx, 3, setup{partitions: 3, backup: true}, setup{partitions: 3})
	if err != nil {
		return err
	}
	p99 := func(c cost) float64 { return c.p99 }
	cpu := func(c cost) float64 { return c.cpuPerGB }
	b.Report.Ratio("p99 produce latency, with / without backup", rig.Ratio{Of: rig.Each(with, p99), To: rig.Each(without, p99), Unit: "ms"})
	b.Report.Ratio("Broker CPU, with / without backup", rig.Ratio{Of: rig.Each(with, cpu), To: rig.Each(without, cpu), Unit: "s/GB"})
	// Packed ranges are rewritten in some rounds only, so the figure is a total.
	var uploaded, produced float64
	for _, c := range with {
		uploaded, produced = uploaded+c.uploaded, produced+c.produced
	}
	b.Report.Ratio("Uploaded / produced bytes", rig.Ratio{Of: []float64{uploaded / 1e6}, To: []float64{produced / 1e6}, Unit: "MB"})
	return nil
}

func (b *bench) requests(ctx context.Context) error {
	many, few, err := b.compare(ctx, 2, setup{partitions: 1000, backup: true}, setup{partitions: 10, backup: true})
	if err != nil {
		return err
	}
	perPoint := func(c cost) float64 { return c.requests / c.points }
	b.Report.Ratio("Store requests, 1,000 / 10 partitions",
		rig.Ratio{Of: rig.Each(many, perPoint), To: rig.Each(few, perPoint), Unit: "per point"})
	return nil
}
