package versus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const startWithin = 5 * time.Minute

// row is a load on both brokers. Those with the fewest bytes come first: Java keeps the memory that it has once used.
type row struct {
	name, what string
	partitions int
	flushed    bool   // before it is acknowledged, by every replica; else within 100 ms, as write.caching has it
	fill       string // what is written before each load, for it to read
	load       string
	paced      string // the load whose p99 counts, if it is another one
}

const one = "-acks all -size 100 -sync -duration 3s"

var rows = []row{
	{"record", "Produce 100 B synchronously, cached", 8, false, "", one, ""},
	{"record-flushed", "Produce 100 B synchronously, flushed", 8, true, "", one, ""},
	fetch("fetch-64k", "Fetch 64 KiB", 64<<10),
	fetch("fetch-1m", "Fetch 1 MiB", 1<<20),
	fetch("fetch-5m", "Fetch 5 MiB", 5<<20),
	produce("produce-16k-flushed", "Produce 16 KiB batches, flushed; p99 at 10 MB/s", true, 16<<10, 100_000, 10),
	produce("produce-16k", "Produce 16 KiB batches, cached; p99 at 50 MB/s", false, 16<<10, 250_000, 50),
	produce("produce-1m", "Produce 1 MiB batches, cached; p99 at 50 MB/s", false, 1_000_000, 400_000, 50),
}

// produce writes the same number of MB/s to both brokers, for the p99, and then so many records as fast as they are taken: at full speed requests wait for
// those before them, and a p99 tells how many a client has sent.
func produce(name, what string, flushed bool, batch, records, megabytes int) row {
	load := fmt.Sprintf("-engine raw -producers 64 -acks all -size 1024 -batch-bytes %d ", batch)
	return row{name, what, 8, flushed, "", load + fmt.Sprintf("-count %d", records), load + fmt.Sprintf("-duration 4s -rate %d", megabytes*1000)}
}

// fetch reads 16 KiB batches of records of 1 KiB from all partitions at once, again and again, 256 MB/s from both brokers: at full speed a client
// has the less processor time the faster its broker is, and its answers take longer for that.
func fetch(name, what string, bytes int) row {
	return row{
		name, what, 4, false, "-engine raw -producers 4 -acks all -size 1024 -batch-bytes 16384 -count 300000",
		fmt.Sprintf("-engine raw -mode consume -size 1024 -duration 2s -rate 250000 -fetch-bytes %d", bytes), "",
	}
}

// figures are what a load has cost: CPU-seconds a GB, a request's p99 in ms, and resident MB.
func figures(r *rig.Result) [3]float64 {
	if r.Consume != nil {
		return [3]float64{r.CPUPerGB, r.Consume.Fetch.P99, r.Resident()}
	}
	return [3]float64{r.CPUPerGB, r.Produce.Ack.P99, r.Resident()}
}

// compare runs the rows for a number of nodes.
func (b *bench) compare(ctx context.Context, nodes int) error {
	wanted := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !b.Only.Selects(fmt.Sprintf("%d/%s", nodes, r.name)) })
	if len(wanted) == 0 {
		return nil
	}
	ours, kafka, err := b.both(ctx, nodes)
	if err != nil {
		return err
	}
	defer ours.Stop()
	defer kafka.Stop()
	sides := []*rig.Broker{ours, kafka.Broker}
	for _, s := range sides {
		if err := b.warmUp(ctx, s, nodes); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	for _, r := range wanted {
		if err := b.row(ctx, &r, sides, nodes); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
	}
	return nil
}

// warmUp has so many small requests that Java compiles what they run through.
func (b *bench) warmUp(ctx context.Context, s *rig.Broker, nodes int) error {
	if err := b.newTopic(ctx, s, nodes, 8, false); err != nil {
		return err
	}
	for _, load := range []string{
		"-engine raw -producers 64 -acks all -size 100 -batch-bytes 1 -duration 10s",
		"-engine raw -mode consume -size 100 -duration 5s -fetch-bytes 4096",
	} {
		if _, err := b.load(ctx, s, load); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) row(ctx context.Context, r *row, sides []*rig.Broker, nodes int) error {
	var values [2][3][]float64 // side, figure, round
	steal := rig.WatchSteal()
	defer steal.Stop()
	for round := range b.Rounds + 1 {
		for _, i := range rand.Perm(len(sides)) {
			if err := b.newTopic(ctx, sides[i], nodes, r.partitions, r.flushed); err != nil {
				return err
			}
			if r.fill != "" {
				if _, err := b.load(ctx, sides[i], r.fill); err != nil {
					return err
				}
			}
			var paced rig.Result
			if r.paced != "" {
				var err error
				if paced, err = b.load(ctx, sides[i], r.paced); err != nil {
					return err
				}
			}
			res, err := b.load(ctx, sides[i], r.load)
			if err != nil {
				return err
			}
			if r.paced != "" {
				res.Produce.Ack = paced.Produce.Ack
			}
			if round == 0 { // warms up
				continue
			}
			for j, v := range figures(&res) {
				values[i][j] = append(values[i][j], v)
			}
		}
	}
	fmt.Fprintf(os.Stderr, "%d/%s: worst CPU steal %s\n", nodes, r.name, steal.Worst())
	key, metrics := []string{strconv.Itoa(nodes), r.what}, []string{"CPU-s/GB", "p99 ms", "Resident MB"}
	cells := slices.Clone(key)
	for j, metric := range metrics {
		ratio := rig.Ratio{Of: values[0][j], To: values[1][j]}
		cells = append(cells, rig.Significant(rig.Median(ratio.Of))+" / "+rig.Significant(rig.Median(ratio.To)))
		b.Report.Compare(fmt.Sprintf("%d/%s: %s relative to Kafka", nodes, r.name, metric), ratio, b.Report.Recorded(metric, key...))
	}
	b.Report.Row(append([]string{"Nodes", "Workload"}, metrics...), cells...)
	return nil
}

// newTopic replaces the topic of the load before. A record for each partition, sent by a client that repeats what is refused, shows that leaders and
// followers know of it.
func (b *bench) newTopic(ctx context.Context, s *rig.Broker, nodes, partitions int, flushed bool) error {
	configs := fmt.Sprintf("min.insync.replicas=%d", min(nodes, 2))
	switch {
	case s.Name == "chronik":
		configs += fmt.Sprintf(",write.caching=%t", !flushed)
	case flushed:
		configs += ",flush.messages=1"
	default:
		configs += ",flush.ms=100"
	}
	args := fmt.Sprintf("-topic versus -recreate -partitions %d -replication %d -topic-configs %s -producers %d -count %d", partitions, nodes, configs, partitions, partitions)
	_, err := b.Load(ctx, s, strings.Fields(args)...)
	return err
}

// load runs a load on the topic that is there.
func (b *bench) load(ctx context.Context, s *rig.Broker, load string) (rig.Result, error) {
	return b.Load(ctx, s, strings.Fields("-topic versus -no-create "+load)...)
}
