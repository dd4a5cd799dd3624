// Package share measures a share group on three nodes beside Apache Kafka: the rate at which eight consumers accept
// a backlog, and the broker CPU that this takes. With -backoff, it compares Chronik with and without failing records.
// With a baseline, it compares the two binaries instead.
package share

import (
	"context"
	"flag"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const nodes = 3

// quickAssignment shortens the wait for a stable group, which is not measured.
var quickAssignment = []string{"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500"}

type bench struct {
	*rig.Run
	records int
	warmUp  time.Duration
	backoff time.Duration
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.IntVar(&b.records, "records", 400_000, "records in the backlog")
	flags.DurationVar(&b.warmUp, "warm-up", 90*time.Second, "how long Kafka delivers records before it is measured")
	flags.DurationVar(&b.backoff, "backoff", 0, "instead of Kafka, measure a group with this backoff in which 1% of the records fail once")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, b.warmUp+time.Duration(b.Rounds)*5*time.Minute)
	defer cancel()
	if b.backoff > 0 {
		return b.runWithFailures(ctx)
	}
	if b.Baseline != nil {
		return b.runWithBaseline(ctx)
	}
	kafka, err := b.Kafka(ctx, nodes, 0, quickAssignment...)
	if err != nil {
		return err
	}
	defer kafka.Stop()
	chronik, err := b.Cluster(ctx, nodes, quickAssignment...)
	if err != nil {
		return err
	}
	defer chronik.Stop()

	results, err := b.measure(ctx, chronik, kafka.Broker)
	if err != nil {
		return err
	}
	b.compare("Kafka with flushed state", results[0], results[1])
	b.compare("Kafka's defaults", results[0], results[2])
	b.Report.Caption("Kafka is version " + rig.KafkaVersion + ".")
	return nil
}

func (b *bench) runWithFailures(ctx context.Context) error {
	chronik, err := b.Cluster(ctx, nodes, quickAssignment...)
	if err != nil {
		return err
	}
	defer chronik.Stop()
	healthy, err := newQueue(ctx, chronik, b.records, map[string]*string{"write.caching": new("true")})
	if err != nil {
		return err
	}
	defer healthy.client.Close()
	syscall.Sync()
	if err := healthy.warmUp(ctx, 0); err != nil {
		return err
	}
	failing := *healthy
	failing.backoff = b.backoff
	results, err := rig.Interleave(b.Rounds,
		func() (result, error) { return failing.drain(ctx) }, func() (result, error) { return healthy.drain(ctx) })
	if err != nil {
		return err
	}
	b.compare("Chronik without failures", results[0], results[1])
	return nil
}

func (b *bench) runWithBaseline(ctx context.Context) error {
	var drains []func() (result, error)
	for _, binary := range []*rig.Rig{b.Rig, b.Baseline} {
		cluster, err := binary.Cluster(ctx, nodes, quickAssignment...)
		if err != nil {
			return err
		}
		defer cluster.Stop()
		q, err := newQueue(ctx, cluster, b.records, map[string]*string{"write.caching": new("true")})
		if err != nil {
			return err
		}
		defer q.client.Close()
		syscall.Sync()
		if err := q.warmUp(ctx, 0); err != nil {
			return err
		}
		drains = append(drains, func() (result, error) { return q.drain(ctx) })
	}
	results, err := rig.Interleave(b.Rounds, drains...)
	if err != nil {
		return err
	}
	rate, cpu := ratios(results[0], results[1])
	b.Report.AgainstBaseline("Records per second", rate)
	b.Report.AgainstBaseline("Broker CPU", cpu)
	return nil
}

func (b *bench) compare(peer string, ours, theirs []result) {
	rate, cpu := ratios(ours, theirs)
	b.Report.Ratio("Records per second, Chronik / "+peer, rate)
	b.Report.Ratio("Broker CPU, Chronik / "+peer, cpu)
}

func ratios(ours, theirs []result) (rate, cpu rig.Ratio) {
	thousands := func(r result) float64 { return r.rate / 1000 }
	seconds := func(r result) float64 { return r.cpu }
	rate = rig.Ratio{Of: rig.Each(ours, thousands), To: rig.Each(theirs, thousands), Unit: "thousand", Direction: rig.HigherIsBetter}
	cpu = rig.Ratio{Of: rig.Each(ours, seconds), To: rig.Each(theirs, seconds), Unit: "CPU-s/GB"}
	return rate, cpu
}

// measure returns the rounds of Chronik, of Kafka with flushed state, and of Kafka's defaults.
func (b *bench) measure(ctx context.Context, chronik, kafka *rig.Broker) ([][]result, error) {
	ours, err := newQueue(ctx, chronik, b.records, map[string]*string{"write.caching": new("true")})
	if err != nil {
		return nil, err
	}
	defer ours.client.Close()
	theirs, err := newQueue(ctx, kafka, b.records, map[string]*string{})
	if err != nil {
		return nil, err
	}
	defer theirs.client.Close()
	syscall.Sync() // writing back the backlog would delay the flushes of the state

	if err := ours.warmUp(ctx, 0); err != nil {
		return nil, err
	}
	if err := theirs.warmUp(ctx, b.warmUp); err != nil {
		return nil, err
	}
	drainKafka := func(flush bool) func() (result, error) {
		return func() (result, error) {
			if err := rig.FlushEveryRecord(ctx, theirs.admin, flush, "__share_group_state"); err != nil {
				return result{}, err
			}
			return theirs.drain(ctx)
		}
	}
	return rig.Interleave(b.Rounds, func() (result, error) { return ours.drain(ctx) }, drainKafka(true), drainKafka(false))
}

type result struct {
	rate float64 // records per second
	cpu  float64 // CPU-s/GB
}
