package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/test/harness/cutover"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// twoClusters selects mirrorSchedule for all seeds.
var twoClusters = os.Getenv("TEST_MIRROR") != ""

// stepWithin is how long a step of the drill may take after its faults have ended.
const stepWithin = 90 * time.Second

func TestFailoverAndFailbackUnderFaults(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) { mirrorSchedule(t, 1, 14*time.Second) })
}

// mirrorSchedule runs one seed of a drill. Faults hit both clusters and their link, and are healed between the steps.
func mirrorSchedule(t *testing.T, seed uint64, duration time.Duration) {
	rng := rand.New(rand.NewPCG(seed, 1))
	events := &timeline{t: t, began: time.Now()}
	east := newSite(t, "east", nil, rng, events)
	defer east.Close()
	west := newSite(t, "west", east.Cluster, rng, events)
	defer west.Close()
	defer events.log()
	east.mirrors(west)
	west.mirrors(east)
	sites := []*site{east, west}
	look := func() bool { return east.look(t) && west.look(t) }
	east.Start()
	west.Start()
	awaitAll(t, east.Cluster, "formation")
	awaitAll(t, west.Cluster, "formation")

	period := duration / cutover.DisturbedSteps
	drill := cutover.New(east.forDrill(), west.forDrill(), cutover.Options{Seed: seed, Period: period, Pace: 80 * time.Millisecond})
	defer drill.Close()
	longest := []int{300, 1500}[rng.IntN(2)] // pause between two faults, in milliseconds
	east.faults.moves, west.faults.moves = drill.Moves, drill.Moves
	steps := drill.Steps()
	for i, step := range steps {
		if i == len(steps)-1 {
			east.corruptAndRepair(t, events)
			west.corruptAndRepair(t, events)
		}
		events.add("STEP: " + step.Name)
		running := startStep(step)
		for began := time.Now(); step.Disturbed && time.Since(began) < period && !t.Failed(); {
			e := sites[rng.IntN(2)].faults.next()
			events.add(e.name)
			e.do()
			for end := time.Now().Add(time.Duration(50+rng.IntN(longest)) * time.Millisecond); time.Now().Before(end) && look(); {
				time.Sleep(min(time.Until(end), 100*time.Millisecond))
			}
		}
		if step.Disturbed {
			events.add("heal everything, start all")
			east.faults.repair()
			west.faults.repair()
		}
		if err := running.await(look); err != nil {
			t.Errorf("%s: %v", step.Name, err)
		}
		if t.Failed() {
			return
		}
	}
	events.add(drill.String())
	for _, s := range sites {
		s.invariants.settled(t)
		s.replicas.awaitRepairs(t)
		s.replicas.equal(t)
	}
}

// runningStep is a step of the drill in its own goroutine.
type runningStep struct {
	cancel context.CancelFunc
	result chan error
}

func startStep(step cutover.Step) runningStep {
	ctx, cancel := context.WithCancel(context.Background())
	s := runningStep{cancel, make(chan error)}
	go func() { s.result <- step.Run(ctx) }()
	return s
}

// await calls look until the step ends. It cancels the step if look returns false, or after stepWithin.
func (s runningStep) await(look func() bool) error {
	defer s.cancel()
	for began := time.Now(); ; {
		select {
		case err := <-s.result:
			return err
		case <-time.After(100 * time.Millisecond):
			if !look() || time.Since(began) > stepWithin {
				s.cancel()
				return <-s.result
			}
		}
	}
}

// site is one of two clusters, with its faults and its checkers.
type site struct {
	*testcluster.Cluster
	name       string
	source     *site
	faults     *plan
	invariants *invariants
	replicas   *replicas
	configured map[*node.Node]bool
}

