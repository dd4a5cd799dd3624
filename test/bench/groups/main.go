// Command groups measures how a large consumer group forms on one node, beside Apache Kafka.
//
//	make bench-groups
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	members    = 500
	partitions = 5000
	topic      = "events"
)

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	rounds := flag.Int("rounds", 3, "rounds after the warm-up")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, max(1, *rounds), *page); err != nil {
		fmt.Fprintln(os.Stderr, "groups:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, rounds int, page string) error {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(10+2*rounds)*time.Minute)
	defer cancel()
	r, err := rig.New(ctx, bin)
	if err != nil {
		return err
	}
	defer r.Close()
	report := rig.NewReport("bench-groups")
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
	if err := measure(ctx, rounds, ours, theirs); err != nil {
		return err
	}
	compare := func(what string, a, b []float64, limit float64) {
		x, y := rig.Median(a), rig.Median(b)
		report.Limit(what+", Chronik / Kafka", fmt.Sprintf("%.2f (%.3g / %.3g s)", x/y, x, y), fmt.Sprint("below ", limit), x/y < limit)
	}
	compare("Time until the group is stable", ours.seconds, theirs.seconds, 1.2)
	compare("Broker CPU meanwhile", ours.cpu, theirs.cpu, 1)
	mib := slices.Max(ours.heap) / (1 << 20)
	report.Limit("Growth of Chronik's live heap, largest round", fmt.Sprintf("%.1f MiB", mib), "at most 32 MiB", mib <= 32)
	report.Caption("Kafka is version " + kafka.Version + ".")
	return report.Finish(page)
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
