package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

func cpuPerGB(r *rig.Result) float64 { return r.CPUPerGB }
func ackP50(r *rig.Result) float64   { return r.Produce.Ack.P50 * 1000 }

// comparison is one load on three nodes and on one. A load is short, so that it writes into the page cache that the one before has freed: fresh memory
// of a virtual machine costs a CPU-second a GB, and three nodes need three times as much.
type comparison struct {
	name, what string
	caching    bool // write.caching
	load       string
	times      int // loads a round, in turns
	figure     string
	value      func(*rig.Result) float64
}

var comparisons = []comparison{
	{
		"produce-16k", "Produce 16 KiB batches, cached", true, "-engine raw -partitions 8 -producers 64 -size 1024 -batch-bytes 16384 -count 250000", 4,
		"CPU-s/GB", cpuPerGB,
	},
	{
		"produce-1m", "Produce 1 MiB batches, cached", true, "-engine raw -partitions 8 -producers 64 -size 1024 -batch-bytes 1000000 -count 400000", 4,
		"CPU-s/GB", cpuPerGB,
	},
	{
		"durable-16k", "Produce 16 KiB batches, flushed", false, "-engine raw -partitions 8 -producers 64 -size 1024 -batch-bytes 16384 -count 200000", 3,
		"CPU-s/GB", cpuPerGB,
	},
	{
		"record-cached", "Produce 100 B synchronously, cached", true, "-size 100 -sync -count 5000", 1,
		"p50 µs", ackP50,
	},
	{
		"record-durable", "Produce 100 B synchronously, flushed", false, "-size 100 -sync -count 3000", 1,
		"p50 µs", ackP50,
	},
}

// costs runs the comparisons. A round begins with an empty topic on both.
func (b *bench) costs(ctx context.Context) error {
	wanted := slices.DeleteFunc(slices.Clone(comparisons), func(c comparison) bool { return !b.Only.Selects(c.name) })
	if len(wanted) == 0 {
		return nil
	}
	clusters := map[int]*rig.Broker{}
	for _, nodes := range []int{1, 3} {
		cl, err := b.start(ctx, nodes)
		if err != nil {
			return err
		}
		defer cl.Stop()
		clusters[nodes] = cl
	}
	for _, c := range wanted {
		if err := b.compare(ctx, &c, clusters); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

func (b *bench) compare(ctx context.Context, c *comparison, clusters map[int]*rig.Broker) error {
	values := map[int][]float64{}
	for round := range b.Rounds + 1 {
		got := map[int]float64{} // means
		for range c.times {
			for _, i := range rand.Perm(2) {
				nodes := []int{1, 3}[i]
				configs := fmt.Sprintf("write.caching=%t,min.insync.replicas=%d", c.caching, min(nodes, 2))
				args := fmt.Sprintf("-topic %s -recreate -acks all -replication %d -topic-configs %s %s", c.name, nodes, configs, c.load)
				res, err := b.Load(ctx, clusters[nodes], strings.Fields(args)...)
				if err != nil {
					return err
				}
				got[nodes] += c.value(&res) / float64(c.times)
			}
		}
		if round == 0 { // warms page cache and heap
			continue
		}
		for nodes, v := range got {
			values[nodes] = append(values[nodes], v)
		}
	}
	b.Report.Ratio(c.what+": three nodes relative to one", rig.Ratio{Of: values[3], To: values[1], Unit: c.figure})
	return nil
}
