package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// worse is how many times as long as Kafka's the creation of a topic may take.
const worse = 2

// slowDisks lets clusters work whose flushes all take the same time, ours and Kafka's in turn.
func slowDisks(ctx context.Context, r *rig.Rig, o options, report *rig.Report) error {
	columns := []string{"Flush time", "Nodes", "Topic creation", "With Kafka", "Raft leaders lost", "Client errors"}
	for _, d := range strings.Split(o.delays, ",") {
		delay, err := time.ParseDuration(d)
		if err != nil {
			return err
		}
		for _, n := range strings.Split(o.nodes, ",") {
			nodes, err := strconv.Atoi(n)
			if err != nil {
				return err
			}
			ours, lost, err := chronikOnSlowDisks(ctx, r, nodes, delay, o.duration)
			if err != nil {
				return fmt.Errorf("%v, %d nodes: %w", delay, nodes, err)
			}
			theirs, keepsUp := "not measured", true
			if o.kafka {
				k, err := kafkaOnSlowDisks(ctx, r, nodes, delay, o.duration)
				if err != nil { // it is no fault of ours
					fmt.Printf("Kafka, %v, %d nodes: %v\n", delay, nodes, err)
				}
				if theirs = "no topic"; k != nil && len(k.created) > 0 {
					theirs = fmt.Sprintf("%d ms", rig.Median(k.created).Milliseconds())
					keepsUp = rig.Median(ours.created) <= worse*rig.Median(k.created)
				}
			}
			report.Row(columns, delay.String(), n, report.Check(fmt.Sprintf("%d ms", rig.Median(ours.created).Milliseconds()), keepsUp), theirs,
				report.Check(strconv.Itoa(lost), lost == 0), report.Check(strconv.Itoa(len(ours.errors)), len(ours.errors) == 0))
			fmt.Printf("   %d records, %d commits\n", ours.records, ours.commits)
			for i, e := range ours.errors {
				if i < 5 {
					fmt.Println("  ", e)
				}
			}
		}
	}
	return nil
}

func chronikOnSlowDisks(ctx context.Context, r *rig.Rig, nodes int, delay, duration time.Duration) (w *work, leadersLost int, err error) {
	dir := filepath.Join(r.Dir, fmt.Sprintf("slow-%v-%d", delay, nodes))
	cl, err := proctest.New(proctest.Config{Bin: r.Bin, Dir: dir, Nodes: nodes, Wrap: rig.DelayFlushes(delay)})
	if err != nil {
		return nil, 0, err
	}
	defer cl.Kill()
	if err := cl.Start(); err != nil {
		return nil, 0, err
	}
	patience, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if err := cl.WaitReady(patience); err != nil {
		return nil, 0, err
	}
	before, err := leaderEpoch(ctx, cl.Bootstrap())
	if err != nil {
		return nil, 0, err
	}
	if w, err = doWork(ctx, cl.Bootstrap(), duration); err != nil {
		return nil, 0, err
	}
	after, err := leaderEpoch(ctx, cl.Bootstrap())
	return w, int(after - before), err
}

// kafkaOnSlowDisks makes the disks slow once Kafka serves: several nodes elect no controller before that if a flush takes 400 ms.
func kafkaOnSlowDisks(ctx context.Context, r *rig.Rig, nodes int, delay, duration time.Duration) (*work, error) {
	patience, cancel := context.WithTimeout(ctx, 3*time.Minute+duration)
	defer cancel()
	k, err := r.Kafka(patience, nodes, delay)
	if err != nil {
		return nil, err
	}
	defer k.Stop()
	if err := k.SlowDown(); err != nil {
		return nil, err
	}
	return doWork(patience, k.Bootstrap, duration/2) // for the creations alone, of which there are as many
}
