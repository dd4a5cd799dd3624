package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/events"
	"github.com/chronik-stream/chronik/test/bench/rig"
)

// The indexes of figures.
const (
	p50 = iota
	p99
	throughput
	cpu
	systemCalls
	contextSwitches
	diskWrites
	written
	resident
)

var figureNames = [...]string{
	"p50 ms", "p99 ms", "MB/s", "CPU-s/GB", "Calls/record", "Switches/record", "Disk writes", "MB written", "Resident MB",
}

// figures are the results of a trial.
type figures [len(figureNames)]float64

func (f *figures) setCounts(c events.Counts, records int64) {
	f[systemCalls] = float64(c.SystemCalls) / float64(records)
	f[contextSwitches] = float64(c.ContextSwitches) / float64(records)
}

// trial is a load on a cluster.
type trial struct {
	broker *rig.Broker
	load   load
}

// ratio is a result, relative to a reference, with an upper limit.
type ratio struct {
	what                    string
	value, reference, limit float64
}

// compare measures a load on all clusters and reports it.
func (b *bench) compare(ctx context.Context, l load) (err error) {
	if l.java {
		if b.java, err = startJavaClient(ctx, b.Dir); err != nil {
			return err
		}
		defer b.java.stop()
	}
	limits, limited := baselineLimits[l]
	var trials []trial
	for _, broker := range b.brokers() {
		if broker != b.baseline || limited || l.rate == 0 {
			trials = append(trials, trial{broker, l})
		}
	}
	narrow := trial{b.ours, load{partitions: l.partitions / 10, rate: l.rate}}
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
		if t != narrow {
			b.report.Row(slices.Concat([]string{"Load", "Broker"}, figureNames[:]), cells...)
		}
	}
	limit := func(other trial, name string, limits figures) {
		reference, measured := medians[other]
		for i, limit := range limits {
			if measured && limit > 0 {
				what := fmt.Sprintf("%v: %s relative to %s", l, figureNames[i], name)
				b.ratios = append(b.ratios, ratio{what, medians[trial{b.ours, l}][i], reference[i], limit})
			}
		}
	}
	limit(trial{b.baseline, l}, "the baseline", limits)
	limit(trial{b.kafka, oneAtATime}, "Kafka", figures{p50: 1})
	limit(narrow, fmt.Sprintf("%d partitions", narrow.load.partitions), figures{cpu: 1.5})
	return nil
}

// interleave runs each trial once per round, in rotating order, and returns the medians.
func (b *bench) interleave(ctx context.Context, trials []trial) (map[trial]figures, error) {
	var measurements []func() ([]float64, error)
	for _, t := range trials {
		if err := b.prepare(ctx, t); err != nil {
			return nil, err
		}
		measurements = append(measurements, func() ([]float64, error) {
			f, err := b.measure(ctx, t)
			return f[:], err
		})
	}
	results, err := rig.Interleave(b.opts.rounds, measurements...)
	byTrial := map[trial]figures{}
	for i, rounds := range results {
		byTrial[trials[i]] = figures(medians(rounds))
	}
	return byTrial, err
}

// medians returns the median of each column.
func medians(rows [][]float64) (result []float64) {
	for i := range rows[0] {
		var column []float64
		for _, row := range rows {
			column = append(column, row[i])
		}
		result = append(result, rig.Median(column))
	}
	return result
}

// prepare creates the topic and writes to every partition, so that no measurement includes creating files.
func (b *bench) prepare(ctx context.Context, t trial) error {
	_, err := b.Load(ctx, t.broker, strings.Fields(fmt.Sprintf("-topic %s -partitions %d -replication %d -partitioner rr -count %d",
		t.load.topic(), t.load.partitions, nodes, 2*t.load.partitions))...)
	if err == nil && t.load.java { // connects the clients and compiles their code
		_, err = b.java.run(t, b.opts.duration)
	}
	return err
}

func (b *bench) measure(ctx context.Context, t trial) (f figures, err error) {
	disk, err := b.Writes(func() (err error) {
		f, err = b.run(ctx, t)
		return err
	})
	f[diskWrites], f[written] = float64(disk.Operations), float64(disk.Bytes)/1e6
	fmt.Fprintf(os.Stderr, "%v, %s: %.2f\n", t.load, t.broker.Name, f)
	return f, err
}

// run returns all figures of a trial except those of the disk.
func (b *bench) run(ctx context.Context, t trial) (figures, error) {
	if t.load.java {
		return b.java.run(t, b.opts.duration)
	}
	res, err := b.Load(ctx, t.broker, append(t.load.args(b.opts.duration), "-events")...)
	if err != nil {
		return figures{}, err
	}
	latency := res.E2E
	if t.load.synchronous {
		latency = &res.Produce.Ack
	}
	f := figures{p50: latency.P50, p99: latency.P99, throughput: res.Produce.MBPerS, cpu: res.CPUPerGB, resident: res.Resident()}
	f.setCounts(res.Events, res.Produce.Records)
	return f, nil
}

// fillWAL takes the write-ahead log through its first lap, during which it also writes zeros to allocate its file.
func (b *bench) fillWAL(ctx context.Context, broker *rig.Broker) error {
	const firstLap = 14 * time.Second
	if err := b.prepare(ctx, trial{broker, typical}); err != nil {
		return err
	}
	_, err := b.Load(ctx, broker, typical.args(firstLap)...)
	return err
}

// warmUpKafka runs loads that leave the JVMs enough CPU time to compile their code.
func (b *bench) warmUpKafka(ctx context.Context) error {
	paced, synchronous := trial{b.kafka, light}, trial{b.kafka, oneAtATime}
	for _, t := range []trial{paced, synchronous, {b.kafka, typical}} {
		if err := b.prepare(ctx, t); err != nil {
			return err
		}
	}
	var costs []float64
	for start := time.Now(); len(costs) == 0 || time.Since(start) < b.opts.warmUp; {
		f, err := b.measure(ctx, paced)
		if err == nil {
			_, err = b.measure(ctx, synchronous)
		}
		if err != nil {
			return fmt.Errorf("warm up Kafka: %w", err)
		}
		costs = append(costs, f[cpu])
	}
	b.report.Caption(fmt.Sprintf("Kafka warmed up for %.0f s, from %.0f to %.0f CPU-s/GB at 1 MB/s.",
		b.opts.warmUp.Seconds(), costs[0], costs[len(costs)-1]))
	return nil
}
