// Command mirror compares a Chronik mirror with MirrorMaker 2 and an Apache Kafka destination. Both copy the same
// backlog from Apache Kafka to three replicas.
//
//	make bench-mirror
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	topic      = "orders"
	partitions = 12
	recordSize = 1024
	// warmUp is the part of the backlog that is not measured, so that MirrorMaker's start and compilation do not count.
	warmUp = 0.25
)

type bench struct {
	rig     *rig.Rig
	source  *rig.Kafka
	records int64
}

// cost is the result of one round.
type cost struct{ megabytesPerSecond, cpuPerGB float64 }

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	rounds := flag.Int("rounds", 3, "interleaved rounds")
	flag.Int64Var(&b.records, "records", 1_500_000, "records in the backlog")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *rounds, *page); err != nil {
		fmt.Fprintln(os.Stderr, "mirror:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, bin string, rounds int, page string) (err error) {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	if b.rig, err = rig.New(ctx, bin); err != nil {
		return err
	}
	defer b.rig.Close()
	report := rig.NewReport("bench-mirror")
	if b.source, err = b.rig.Kafka(ctx, 1, 0); err != nil {
		return err
	}
	defer b.source.Stop()
	load := fmt.Sprintf("-topic %s -partitions %d -producers %[2]d -size %d -count %d -compression lz4 -batch-bytes 131072 -linger 20ms -buffer-bytes 4000000",
		topic, partitions, recordSize, b.records)
	if _, err := b.rig.Load(ctx, b.source.Broker, strings.Fields(load)...); err != nil {
		return err
	}
	maker, err := b.startMirrorMaker(ctx)
	if err != nil {
		return err
	}
	defer maker.destination.Stop()
	costs, err := rig.Interleave(rounds, func() (cost, error) { return b.chronik(ctx) }, func() (cost, error) { return maker.round(ctx) })
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "rounds: %+v\n", costs)
	ours, theirs := median(costs[0]), median(costs[1])
	report.Caption(fmt.Sprintf("MirrorMaker %s, Apache Kafka %s.", maker.version, b.source.Version))
	report.Limit("Throughput, Chronik / MirrorMaker", ratio(ours.megabytesPerSecond, theirs.megabytesPerSecond, "MB/s"),
		"at least 2", ours.megabytesPerSecond >= 2*theirs.megabytesPerSecond)
	report.Limit("CPU, Chronik / MirrorMaker and its destination", ratio(ours.cpuPerGB, theirs.cpuPerGB, "s/GB"),
		"at most 0.33", 3*ours.cpuPerGB <= theirs.cpuPerGB)
	return report.Finish(page)
}

func ratio(x, y float64, unit string) string {
	return fmt.Sprintf("%.2f (%s / %s %s)", x/y, rig.Significant(x), rig.Significant(y), unit)
}

func median(rounds []cost) cost {
	var throughput, cpu []float64
	for _, c := range rounds {
		throughput, cpu = append(throughput, c.megabytesPerSecond), append(cpu, c.cpuPerGB)
	}
	return cost{rig.Median(throughput), rig.Median(cpu)}
}

// measure watches a destination that has begun to copy the backlog, and charges it the CPU time of the processes.
func (b *bench) measure(ctx context.Context, destination *rig.Broker, copied string, pids []int) (cost, error) {
	client, err := rig.Client(strings.Split(destination.Addr, ","))
	if err != nil {
		return cost{}, err
	}
	defer client.Close()
	type sample struct {
		at      time.Time
		records int64
		cpu     time.Duration
	}
	var samples []sample
	for _, target := range []int64{int64(warmUp * float64(b.records)), b.records} {
		var s sample
		for s.records < target {
			if err := rig.Sleep(ctx, 50*time.Millisecond); err != nil {
				return cost{}, fmt.Errorf("%s has %d of %d records: %w", destination.Name, s.records, b.records, err)
			}
			s.at, s.records = time.Now(), 0
			ends, _ := kadm.NewClient(client).ListEndOffsets(ctx, copied) // it fails until the topic exists
			ends.Each(func(o kadm.ListedOffset) { s.records += max(o.Offset, 0) })
		}
		for _, pid := range pids {
			used, err := rig.Processor(pid)
			if err != nil {
				return cost{}, err
			}
			s.cpu += used
		}
		samples = append(samples, s)
	}
	from, to := samples[0], samples[1]
	if from.records > b.records/2 {
		return cost{}, errors.New("the copy was half done at the first sample; raise -records")
	}
	megabytes := float64(to.records-from.records) * recordSize / 1e6
	return cost{megabytes / to.at.Sub(from.at).Seconds(), (to.cpu - from.cpu).Seconds() / megabytes * 1000}, nil
}
