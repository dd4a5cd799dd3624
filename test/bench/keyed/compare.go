package keyed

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

// compare measures a load on all clusters and reports it.
func (b *bench) compare(ctx context.Context, l load) (err error) {
	if l.java {
		if b.java, err = startJavaClient(ctx, b.Dir); err != nil {
			return err
		}
		defer b.java.stop()
	}
	var trials []trial
	for _, broker := range b.brokers() {
		if broker != b.baseline || !l.java && l != wide {
			trials = append(trials, trial{broker, l})
		}
	}
	narrow := trial{b.ours, load{partitions: l.partitions / 10, rate: l.rate}}
	if l == wide {
		trials = append(trials, narrow)
	}
	results, err := b.interleave(ctx, trials)
	if err != nil {
		return err
	}
	for _, t := range trials {
		cells := []string{t.load.String(), t.broker.Name}
		for i := range figureNames {
			cells = append(cells, rig.Significant(rig.Median(column(results[t], i))))
		}
		if t != narrow {
			b.Report.Row(slices.Concat([]string{"Load", "Broker"}, figureNames[:]), cells...)
		}
	}
	b.relate(l, narrow, results)
	return nil
}

// relate compares Chronik's figures of a load with those of the other trials that ran.
func (b *bench) relate(l load, narrow trial, results map[trial][]figures) {
	ratio := func(other trial, index int) namedRatio {
		ours := results[trial{b.ours, l}]
		return namedRatio{l.String(), rig.Ratio{Of: column(ours, index), To: column(results[other], index), Unit: figureNames[index]}}
	}
	baseline := trial{b.baseline, l}
	if results[baseline] != nil {
		for _, index := range []int{p50, cpu, contextSwitches, diskWrites} {
			b.againstBaseline = append(b.againstBaseline, ratio(baseline, index))
		}
	}
	if l == wide {
		r := ratio(narrow, cpu)
		r.what += fmt.Sprintf(": CPU relative to %d partitions", narrow.load.partitions)
		b.ratios = append(b.ratios, r)
	}
	if b.kafka == nil {
		return
	}
	// Under the other loads, Kafka's latency is mostly queueing for the CPU, and varies too much to be a reference.
	stable := []int{cpu}
	if l == oneAtATime {
		stable = append(stable, p50)
	}
	for _, index := range stable {
		r := ratio(trial{b.kafka, l}, index)
		recorded := b.Report.Recorded(r.Unit, r.what, b.ours.Name) / b.Report.Recorded(r.Unit, r.what, b.kafka.Name)
		b.Report.Compare(fmt.Sprintf("%s: %s relative to Kafka", r.what, r.Unit), r.Ratio, recorded)
	}
}

// interleave runs each trial once per round, in rotating order.
func (b *bench) interleave(ctx context.Context, trials []trial) (map[trial][]figures, error) {
	var measurements []func() (figures, error)
	for _, t := range trials {
		if err := b.prepare(ctx, t); err != nil {
			return nil, err
		}
		measurements = append(measurements, func() (figures, error) { return b.measure(ctx, t) })
	}
	results, err := rig.Interleave(b.Rounds, measurements...)
	byTrial := map[trial][]figures{}
	for i, rounds := range results {
		byTrial[trials[i]] = rounds
	}
	return byTrial, err
}

// column returns one figure of every round.
func column(rounds []figures, index int) []float64 {
	return rig.Each(rounds, func(f figures) float64 { return f[index] })
}

// prepare creates the topic and writes to every partition, so that no measurement includes creating files.
func (b *bench) prepare(ctx context.Context, t trial) error {
	_, err := b.Load(ctx, t.broker, strings.Fields(fmt.Sprintf("-topic %s -partitions %d -replication %d -partitioner rr -count %d",
		t.load.topic(), t.load.partitions, nodes, 2*t.load.partitions))...)
	if err == nil && t.load.java { // connects the clients and compiles their code
		_, err = b.java.run(t, b.duration)
	}
	return err
}

func (b *bench) measure(ctx context.Context, t trial) (f figures, err error) {
	disk, err := b.Writes(func() (err error) {
		f, err = b.runTrial(ctx, t)
		return err
	})
	f[diskWrites], f[written] = float64(disk.Operations), float64(disk.Bytes)/1e6
	fmt.Fprintf(os.Stderr, "%v, %s: %.2f\n", t.load, t.broker.Name, f)
	return f, err
}

// runTrial returns all figures of a trial except those of the disk.
func (b *bench) runTrial(ctx context.Context, t trial) (figures, error) {
	if t.load.java {
		return b.java.run(t, b.duration)
	}
	args := append(t.load.args(b.duration), "-events")
	if t.load.secure {
		args = append(args, t.broker.SecureArgs()...)
	}
	res, err := b.Load(ctx, t.broker, args...)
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

// fillWAL takes the write-ahead log through its first lap, during which zeros are written to allocate its file.
func (b *bench) fillWAL(ctx context.Context, broker *rig.Broker) error {
	const firstLap = 14 * time.Second
	if err := b.prepare(ctx, trial{broker, typical}); err != nil {
		return err
	}
	_, err := b.Load(ctx, broker, typical.args(firstLap)...)
	return err
}
