package backup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/fakes3"
)

const (
	recordSize = 1024
	recordRate = 5_000_000 / recordSize
)

type setup struct {
	partitions int
	backup     bool
}

// cluster is a running setup.
type cluster struct {
	setup
	*rig.Broker
	rig   *rig.Rig
	store *fakes3.Server
}

// counters are what a cluster's store has received.
type counters struct{ uploaded, requests, points float64 }

// cost is the result of one round.
type cost struct {
	counters
	p99, cpuPerGB, produced float64
}

// compare runs interleaved rounds of a number of intervals on two new clusters.
func (b *bench) compare(ctx context.Context, intervals int, x, y setup) (xs, ys []cost, err error) {
	// A real store does not share the brokers' disk, where its writes would delay their flushes.
	stores, err := os.MkdirTemp("/dev/shm", "chronik-stores-")
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(stores)
	var measurements []func() (cost, error)
	for _, s := range []setup{x, y} {
		c := &cluster{setup: s, rig: b.Rig}
		c.store, err = fakes3.Start(fakes3.Dir(filepath.Join(stores, fmt.Sprintf("s3-%d-%v", s.partitions, s.backup))))
		if err != nil {
			return nil, nil, err
		}
		defer c.store.Close()
		options := append(c.store.Settings(), fmt.Sprint("backup.enable=", s.backup), fmt.Sprint("backup.interval.ms=", b.interval.Milliseconds()))
		if c.Broker, err = b.Cluster(ctx, 3, options...); err != nil {
			return nil, nil, err
		}
		defer c.Stop()
		if _, err := c.produce(ctx, "-count", fmt.Sprint(recordRate)); err != nil { // reaches every partition
			return nil, nil, err
		}
		measurements = append(measurements, func() (cost, error) { return c.round(ctx, intervals, b.interval) })
	}
	costs, err := rig.Interleave(b.Rounds, measurements...)
	if err != nil {
		return nil, nil, err
	}
	return costs[0], costs[1], nil
}

// produce runs the load. With backup, it then creates a point, so that the cost includes uploading every record.
func (c *cluster) produce(ctx context.Context, args ...string) (rig.Result, error) {
	load := fmt.Sprintf("-topic orders -replication 3 -partitions %d -partitioner rr -size %d -rate %d", c.partitions, recordSize, recordRate)
	if c.partitions > 3 {
		load += " -linger 200ms" // with a request per record and partition, the load would need both cores
	}
	result, err := c.rig.Load(ctx, c.Broker, append(strings.Fields(load), args...)...)
	if err == nil && c.backup {
		_, err = c.command(ctx, "create")
	}
	return result, err
}

func (c *cluster) round(ctx context.Context, intervals int, interval time.Duration) (cost, error) {
	earlier, err := c.points(ctx)
	if err != nil {
		return cost{}, err
	}
	uploaded, requests := c.store.Uploaded.Load(), c.store.Requests.Load()
	var result rig.Result
	cpu, err := c.CPU(func() (err error) {
		result, err = c.produce(ctx, "-duration", (time.Duration(intervals) * interval).String())
		return err
	})
	if err != nil {
		return cost{}, err
	}
	uploaded, requests = c.store.Uploaded.Load()-uploaded, c.store.Requests.Load()-requests
	points, err := c.points(ctx)
	if err != nil {
		return cost{}, err
	}
	done, produced := counters{float64(uploaded), float64(requests), float64(points - earlier)}, float64(result.Produce.WireBytes)
	if c.backup && (done.points < float64(intervals) || done.uploaded < 0.9*produced) {
		return cost{}, fmt.Errorf("the backup did not keep up with %.0f bytes in %d intervals: %+v", produced, intervals, done)
	}
	return cost{done, result.Produce.Ack.P99, cpu.Seconds() / (produced / 1e9), produced}, nil
}

// points returns the number of restore points. It causes store requests.
func (c *cluster) points(ctx context.Context) (int, error) {
	names, err := c.command(ctx, "list", "--format", "name")
	return len(strings.Fields(names)), err
}

// command runs a subcommand of "chronik-server backup".
func (c *cluster) command(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, c.rig.Bin, append([]string{"backup", "--bootstrap-server", c.Addr}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("backup %s: %w: %s", args[0], err, &stderr)
	}
	return string(out), nil
}
