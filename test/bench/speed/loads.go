package speed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

func cpuPerGB(r *rig.Result) float64    { return r.CPUPerGB }
func cpuPerBatch(r *rig.Result) float64 { return r.CPU() / float64(r.Produce.Batches) * 1e6 }
func batchRate(r *rig.Result) float64   { return float64(r.Produce.Batches) / r.Produce.Seconds }
func ackP50(r *rig.Result) float64      { return r.Produce.Ack.P50 * 1000 }
func e2eP50(r *rig.Result) float64      { return r.E2E.P50 }
func cpuPerWireGB(r *rig.Result) float64 {
	return r.CPU() / float64(r.Consume.WireBytes) * 1e9
}

var (
	caching = []string{"write.caching=true"}
	group   = []string{"-sync", "group"}
)

// comparisons are the workloads. Each lasts long enough for /proc's 10 ms.
var comparisons = []comparison{
	{
		name: "produce-16k", what: "Produce 16 KiB batches, cached", options: caching, kfake: true,
		load:    args("-engine raw -topic p16 -partitions 4 -producers 4 -recreate -acks 1 -size 1024 -batch-bytes 16384 -count 1000000"),
		figures: []figure{{"CPU-s/GB", cpuPerGB, rig.LowerIsBetter}},
	},
	{
		name: "produce-1m", what: "Produce 1 MiB batches, cached", options: caching, kfake: true,
		load:    args("-engine raw -topic p1m -partitions 4 -producers 4 -recreate -acks 1 -size 1024 -batch-bytes 1000000 -count 1000000"),
		figures: []figure{{"CPU-s/GB", cpuPerGB, rig.LowerIsBetter}},
	},
	{
		name: "requests", what: "Produce 100 B per request, cached, 8 producers with 5 in flight", options: caching, kfake: true,
		load:    args("-engine raw -topic one -partitions 8 -producers 8 -inflight 5 -recreate -acks 1 -size 100 -batch-bytes 1 -count 500000"),
		figures: []figure{{"CPU-µs/request", cpuPerBatch, rig.LowerIsBetter}},
	},
	fetch("fetch-64k", "Fetch 64 KiB", 64<<10),
	fetch("fetch-1m", "Fetch 1 MiB", 1<<20),
	fetch("fetch-5m", "Fetch 5 MiB", 5<<20),
	durable("durable-8", 8),
	durable("durable-64", 64),
	{
		name: "round-trip", what: "Produce 100 B synchronously, flushed", floor: group,
		load:    args("-topic rt -recreate -size 100 -sync -acks all -count 10000"),
		figures: []figure{{"p50 µs", ackP50, rig.LowerIsBetter}},
	},
	{
		name: "end-to-end", what: "Produce and consume 20,000 records/s, cached", options: caching, kfake: true,
		load:    args("-topic e2e -partitions 4 -recreate -mode both -producers 4 -size 1024 -acks 1 -rate 20000 -warmup 1s -duration 5s"),
		figures: []figure{{"end-to-end p50 ms", e2eP50, rig.LowerIsBetter}, {"CPU-s/GB", cpuPerGB, rig.LowerIsBetter}},
	},
}

func args(s string) []string { return strings.Fields(s) }

// fetch reads new files in each round: where the kernel has put their pages changes the cost of sending them by a fifth. One load
// takes a few of /proc's ticks only, so there are several.
func fetch(name, what string, bytes int) comparison {
	return comparison{
		name: name, what: what, options: caching, kfake: true, times: 8,
		prepare: args("-engine raw -topic fetched -partitions 4 -producers 4 -recreate -acks 1 -size 1024 -batch-bytes 16384 -count 300000"),
		load:    append(args("-engine raw -topic fetched -no-create -mode consume -count 0 -fetch-bytes"), strconv.Itoa(bytes)),
		figures: []figure{{"CPU-s/GB", cpuPerWireGB, rig.LowerIsBetter}},
	}
}

func durable(name string, partitions int) comparison {
	return comparison{
		name: name, what: fmt.Sprintf("Produce 16 KiB batches, flushed, %d partitions", partitions), floor: group,
		load: args(fmt.Sprintf("-engine raw -topic d%d -partitions %d -producers 64 -recreate -acks all -size 1024 -batch-bytes 16384 -count 800000", partitions, partitions)),
		figures: []figure{
			{"CPU-µs/batch", cpuPerBatch, rig.LowerIsBetter},
			{"batches/s", batchRate, rig.HigherIsBetter},
		},
	}
}