func newSite(t *testing.T, name string, beside *testcluster.Cluster, rng *rand.Rand, events *timeline) *site {
	c := testcluster.New(t, testcluster.Options{
		Nodes: 3, Prefix: name, Beside: beside, Rand: rand.New(rand.NewPCG(rng.Uint64(), 2)),
		Latency: time.Duration(50+rng.IntN(2000)) * time.Microsecond,
		Flush:   time.Duration(rng.IntN(5000)) * time.Microsecond, RaftWrite: time.Duration(rng.IntN(5000)) * time.Microsecond,
		Properties: map[string]string{
			"raft.snapshot.threshold":      strconv.Itoa(20 + rng.IntN(200)),
			"raft.trailing.logs":           strconv.Itoa(10 + rng.IntN(50)),
			"raft.snapshot.interval.ms":    "1000",
			"offsets.topic.num.partitions": "1",
			"log.cleaner.backoff.ms":       "500",
			"min.insync.replicas":          "2",

			"transaction.state.log.num.partitions":    "1",
			"replica.lag.time.max.ms":                 []string{"500", "2000", "10000"}[rng.IntN(3)],
			"replica.fetch.max.bytes":                 []string{"1000", "1048576"}[rng.IntN(2)],
			"leader.imbalance.check.interval.seconds": strconv.Itoa(1 + rng.IntN(10)),
		},
	})
	s := &site{
		Cluster: c, name: name, invariants: newInvariants(c), replicas: newReplicas(c, func(string) bool { return false }),
		configured: map[*node.Node]bool{},
	}
	s.invariants.supervise = func() { restartEnded(t, c, events) }
	s.faults = newPlan(rng, c, &history.Workload{}, nil, func(n *testcluster.Node) {
		if err := n.Stop(); err != nil {
			events.add(fmt.Sprintf("the stop of %s: %v", n.Name, err))
		}
	})
	s.faults.include(mirrorFaults)
	s.faults.corrupted = s.replicas.corrupted
	if rng.IntN(3) == 0 {
		s.faults.older = &olderDisk{node: c.Nodes[rng.IntN(len(c.Nodes))]}
	}
	return s
}

func (s *site) mirrors(source *site) { s.source, s.faults.remote = source, source.Cluster }

func (s *site) forDrill() cutover.Site {
	return cutover.Site{Name: s.name, Client: func(opts ...kgo.Opt) *kgo.Client { return s.Client(clientHost, opts...) }}
}

// look checks the invariants. It also gives each new process the source's file, which a crash may have lost.
func (s *site) look(t *testing.T) bool {
	for _, n := range s.Nodes {
		if process := n.Node(); process != nil && !s.configured[process] {
			s.configured[process] = true
			n.WriteFile("/etc/chronik/mirrors/"+s.source.name+".properties", []byte("bootstrap.servers="+strings.Join(s.source.Bootstrap(), ",")))
		}
	}
	s.invariants.check(t)
	s.replicas.check(t)
	s.invariants.supervise()
	return !t.Failed()
}

// corruptAndRepair corrupts batches of a healthy site until a repair follows, since a seed may never draw that fault.
// Then it waits until all batches that the seed has corrupted are intact.
func (s *site) corruptAndRepair(t *testing.T, events *timeline) {
	repairs := func() float64 { return s.Counter("chronik_log_repaired_ranges_total") }
	for draw, repaired := 0, false; !repaired; draw++ {
		if draw == maxDraws {
			t.Fatalf("%s has repaired nothing after %d corruptions", s.name, draw)
		}
		s.invariants.settled(t)
		e := s.faults.corrupt(s.Nodes[draw%len(s.Nodes)])
		events.add(e.name)
		before := repairs()
		e.do()
		repaired = soon(func() bool { return s.look(t) && repairs() > before })
	}
	s.invariants.settled(t)
	s.replicas.awaitRepairs(t)
	events.add(fmt.Sprintf("%s has intact batches again in %d corrupted partitions", s.name, len(s.replicas.corrupted)))
}

var mirrorFaults = []faultKind{
	{8, false, (*plan).corrupt, causesRepairs},
	{3, false, (*plan).goBack, losesNewFiles},
	{3, false, (*plan).loseDisk, losesNewFiles},
	{6, false, (*plan).cutClusters, nil},
	{4, false, (*plan).cutRemote, nil},
	{4, false, (*plan).resetRemote, nil},
	{4, false, (*plan).slowRemote, nil},
}

func (p *plan) cutClusters(*testcluster.Node) event {
	return event{"cut the link between the clusters", func() {
		for _, a := range p.c.Nodes {
			for _, b := range p.remote.Nodes {
				p.c.Net.Between(a.Name, b.Name, vnet.Cut)
			}
		}
	}}
}

func (p *plan) cutRemote(a *testcluster.Node) event {
	b := p.remote.Nodes[p.rng.IntN(len(p.remote.Nodes))]
	return event{fmt.Sprintf("cut %s -> %s", a.Name, b.Name), func() { p.c.Net.SetLink(a.Name, b.Name, vnet.Cut) }}
}

func (p *plan) resetRemote(a *testcluster.Node) event {
	return event{fmt.Sprintf("reset %s <-> the other cluster", a.Name), func() {
		for _, b := range p.remote.Nodes {
			p.c.Net.Between(a.Name, b.Name, vnet.Reset)
			p.c.Net.Between(a.Name, b.Name, vnet.Up)
		}
	}}
}

func (p *plan) slowRemote(a *testcluster.Node) event {
	d := time.Duration(1+p.rng.IntN(800)) * time.Millisecond
	return event{fmt.Sprintf("slow %s -> the other cluster: %v", a.Name, d), func() {
		for _, b := range p.remote.Nodes {
			p.c.Slow(a.Name, b.Name, d)
		}
	}}
}
