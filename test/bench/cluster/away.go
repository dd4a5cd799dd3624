package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const awayFor = time.Minute

// steadyLoad is 20 MB/s.
const steadyLoad = "-topic away -partitions 8 -replication 3 -topic-configs min.insync.replicas=2 -producers 4 -acks all -size 1024 -rate 20000 -linger 5ms"

// away kills a node for a minute under load, and measures how long it takes after its start to be in sync again, and what producers notice of that.
func (b *bench) away(ctx context.Context) error {
	cl, err := b.start(ctx, 3)
	if err != nil {
		return err
	}
	defer cl.Stop()
	k, err := cl.Client()
	if err != nil {
		return err
	}
	defer k.Close()
	load := func(d time.Duration) (rig.Result, error) {
		res, err := b.Load(ctx, cl, strings.Fields(fmt.Sprintf("%s -duration %s", steadyLoad, d))...)
		if err != nil {
			return res, fmt.Errorf("%s of load: %w", d, err)
		}
		return res, nil
	}
	if _, err := load(5 * time.Second); err != nil { // warms up
		return err
	}
	before, err := load(15 * time.Second)
	if err != nil {
		return err
	}
	n := cl.Nodes[2]
	n.Kill9()
	if _, err := load(awayFor); err != nil {
		return err
	}
	during := make(chan error, 1)
	var after rig.Result
	if err := n.Start(); err != nil {
		return err
	}
	go func() {
		var err error
		after, err = load(15 * time.Second)
		during <- err
	}()
	err = n.WaitReady(ctx)
	ready := time.Now()
	if err == nil {
		_, err = rig.InSync(ctx, kadm.NewClient(k), "away", 8, 3)
	}
	took := time.Since(ready)
	if lerr := <-during; err == nil {
		err = lerr
	}
	if err != nil {
		return err
	}
	b.Report.Measure("Catch-up after one minute down at 20 MB/s", fmt.Sprintf("%.1f s", took.Seconds()))
	b.p99("Produce p99 during the catch-up", after.Produce.Ack.P99, before.Produce.Ack.P99)
	return nil
}

// p99 reports how much a disturbance raised the producers' p99, given in milliseconds.
func (b *bench) p99(what string, during, before float64) {
	b.Report.Ratio(what+", relative to before", rig.Ratio{Of: []float64{during}, To: []float64{before}, Unit: "ms"})
}
