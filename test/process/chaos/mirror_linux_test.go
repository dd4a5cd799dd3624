//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/cutover"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// twoClusters selects mirrorSchedule for all seeds.
var twoClusters = os.Getenv("TEST_MIRROR") != ""

// delayedRequestTime exceeds the timeout of the admin client's requests.
const delayedRequestTime = 20 * time.Second

// mirrorSchedule runs one seed of a drill. Each round of faults hits one of the clusters, and often their link too.
func mirrorSchedule(t *testing.T, seed int, duration time.Duration) {
	rng := rand.New(rand.NewPCG(uint64(seed), 1))
	sources := t.TempDir()
	settings := map[string]string{
		"mirror.source.dir":            sources,
		"offsets.topic.num.partitions": "2",
		"log.cleaner.backoff.ms":       "500",
		"min.insync.replicas":          "2",
		"replica.lag.time.max.ms":      []string{"500", "2000", "10000"}[rng.IntN(3)],

		"transaction.state.log.num.partitions": "2",
	}
	east := newMachines(t, fmt.Sprintf("east-%d", seed), settings)
	west := startOn(t, east.Beside, fmt.Sprintf("west-%d", seed), nodes, settings)
	events := &timeline{t: t, began: time.Now()}
	period := duration / cutover.DisturbedSteps
	drill := cutover.New(east.site(t, "east", sources), west.site(t, "west", sources),
		cutover.Options{Seed: uint64(seed), Period: period, Pace: 20 * time.Millisecond})
	defer drill.Close()

	steps := drill.Steps()
	for i, step := range steps {
		if i == len(steps)-1 {
			// A reassignment that a fault has delayed may still arrive, so the final one is repeated after its timeout.
			time.Sleep(delayedRequestTime)
			ctx, cancel := context.WithTimeout(t.Context(), settleTime)
			err := steps[i-1].Run(ctx)
			cancel()
			if err != nil {
				t.Fatalf("%s again: %v", steps[i-1].Name, err)
			}
			east.corruptAndRepair(t, rng, events, cutover.Topics()[0])
			west.corruptAndRepair(t, rng, events, cutover.Topics()[0])
		}
		events.add("STEP: %s", step.Name)
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() { result <- step.Run(ctx) }()
		for began := time.Now(); step.Disturbed && time.Since(began) < period; {
			disturbPair(t, rng, events, east, west)
		}
		timeout := time.AfterFunc(2*settleTime, cancel)
		for ; len(result) == 0; time.Sleep(100 * time.Millisecond) {
			east.supervise(t)
			west.supervise(t)
		}
		timeout.Stop()
		cancel()
		if err := <-result; err != nil {
			t.Fatalf("%s: %v\neast:\n%swest:\n%s", step.Name, err, east.state(), west.state())
		}
	}
	events.add("%v", drill)
	for _, m := range []*machines{east, west} {
		m.inSync(t, events)
		for _, n := range m.Nodes {
			if err := n.Stop(); err != nil {
				t.Errorf("node %d: its stop: %v", n.ID, err)
			}
		}
		m.sameLogs(t, cutover.Topics())
	}
}

// site writes the file with which the other cluster reaches this one.
func (m *machines) site(t *testing.T, name, sources string) cutover.Site {
	m.load = &history.Workload{}
	properties := "bootstrap.servers=" + strings.Join(m.Bootstrap(), ",")
	if err := os.WriteFile(filepath.Join(sources, name+".properties"), []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	return cutover.Site{Name: name, Client: func(opts ...kgo.Opt) *kgo.Client { return m.client(nil, opts...) }}
}

func disturbPair(t *testing.T, rng *rand.Rand, events *timeline, east, west *machines) {
	m, other := east, west
	if rng.IntN(2) == 0 {
		m, other = west, east
	}
	events.add("faults at the hosts from %d on", m.Host(m.Nodes[0]))
	if rng.IntN(3) == 0 {
		m.victim().Kill9()
		m.corrupt(t, rng, events, cutover.Topics()[0])
	}
	from := m.Nodes[:[]int{0, 0, 1, nodes}[rng.IntN(4)]]
	var undo []func() error
	for _, a := range from {
		events.add("node %d: cut from the other cluster", a.ID)
		for _, b := range other.Nodes {
			heal, err := m.Net.Cut(m.Host(a), other.Host(b))
			if err != nil {
				t.Fatal(err)
			}
			undo = append(undo, heal)
		}
	}
	m.round(t, rng, events)
	other.supervise(t)
	for _, heal := range undo {
		if err := heal(); err != nil {
			t.Fatal(err)
		}
	}
}