// growth is what something costs this broker as it grows tenfold.
type growth struct {
	name string
	run  func(ctx context.Context, r *rig.Rig, rounds int, report *rig.Report) error
}

var growths = []growth{
	{"partitions", overPartitions},
	{"connections", connections},
	{"tls-connections", tlsConnections},
	{"tls-cost", costOfTLS},
	{"log-size", logSize},
	{"minimum", minimums},
}

// overPartitions has a broker for each number of partitions, all in the same rounds.
func overPartitions(ctx context.Context, r *rig.Rig, rounds int, report *rig.Report) error {
	counts := []int{10, 100, 1000}
	var brokers []*rig.Broker
	defer func() {
		for _, b := range brokers {
			b.Stop()
		}
	}()
	load := func(b *rig.Broker, more string) (rig.Result, error) {
		return r.Load(ctx, b, args("-engine raw -topic many -producers 8 -partitioner rr -acks 1 -size 1024 -batch-bytes 16384 "+more)...)
	}
	for _, n := range counts {
		b, err := r.Chronik(ctx, caching...)
		if err != nil {
			return err
		}
		brokers = append(brokers, b)
		// What making and deleting so many logs costs stands in the table of the benchmark "growth": here they are there, each with a record.
		if _, err := load(b, fmt.Sprintf("-partitions %d -count 200000", n)); err != nil {
			return err
		}
	}
	cpu := make([][]float64, len(counts))
	for range rounds {
		for _, i := range rand.Perm(len(counts)) {
			res, err := load(brokers[i], "-no-create -count 500000")
			if err != nil {
				return err
			}
			cpu[i] = append(cpu[i], res.CPUPerGB)
		}
	}
	for i, n := range counts[1:] {
		what := fmt.Sprintf("Produce CPU with %d partitions, relative to %d", n, counts[0])
		report.Ratio(what, rig.Ratio{Of: cpu[i+1], To: cpu[0], Unit: "CPU-s/GB"})
	}
	return nil
}

// apiVersions is a request of version 0 with client id "idle".
var apiVersions = []byte{0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, 1, 0, 4, 'i', 'd', 'l', 'e'}

func connections(ctx context.Context, r *rig.Rig, _ int, report *rig.Report) error {
	b, err := r.Chronik(ctx)
	if err != nil {
		return err
	}
	defer b.Stop()
	return idle(b, report, "", func() (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", b.Addr) })
}

// idle opens many connections and reports the memory that each takes.
func idle(b *rig.Broker, report *rig.Report, prefix string, dial func() (net.Conn, error)) error {
	const connections = 5000
	base, err := rig.Resident(b.Pid)
	if err != nil {
		return err
	}
	var open []net.Conn
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	for range connections {
		c, err := dial()
		if err != nil {
			return err
		}
		open = append(open, c)
		if _, err := c.Write(apiVersions); err != nil {
			return err
		}
		if _, err := c.Read(make([]byte, 4096)); err != nil {
			return err
		}
	}
	now, err := rig.Resident(b.Pid)
	if err != nil {
		return err
	}
	each := float64(now-base) / 1024 / connections
	report.Amount(prefix+"Memory per idle connection, 5,000 connections", fmt.Sprintf("%.1f KiB", each), each)
	return nil
}

func logSize(ctx context.Context, r *rig.Rig, rounds int, report *rig.Report) error {
	b, err := r.Chronik(ctx, caching...)
	if err != nil {
		return err
	}
	defer b.Stop()
	var first []float64
	for _, mb := range []int{30, 300, 3000} {
		topic := fmt.Sprint("size-", mb)
		if _, err := r.Load(ctx, b, args(fmt.Sprintf("-engine raw -topic %s -acks 1 -size 1024 -batch-bytes 16384 -count %d", topic, mb*1000))...); err != nil {
			return err
		}
		var cpu []float64
		for range rounds {
			res, err := r.Load(ctx, b, args(fmt.Sprintf("-engine raw -topic %s -no-create -mode consume -count 0 -consumers 10 -fetch-bytes 65536", topic))...)
			if err != nil {
				return err
			}
			cpu = append(cpu, cpuPerWireGB(&res))
		}
		if first == nil {
			first = cpu
			continue
		}
		report.Measure(fmt.Sprintf("Fetch CPU with a %d MB log, relative to 30 MB", mb), rig.Ratio{Of: cpu, To: first, Unit: "CPU-s/GB"}.String())
	}
	return nil
}
