package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// load is the work of four idempotent producers and one consumer.
type load struct {
	partitions int
	megabytes  int // per second; 0 is full speed
}

var (
	typical = load{100, 5}
	wide    = load{1000, 2}
	// The widest load runs last, because its idle partitions would cost CPU during the others.
	loads = []load{{12, 5}, typical, {100, 0}, wide}
)

// fullSpeedRecords is fixed, so that the disk figures of all brokers are for the same data.
const fullSpeedRecords = 200_000

func (l load) name() string {
	if l.megabytes == 0 {
		return l.topic() + "-full"
	}
	return l.topic() + "-paced"
}

func (l load) topic() string { return fmt.Sprintf("p%d", l.partitions) }

func (l load) String() string {
	if l.megabytes == 0 {
		return fmt.Sprintf("%d partitions, full speed", l.partitions)
	}
	return fmt.Sprintf("%d partitions, %d MB/s", l.partitions, l.megabytes)
}

// The indexes of figures.
const (
	cpu = iota
	diskWrites
	written
	p50
	p99
	resident
	throughput
)

var figureNames = [...]string{"CPU-s/GB", "Disk writes", "MB written", "p50 ms", "p99 ms", "Resident MB", "MB/s"}

// figures are the results of a trial.
type figures [len(figureNames)]float64

// trial is a load on a cluster.
type trial struct {
	broker *rig.Broker
	load   load
}

// ratio is a result with an upper limit.
type ratio struct {
	what         string
	value, limit float64
}

// compare measures a load on all clusters and reports it.
func (b *bench) compare(ctx context.Context, l load) error {
	var trials []trial
	for _, broker := range b.brokers() {
		trials = append(trials, trial{broker, l})
	}
	narrow := trial{b.ours, load{l.partitions / 10, l.megabytes}}
	if l == wide {
		trials = append(trials, narrow)
	}
	medians, err := b.interleave(ctx, trials)
	if err != nil {
		return err
	}
	for _, t := range trials {
		cells := []string{t.load.String(), t.broker.Name}
		for _, v := range medians[t] {
			cells = append(cells, rig.Significant(v))
		}
		b.report.Row(slices.Concat([]string{"Load", "Broker"}, figureNames[:]), cells...)
	}
	ours := medians[trial{b.ours, l}]
	if baseline, ok := medians[trial{b.baseline, typical}]; ok {
		for i, limit := range []float64{cpu: 0.6, diskWrites: 1.0 / 3, written: 0.6, p50: 0.6} {
			what := fmt.Sprintf("%v: %s relative to the baseline", l, figureNames[i])
			b.ratios = append(b.ratios, ratio{what, ours[i] / baseline[i], limit})
		}
	}
	if l == wide {
		what := fmt.Sprintf("%v: CPU relative to %d partitions", l, narrow.load.partitions)
		b.ratios = append(b.ratios, ratio{what, ours[cpu] / medians[narrow][cpu], 1.5})
	}
	return nil
}

// interleave runs each trial once per round, in rotating order, and returns the medians.
func (b *bench) interleave(ctx context.Context, trials []trial) (map[trial]figures, error) {
	for _, t := range trials {
		if err := b.prepare(ctx, t); err != nil {
			return nil, err
		}
	}
	results := map[trial][]figures{}
	for round := range b.opts.rounds {
		for turn := range trials {
			t := trials[(round+turn)%len(trials)]
			f, err := b.measure(ctx, t)
			if err != nil {
				return nil, err
			}
			results[t] = append(results[t], f)
		}
	}
	medians := map[trial]figures{}
	for t, rounds := range results {
		var median figures
		for i := range median {
			var values []float64
			for _, f := range rounds {
				values = append(values, f[i])
			}
			median[i] = rig.Median(values)
		}
		medians[t] = median
	}
	return medians, nil
}

// prepare creates the topic and writes to every partition, so that no measurement includes creating files.
func (b *bench) prepare(ctx context.Context, t trial) error {
	_, err := b.Load(ctx, t.broker, strings.Fields(fmt.Sprintf("-topic %s -partitions %d -replication %d -partitioner rr -count %d",
		t.load.topic(), t.load.partitions, nodes, 2*t.load.partitions))...)
	return err
}

func (b *bench) measure(ctx context.Context, t trial) (figures, error) {
	args := "-no-create -mode both -producers 4 -idempotent -linger 5ms -partitioner key -key-size 8 -size 1024 -topic " + t.load.topic()
	if t.load.megabytes == 0 {
		args += fmt.Sprintf(" -count %d -buffer-bytes %d", fullSpeedRecords, 1<<20)
	} else {
		args += fmt.Sprintf(" -rate %d -warmup 1ms -duration %v", t.load.megabytes*1000, b.opts.duration)
	}
	var res rig.Result
	disk, err := b.Writes(func() (err error) {
		res, err = b.Load(ctx, t.broker, strings.Fields(args)...)
		return err
	})
	if err != nil {
		return figures{}, err
	}
	f := figures{
		cpu: res.CPUPerGB, diskWrites: float64(disk.Operations), written: float64(disk.Bytes) / 1e6,
		p50: res.E2E.P50, p99: res.E2E.P99, resident: res.Resident(), throughput: res.Produce.MBPerS,
	}
	fmt.Fprintf(os.Stderr, "%v, %s: %.1f\n", t.load, t.broker.Name, f)
	return f, nil
}

// fillWAL takes the write-ahead log through its first lap, during which it also writes zeros to allocate its file.
func (b *bench) fillWAL(ctx context.Context) error {
	const firstLap = 12 * time.Second
	t := trial{b.ours, typical}
	err := b.prepare(ctx, t)
	for ran := time.Duration(0); err == nil && ran < firstLap; ran += b.opts.duration {
		_, err = b.measure(ctx, t)
	}
	return err
}

// warmUpKafka repeats a load until Kafka's best CPU per GB has not fallen by 5 percent for a minute.
func (b *bench) warmUpKafka(ctx context.Context) error {
	t := trial{b.kafka, typical}
	if err := b.prepare(ctx, t); err != nil {
		return err
	}
	start := time.Now()
	var first, best float64
	for improved := start; time.Since(improved) < time.Minute; {
		f, err := b.measure(ctx, t)
		switch {
		case err != nil:
			return fmt.Errorf("warm up Kafka: %w", err)
		case first == 0:
			first, best = f[cpu], f[cpu]
		case f[cpu] < 0.95*best:
			best, improved = f[cpu], time.Now()
		}
	}
	b.report.Caption(fmt.Sprintf("Kafka warmed up for %.0f s, from %.0f to %.0f CPU-s/GB.", time.Since(start).Seconds(), first, best))
	return nil
}
