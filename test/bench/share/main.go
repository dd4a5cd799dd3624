// Command share measures a share group on three nodes beside Apache Kafka: the rate at which eight consumers accept
// a backlog, and the broker CPU that this takes.
//
//	make bench-share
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

const nodes = 3

// quickAssignment shortens the wait for a stable group, which is not measured.
var quickAssignment = []string{"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500"}

type bench struct {
	bin, page       string
	rounds, records int
	warmUp          time.Duration
}

func main() {
	var b bench
	flag.StringVar(&b.bin, "bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of every measurement")
	flag.IntVar(&b.records, "records", 400_000, "records in the backlog")
	flag.DurationVar(&b.warmUp, "warm-up", 90*time.Second, "how long Kafka delivers records before it is measured")
	flag.StringVar(&b.page, "write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "share:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context) error {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, b.warmUp+time.Duration(b.rounds)*5*time.Minute)
	defer cancel()
	r, err := rig.New(ctx, b.bin)
	if err != nil {
		return err
	}
	defer r.Close()
	report := rig.NewReport("bench-share")
	kafka, err := r.Kafka(ctx, nodes, 0, quickAssignment...)
	if err != nil {
		return err
	}
	defer kafka.Stop()
	chronik, err := r.Cluster(ctx, nodes, quickAssignment...)
	if err != nil {
		return err
	}
	defer chronik.Stop()

	results, err := b.measure(ctx, chronik, kafka.Broker)
	if err != nil {
		return err
	}
	ours, flushed, cached := median(results[0]), median(results[1]), median(results[2])
	rate := func(k result) string {
		return fmt.Sprintf("%.2f (%.0f / %.0f thousand)", ours.rate/k.rate, ours.rate/1000, k.rate/1000)
	}
	cpu := func(k result) string {
		return fmt.Sprintf("%.2f (%.3g / %.3g CPU-s/GB)", ours.cpu/k.cpu, ours.cpu, k.cpu)
	}
	report.Limit("Records per second, Chronik / Kafka with flushed state", rate(flushed), ">= 1", ours.rate >= flushed.rate)
	report.Limit("Broker CPU, Chronik / Kafka with flushed state", cpu(flushed), "< 1", ours.cpu < flushed.cpu)
	report.Measure("Records per second, Chronik / Kafka's defaults", rate(cached))
	report.Measure("Broker CPU, Chronik / Kafka's defaults", cpu(cached))
	report.Caption("Kafka is version " + kafka.Version + ".")
	return report.Finish(b.page)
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
	return rig.Interleave(b.rounds, func() (result, error) { return ours.drain(ctx) }, drainKafka(true), drainKafka(false))
}

type result struct {
	rate float64 // records per second
	cpu  float64 // CPU-s/GB
}

func median(rounds []result) result {
	var rates, cpus []float64
	for _, r := range rounds {
		rates, cpus = append(rates, r.rate), append(cpus, r.cpu)
	}
	return result{rig.Median(rates), rig.Median(cpus)}
}
