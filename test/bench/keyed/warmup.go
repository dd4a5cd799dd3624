package keyed

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	// settleWindow is the number of passes whose median is compared with the median of the passes before them.
	settleWindow = 3
	// stillFalling is the ratio of those medians below which the warm-up continues.
	stillFalling = 0.97
)

// warmUpKafka repeats loads that leave the JVMs enough CPU time to compile their code, until their p50 and CPU have
// stopped falling.
func (b *bench) warmUpKafka(ctx context.Context) error {
	trials := []trial{{b.kafka, light}, {b.kafka, oneAtATime}, {b.kafka, secure}, {b.kafka, typical}}
	for _, t := range trials {
		if err := b.prepare(ctx, t); err != nil {
			return err
		}
	}
	passes := make([][]figures, len(trials))
	start := time.Now()
	for time.Since(start) < b.warmUp || !settled(passes[0]) || !settled(passes[1]) {
		for i, t := range trials {
			f, err := b.measure(ctx, t)
			if err != nil {
				return fmt.Errorf("warm up Kafka: %w", err)
			}
			passes[i] = append(passes[i], f)
		}
	}
	first, last := passes[0][0], passes[0][len(passes[0])-1]
	b.Report.Caption(fmt.Sprintf("Kafka warmed up for %.0f s. At 1 MB/s, it went from %.0f to %.0f CPU-s/GB, and from a p50 of %.1f to %.1f ms.",
		time.Since(start).Seconds(), first[cpu], last[cpu], first[p50], last[p50]))
	return nil
}

// settled reports whether p50 and CPU have stopped falling.
func settled(passes []figures) bool {
	if len(passes) < 2*settleWindow {
		return false
	}
	passes = passes[len(passes)-2*settleWindow:]
	for _, index := range []int{p50, cpu} {
		values := column(passes, index)
		if rig.Median(values[settleWindow:]) < stillFalling*rig.Median(values[:settleWindow]) {
			return false
		}
	}
	return true
}
