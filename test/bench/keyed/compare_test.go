package keyed

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const recorded = "<!-- bench keyed: begin -->\n`make bench NAME=keyed`, Chronik 1.0.0, 2026-12-28: %d cores, Linux 7.\n" + `
| Load | Broker | p50 ms | CPU-s/GB |
|---|---|---|---|
| 12 partitions, 1 MB/s | Chronik | 10 | 100 |
| 12 partitions, 1 MB/s | Kafka | 20 | 400 |
<!-- bench keyed: end -->
`

func newBench(t *testing.T) *bench {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bin, page := filepath.Join(t.TempDir(), "server"), filepath.Join(t.TempDir(), "page.md")
	check(os.WriteFile(bin, []byte("#!/bin/sh\necho {}\n"), 0o755))
	check(os.WriteFile(page, fmt.Appendf(nil, recorded, runtime.NumCPU()), 0o644))
	origin, err := rig.NewOrigin("keyed", bin, new(flag.FlagSet))
	check(err)
	report, err := rig.NewReport(origin, page, io.Discard)
	check(err)
	return &bench{
		Run:  &rig.Run{Report: report},
		ours: &rig.Broker{Name: "Chronik"}, baseline: &rig.Broker{Name: "Baseline"}, kafka: &rig.Broker{Name: "Kafka"},
	}
}

func TestRegressionsOfALoad(t *testing.T) {
	rounds := func(latency, cost float64) []figures {
		f := figures{p50: latency, cpu: cost, diskWrites: 1}
		return []figures{f, f, f}
	}
	for _, c := range []struct {
		name            string
		baseline, kafka []figures
		failure         string
	}{
		{"as recorded", rounds(10, 100), rounds(20, 400), ""},
		{"Kafka queues less", rounds(10, 100), rounds(5, 400), ""},
		{"a smaller lead in CPU", rounds(10, 100), rounds(20, 200), "CPU-s/GB relative to Kafka"},
		{"a faster baseline", rounds(8, 100), rounds(20, 400), "p50 ms, relative to the baseline"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBench(t)
			b.relate(light, trial{}, map[trial][]figures{
				{b.ours, light}: rounds(10, 100), {b.baseline, light}: c.baseline, {b.kafka, light}: c.kafka,
			})
			b.reportRatios()
			err := b.Report.Finish(rig.Policy{})
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Errorf("got the error %v, want %q", err, c.failure)
			}
		})
	}
}

func TestWarmUpEndsWhenBothFiguresStopFalling(t *testing.T) {
	flat, falling := []float64{90, 10, 11, 10, 10, 9, 10}, []float64{90, 12, 11, 11, 10, 12, 10}
	for _, c := range []struct {
		latency, cost []float64
		want          bool
	}{{flat, flat, true}, {falling, flat, false}, {flat, falling, false}, {flat[2:], flat[2:], false}} {
		var passes []figures
		for i := range c.latency {
			passes = append(passes, figures{p50: c.latency[i], cpu: c.cost[i]})
		}
		if got := settled(passes); got != c.want {
			t.Errorf("p50 %v and CPU %v: settled is %v", c.latency, c.cost, got)
		}
	}
}
