// Package tiered measures tiered storage on one node: cold reads beside Apache Kafka, cold reads from a slow store,
// and produce while the store hangs.
package tiered

import (
	"context"
	"flag"
	"path/filepath"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/fakes3"
)

type bench struct {
	*rig.Run
	records int

	s3   *fakes3.Server
	onS3 *rig.Broker // its store is s3
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.IntVar(&b.records, "records", 2_000_000, "records of 1 KiB in each round")
	return b.run
}

// promptly makes both brokers upload and delete segments without delay.
var promptly = []string{"remote.log.manager.task.interval.ms=1000", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=100"}

func (b *bench) run(ctx context.Context, run *rig.Run) (err error) {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.Rounds)*5*time.Minute)
	defer cancel()
	if b.s3, err = fakes3.Start(fakes3.Dir(filepath.Join(b.Dir, "s3"))); err != nil {
		return err
	}
	defer b.s3.Close()
	if b.onS3, err = b.Chronik(ctx, append(b.s3.Settings(), promptly...)...); err != nil {
		return err
	}
	defer b.onS3.Stop()
	return b.Scenarios(ctx,
		rig.Scenario{Name: "read", Run: b.read},
		rig.Scenario{Name: "produce", Run: b.produce},
	)
}

// cost is the result of one load.
type cost struct{ mbPerS, cpuPerGB float64 }

func throughput(of, to []cost) rig.Ratio {
	rate := func(c cost) float64 { return c.mbPerS }
	return rig.Ratio{Of: rig.Each(of, rate), To: rig.Each(to, rate), Unit: "MB/s", Direction: rig.HigherIsBetter}
}
