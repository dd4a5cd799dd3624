package endure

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

const relativeToKafka = "Relative to Kafka"

// slowDisks lets clusters work whose flushes all take the same time, ours and Kafka's in turn.
func (b *bench) slowDisks(ctx context.Context) error {
	columns := []string{"Flush time", "Nodes", "Topic creation", relativeToKafka, "Raft leaders lost", "Client errors"}
	for _, d := range strings.Split(b.delays, ",") {
		delay, err := time.ParseDuration(d)
		if err != nil {
			return err
		}
		for _, n := range strings.Split(b.nodes, ",") {
			nodes, err := strconv.Atoi(n)
			if err != nil {
				return err
			}
			ours, lost, err := chronikOnSlowDisks(ctx, b.Rig, nodes, delay, b.duration)
			if err != nil {
				return fmt.Errorf("%v, %d nodes: %w", delay, nodes, err)
			}
			theirs := "not measured"
			if b.kafka {
				theirs = b.compareWithKafka(ctx, ours, nodes, delay)
			}
			b.Report.Row(columns, delay.String(), n, fmt.Sprintf("%d ms", rig.Median(ours.created).Milliseconds()), theirs,
				strconv.Itoa(lost), strconv.Itoa(len(ours.errors)))
			b.Report.Verify(lost == 0, "%d nodes with flushes of %v lost %d Raft leaders", nodes, delay, lost)
			b.Report.Verify(len(ours.errors) == 0, "%d nodes with flushes of %v caused %d client errors", nodes, delay, len(ours.errors))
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

// compareWithKafka repeats the work with Kafka, and returns the cell that compares the topic creations.
func (b *bench) compareWithKafka(ctx context.Context, ours *work, nodes int, delay time.Duration) string {
	theirs, err := kafkaOnSlowDisks(ctx, b.Rig, nodes, delay, b.duration)
	if err != nil { // a failure of Kafka does not fail the run
		fmt.Printf("Kafka, %v, %d nodes: %v\n", delay, nodes, err)
	}
	if theirs == nil || len(theirs.created) == 0 {
		return "no topic"
	}
	millis := func(w *work) []float64 { return []float64{rig.Median(w.created).Seconds() * 1000} }
	ratio := rig.Ratio{Of: millis(ours), To: millis(theirs), Unit: "ms"}
	what := fmt.Sprintf("Topic creation on %d nodes with flushes of %v, relative to Kafka", nodes, delay)
	b.Report.Compare(what, ratio, b.Report.Recorded(relativeToKafka, delay.String(), strconv.Itoa(nodes)))
	return ratio.String()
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
	return doWork(patience, k.Cluster.Bootstrap(), duration/2) // for the creations alone, of which there are as many
}
