// Package groups measures how a large consumer group forms on one node, beside Apache Kafka.
package groups

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	members    = 500
	partitions = 5000
	topic      = "events"
)

// Define returns the benchmark, which has no flags of its own.
func Define(*flag.FlagSet) rig.Benchmark { return run }

func run(ctx context.Context, r *rig.Run) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(10+2*r.Rounds)*time.Minute)
	defer cancel()
	chronik, err := r.Cluster(ctx, 1)
	if err != nil {
		return err
	}
	defer chronik.Stop()
	kafka, err := r.Kafka(ctx, 1, 0)
	if err != nil {
		return err
	}
	defer kafka.Stop()

	ours, theirs := &subject{Broker: chronik}, &subject{Broker: kafka.Broker}
	if err := measure(ctx, r.Rounds, ours, theirs); err != nil {
		return err
	}
	r.Report.Ratio("Time until the group is stable, Chronik / Kafka", rig.Ratio{Of: ours.seconds, To: theirs.seconds, Unit: "s"})
	r.Report.Ratio("Broker CPU meanwhile, Chronik / Kafka", rig.Ratio{Of: ours.cpu, To: theirs.cpu, Unit: "s"})
	mib := rig.Each(ours.heap, func(bytes float64) float64 { return bytes / (1 << 20) })
	r.Report.Amount("Growth of Chronik's live heap, largest round", fmt.Sprintf("%.1f MiB", slices.Max(mib)), mib...)
	r.Report.Caption("Kafka is version " + rig.KafkaVersion + ".")
	return nil
}

// subject is a broker with its results, one for each round.
type subject struct {
	*rig.Broker
	seconds, cpu, heap []float64
}

func measure(ctx context.Context, rounds int, subjects ...*subject) error {
	for _, s := range subjects {
		if err := s.createTopic(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	for round := range 1 + rounds {
		for _, s := range subjects {
			if err := s.round(ctx, round); err != nil {
				return fmt.Errorf("%s: %w", s.Name, err)
			}
		}
		slices.Reverse(subjects)
	}
	return nil
}

// createTopic returns when every partition has a log, so that creating them is not measured.
func (s *subject) createTopic(ctx context.Context) error {
	k, err := s.Client()
	if err != nil {
		return err
	}
	defer k.Close()
	adm := kadm.NewClient(k)
	adm.SetTimeoutMillis(300_000)
	for _, err = adm.CreateTopic(ctx, partitions, 1, nil, topic); err == nil; err = rig.Sleep(ctx, time.Second) {
		if ends, err := adm.ListEndOffsets(ctx, topic); err == nil && ends.Error() == nil && len(ends[topic]) == partitions {
			break
		}
	}
	return err
}

// round forms and dissolves one group. Round 0 is the warm-up, which also creates the offsets topic.
func (s *subject) round(ctx context.Context, n int) error {
	before, err := s.liveHeap(ctx)
	if err != nil {
		return err
	}
	g := &group{broker: s.Broker, name: fmt.Sprint("round-", n)}
	var took time.Duration
	cpu, err := s.CPU(func() (err error) {
		took, err = g.form(ctx)
		return err
	})
	if err != nil {
		return err
	}
	after, err := s.liveHeap(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%s, round %d: stable after %v, with %v of CPU\n", s.Name, n, took, cpu)
	if n > 0 {
		s.seconds, s.cpu, s.heap = append(s.seconds, took.Seconds()), append(s.cpu, cpu.Seconds()), append(s.heap, after-before)
	}
	return g.dissolve(ctx)
}

// liveHeap returns the size of Chronik's heap after two collections, which also empty the pools. It is 0 for Kafka.
func (s *subject) liveHeap(ctx context.Context) (size float64, err error) {
	if len(s.Nodes) == 0 {
		return 0, nil
	}
	var profile []byte
	for range 2 {
		if profile, err = get(ctx, fmt.Sprintf("http://%s:%d/debug/pprof/heap?gc=1&debug=1", s.Nodes[0].Host, s.Nodes[0].AdminPort)); err != nil {
			return 0, err
		}
	}
	_, rest, _ := strings.Cut(string(profile), "# HeapAlloc = ")
	if _, err := fmt.Sscan(rest, &size); err != nil {
		return 0, fmt.Errorf("no HeapAlloc in the profile %.100q: %w", profile, err)
	}
	return size, nil
}

func get(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}
