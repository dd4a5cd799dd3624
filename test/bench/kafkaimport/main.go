// Command kafkaimport compares the import of a Kafka data directory with a restart of Kafka on it.
//
//	make bench-import
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

func main() {
	var n node
	flag.StringVar(&n.bin, "bin", "../../bin/chronik-server", "the binary to measure")
	flag.Int64Var(&n.mib, "mib", 5120, "the size of the records in MiB")
	rounds := flag.Int("rounds", 3, "rounds; 0 only prepares the data in $BENCH_DIR, where later runs reuse it")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, &n, *rounds, *page); err != nil {
		fmt.Fprintln(os.Stderr, "kafkaimport:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, n *node, rounds int, page string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	if n.dir = os.Getenv("BENCH_DIR"); n.dir == "" {
		if n.dir, err = os.MkdirTemp("", "chronik-bench-"); err != nil {
			return err
		}
		defer os.RemoveAll(n.dir)
	}
	if err := n.prepare(ctx); err != nil || rounds <= 0 {
		return err
	}
	report := rig.NewReport("bench-import")
	starts, err := rig.Interleave(rounds,
		func() (start, error) { return n.importAndUndo(ctx) },
		func() (start, error) { return n.measure(ctx, n.kafka(ctx, "kafka.Kafka")) },
	)
	if err != nil {
		return err
	}
	var ours, theirs []float64
	var most start
	for i, s := range starts[0] {
		ours, theirs = append(ours, s.seconds), append(theirs, starts[1][i].seconds)
		most.read, most.written = max(most.read, s.read), max(most.written, s.written)
	}
	x, y := rig.Median(ours), rig.Median(theirs)
	report.Limit("Time until all partitions serve, import / restart of Kafka", fmt.Sprintf("%.2f (%.3g / %.3g s)", x/y, x, y), "at most 1", x <= y)
	percent := 100 * float64(most.read+most.written) / float64(n.mib<<20)
	report.Limit("Read and written by Chronik until then, largest round",
		fmt.Sprintf("%.1f%% (%d + %d of %d MiB)", percent, most.read>>20, most.written>>20, n.mib), "at most 5%", percent <= 5)
	report.Caption("Kafka is version " + n.version + ".")
	return report.Finish(page)
}
