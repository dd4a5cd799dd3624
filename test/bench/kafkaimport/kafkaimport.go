// Package kafkaimport compares the import of a Kafka data directory with a restart of Kafka on it.
package kafkaimport

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	node
	rounds int
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.Int64Var(&b.mib, "mib", 5120, "the size of the records in MiB")
	flags.IntVar(&b.rounds, "rounds", 3, "rounds; 0 only prepares the data in $BENCH_DIR, where later runs reuse it")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	b.bin = run.Bin
	err := b.prepare(ctx, cmp.Or(os.Getenv("BENCH_DIR"), run.Dir))
	if err != nil || b.rounds <= 0 {
		return err
	}
	starts, err := rig.Interleave(b.rounds,
		func() (start, error) { return b.importAndUndo(ctx) },
		func() (start, error) { return b.restartKafka(ctx) },
	)
	if err != nil {
		return err
	}
	seconds := func(s start) float64 { return s.seconds }
	run.Report.Ratio("Time until all partitions serve, import / restart of Kafka",
		rig.Ratio{Of: rig.Each(starts[0], seconds), To: rig.Each(starts[1], seconds), Unit: "s"})
	var most start
	for _, s := range starts[0] {
		most.read = max(most.read, s.read)
		most.written = max(most.written, s.written)
	}
	percent := func(s start) float64 { return 100 * float64(s.read+s.written) / float64(b.mib<<20) }
	result := fmt.Sprintf("%.1f%% (%d + %d of %d MiB)", percent(most), most.read>>20, most.written>>20, b.mib)
	run.Report.Amount("Read and written by Chronik until then, largest round", result, rig.Each(starts[0], percent)...)
	run.Report.Caption("Kafka is version " + rig.KafkaVersion + ".")
	return nil
}
