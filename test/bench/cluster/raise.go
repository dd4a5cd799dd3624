package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	raisedPartitions = 300
	// raisedLoad is 10 MB/s into the partitions that get more replicas.
	raisedLoad = "-topic raised -partitioner uniform -histogram -no-create -producers 4 -acks all -size 1024 -rate 10000 -linger 5ms -duration "
)

// raise gives 300 partitions with 2 GiB three replicas while producers write to them.
func (b *bench) raise(ctx context.Context) error {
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
	fill := fmt.Sprintf("-topic raised -partitions %d -replication 1 -producers 4 -partitioner uniform -acks 1 -size 1024 -count %d", raisedPartitions, 2<<20)
	if _, err := b.Load(ctx, cl, strings.Fields(fill)...); err != nil {
		return err
	}
	if err := exec.CommandContext(ctx, "sync").Run(); err != nil { // or the disk is still busy with these records during the load that is compared with
		return err
	}
	before, err := b.Load(ctx, cl, strings.Fields(raisedLoad+"15s -warmup 15s")...)
	if err != nil {
		return err
	}
	const refusals = `chronik_kafka_errors_total{api="Produce"`
	refusedBefore, err := cl.Sum(ctx, refusals)
	if err != nil {
		return err
	}

	raised := make(chan error, 1)
	began := time.Now()
	var took time.Duration
	go func() {
		out, err := exec.CommandContext(ctx, b.Bin, "topic", "alter", "raised", "--replication-factor", "3", "-b", cl.Addr).CombinedOutput()
		if err == nil {
			_, err = rig.InSync(ctx, kadm.NewClient(k), "raised", raisedPartitions, 3)
		} else {
			err = fmt.Errorf("topic alter: %w\n%s", err, out)
		}
		took = time.Since(began)
		raised <- err
	}()
	meanwhile, refused := hdrhistogram.New(1, math.MaxInt64, 2), 0.0
	for done := false; !done && err == nil; {
		after, lerr := b.Load(ctx, cl, strings.Fields(raisedLoad+"10s")...)
		if lerr == nil {
			var h *hdrhistogram.Histogram
			if h, lerr = hdrhistogram.Decode(after.Produce.Histogram); lerr == nil {
				meanwhile.Merge(h)
			}
		}
		select {
		case err = <-raised:
			done = true
		default:
		}
		err = errors.Join(err, lerr)
	}
	if err == nil {
		refused, err = cl.Sum(ctx, refusals)
	}
	if err != nil {
		return err
	}
	b.Report.Measure("Reassignment from 1 to 3 replicas: 300 partitions, 2 GiB, at 10 MB/s", fmt.Sprintf("%.1f s", took.Seconds()))
	b.Report.Measure("Writes rejected during the reassignment", fmt.Sprintf("%.0f", refused-refusedBefore))
	b.Report.Verify(refused == refusedBefore, "%.0f writes were rejected during the reassignment", refused-refusedBefore)
	b.p99("Produce p99 during the reassignment", float64(meanwhile.ValueAtQuantile(99))/1e6, before.Produce.Ack.P99)
	return nil
}
