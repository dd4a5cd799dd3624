// Package mirror compares a Chronik mirror with MirrorMaker 2 and an Apache Kafka destination. Both copy the same
// backlog from Apache Kafka to three replicas.
package mirror

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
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
	*rig.Run
	source  *rig.Kafka
	records int64
}

// cost is the result of one round.
type cost struct{ megabytesPerSecond, cpuPerGB float64 }

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.Int64Var(&b.records, "records", 1_500_000, "records in the backlog")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) (err error) {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	if b.source, err = b.Kafka(ctx, 1, 0); err != nil {
		return err
	}
	defer b.source.Stop()
	load := fmt.Sprintf("-topic %s -partitions %d -producers %[2]d -size %d -count %d -compression lz4 -batch-bytes 131072 -linger 20ms -buffer-bytes 4000000",
		topic, partitions, recordSize, b.records)
	if _, err := b.Load(ctx, b.source.Broker, strings.Fields(load)...); err != nil {
		return err
	}
	maker, err := b.startMirrorMaker(ctx)
	if err != nil {
		return err
	}
	defer maker.destination.Stop()
	costs, err := rig.Interleave(b.Rounds, func() (cost, error) { return b.chronik(ctx) }, func() (cost, error) { return maker.round(ctx) })
	if err != nil {
		return err
	}
	throughput := func(c cost) float64 { return c.megabytesPerSecond }
	cpu := func(c cost) float64 { return c.cpuPerGB }
	b.Report.Caption(fmt.Sprintf("MirrorMaker %s, Apache Kafka %s.", maker.version, rig.KafkaVersion))
	b.Report.Ratio("Throughput, Chronik / MirrorMaker",
		rig.Ratio{Of: rig.Each(costs[0], throughput), To: rig.Each(costs[1], throughput), Unit: "MB/s", Direction: rig.HigherIsBetter})
	b.Report.Ratio("CPU, Chronik / MirrorMaker and its destination",
		rig.Ratio{Of: rig.Each(costs[0], cpu), To: rig.Each(costs[1], cpu), Unit: "s/GB"})
	return nil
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
