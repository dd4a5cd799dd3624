package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	manyPartitions = 3000
	settleFor      = 15 * time.Second
	idleFor        = 30 * time.Second
)

// partitions measures what partitions cost that nobody uses.
func (b *bench) partitions(ctx context.Context) error {
	cl, err := b.start(ctx, 3)
	if err != nil {
		return err
	}
	defer cl.Stop()
	k, err := cl.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer k.Close()
	if err := b.idle(ctx, cl, "no partitions"); err != nil {
		return err
	}
	began := time.Now()
	adm := kadm.NewClient(k)
	adm.SetTimeoutMillis(60_000)
	if _, err := adm.CreateTopic(ctx, manyPartitions, 3, nil, "many"); err != nil {
		return err
	}
	if _, err := rig.InSync(ctx, adm, "many", manyPartitions, 3); err != nil {
		return err
	}
	b.Report.Measure("Create 3,000 partitions, until all replicas are in sync", fmt.Sprintf("%.2f s", time.Since(began).Seconds()))
	if err := fill(ctx, k, "many", manyPartitions); err != nil {
		return err
	}
	return b.idle(ctx, cl, "3,000 partitions")
}

// idle measures the worst of the nodes while nobody asks them anything, and then how long their metrics take.
func (b *bench) idle(ctx context.Context, cl *rig.Broker, with string) error {
	if err := rig.Sleep(ctx, settleFor); err != nil { // what came before has left work to do
		return err
	}
	processors := func() (all []time.Duration, err error) {
		for _, n := range cl.Nodes {
			p, perr := rig.Processor(n.Pid())
			all, err = append(all, p), errors.Join(err, perr)
		}
		return all, err
	}
	before, err := processors()
	if err != nil {
		return err
	}
	began := time.Now()
	if err := rig.Sleep(ctx, idleFor); err != nil {
		return err
	}
	after, err := processors()
	if err != nil {
		return err
	}
	worst, memory, scrape := 0.0, int64(0), time.Duration(0)
	for i, n := range cl.Nodes {
		worst = max(worst, float64(after[i]-before[i])/float64(time.Since(began))*100)
		rss, err := rig.Resident(n.Pid())
		if err != nil {
			return err
		}
		memory = max(memory, rss)
		var times []time.Duration
		for range 5 {
			asked := time.Now()
			if _, err := n.Metrics(ctx); err != nil {
				return err
			}
			times = append(times, time.Since(asked))
		}
		scrape = max(scrape, rig.Median(times))
	}
	b.Report.Measure("Busiest idle node, "+with, fmt.Sprintf("%.1f%% of a core, /metrics in %d ms", worst, scrape.Milliseconds()))
	b.Report.Amount("Resident memory of the largest idle node, "+with, fmt.Sprintf("%d MiB", memory>>20), float64(memory>>20))
	return nil
}

// fill gives every partition a record.
func fill(ctx context.Context, k *kgo.Client, topic string, partitions int) error {
	records := make([]*kgo.Record, 0, partitions)
	for i := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i), Value: make([]byte, 100)})
	}
	return k.ProduceSync(ctx, records...).FirstErr()
}
