package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/testutil/cputime"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// TestSchedules runs seeds: TEST_SEEDS=N or A-B, or TEST_SEED=N, TEST_TIMES times each. A schedule makes faults for 30 seconds of fake time, with -short for
// 10, or for TEST_SECONDS. A seed does not fix the order in which goroutines run, so a red one is run again, to tell how often it is red.
func TestSchedules(t *testing.T) {
	first, last, times, duration := 1, defaultSeeds, 1, defaultDuration
	if testing.Short() {
		last, duration = 3, 10*time.Second
	}
	if s := os.Getenv("TEST_SECONDS"); s != "" {
		duration = time.Duration(number(t, s)) * time.Second
	}
	if s := os.Getenv("TEST_SEEDS"); s != "" {
		if from, to, ok := strings.Cut(s, "-"); ok {
			first, s = number(t, from), to
		}
		last = number(t, s)
	}
	if s := os.Getenv("TEST_SEED"); s != "" {
		first = number(t, s)
		last = first
	}
	if s := os.Getenv("TEST_TIMES"); s != "" {
		times = number(t, s)
	}
	var mu sync.Mutex
	runs, red := map[int]int{}, map[int]int{} // by seed
	before, reachedBefore := cputime.Used(), invariant.Reached()
	t.Cleanup(func() {
		all := 0
		for _, n := range runs {
			all += n
		}
		fmt.Printf("%d seeds, %.1f CPU-seconds each\n", all, (cputime.Used()-before).Seconds()/float64(max(1, all)))
		if !twoClusters {
			run := extent{seeds: len(runs), hasDefault: duration >= defaultDuration}
			for seed := 1; seed <= defaultSeeds; seed++ {
				run.hasDefault = run.hasDefault && runs[seed] > 0
			}
			checkSituations(t, run, reachedBefore)
			totals.check(t, run)
		}
		for _, seed := range slices.Sorted(maps.Keys(red)) {
			fmt.Printf("seed %d was red %d of %d times; to run it again: TEST_SEED=%d TEST_TIMES=%d make sim\n", seed, red[seed], runs[seed], seed, timesOfRed)
		}
	})
	// run runs a seed once, and reports whether it is to be run again.
	run := func(t *testing.T, seed int) (again bool) {
		green := t.Run("run", func(t *testing.T) {
			if twoClusters {
				testcluster.Bubble(t, func(t *testing.T) { mirrorSchedule(t, uint64(seed), duration) })
				return
			}
			testcluster.Bubble(t, func(t *testing.T) { schedule(t, uint64(seed), duration) })
			if changesNodes(seed) && !registryOnly {
				testcluster.Bubble(t, func(t *testing.T) { nodeSchedule(t, uint64(seed), duration) })
			}
		})
		mu.Lock()
		defer mu.Unlock()
		runs[seed]++
		if !green {
			red[seed]++
		}
		return times == 1 && red[seed] > 0 && runs[seed] < timesOfRed && len(red) <= fewRed
	}
	for seed := first; seed <= last; seed++ {
		for range times {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				t.Parallel()
				for again := true; again; {
					again = run(t, seed)
				}
			})
		}
	}
}

const (
	defaultSeeds    = 4
	defaultDuration = 30 * time.Second

	timesOfRed = 20 // how often a red seed is run
	fewRed     = 3  // if more seeds are red, the fault is easy to meet, and none is run again
)

func number(t *testing.T, s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// topicKinds draws the topics of a schedule. One always has three replicas and the settings that a topic gets by itself.
func topicKinds(rng *rand.Rand) []history.Kind {
	kinds := []history.Kind{{Replicas: 3}}
	for _, some := range [][]history.Kind{
		{{Replicas: 1}, {Replicas: 2}, {Replicas: 2, MinISR: 2}, {Replicas: 3, MinISR: 1}},
		{{Replicas: 1, Moves: true}, {Replicas: 3, Moves: true}, {Replicas: 3, Caching: true}, {Replicas: 2, Caching: true}, {Replicas: 1, Caching: true}},
		{{Replicas: 3, Trims: true}, {Replicas: 3, Trims: true, Moves: true}, {Replicas: 2, Trims: true}},
	} {
		kinds = append(kinds, some[rng.IntN(len(some))])
	}
	return kinds
}

// sturdyKinds are topics of which every acknowledged record is on two disks.
var sturdyKinds = []history.Kind{{Replicas: 3}, {Replicas: 2, MinISR: 2}, {Replicas: 3, Trims: true}}

// schedule runs one seed: a cluster under load, with faults. Then it heals all faults and reads the acknowledged records back.
func schedule(t *testing.T, seed uint64, duration time.Duration) {
	rng := rand.New(rand.NewPCG(seed, 1))
	store := newStoreSchedule(seed)
	defer store.Heal()
	c := testcluster.New(t, testcluster.Options{
		FromZero: seed%2 == 0, SharedPeers: seed%4 < 2, Store: store, Drives: drivesOf(seed), Racks: zonesOf(seed),
		Nodes: 3, Latency: time.Duration(50+rng.IntN(2000)) * time.Microsecond, Rand: rand.New(rand.NewPCG(seed, 2)),
		Flush: time.Duration(rng.IntN(5000)) * time.Microsecond, RaftWrite: time.Duration(rng.IntN(5000)) * time.Microsecond,
		Properties: history.WithGroupProperties(history.WithTierProperties(map[string]string{
			"log.segment.bytes":            strconv.Itoa(1<<20 + rng.IntN(1<<20)),
			"raft.snapshot.threshold":      strconv.Itoa(20 + rng.IntN(200)),
			"raft.trailing.logs":           strconv.Itoa(10 + rng.IntN(50)),
			"raft.snapshot.interval.ms":    "1000",
			"offsets.topic.num.partitions": "4",
			"log.cleaner.backoff.ms":       "500",
			"registry.listeners":           history.RegistryListener,
			"zone.relay.linger.ms":         history.RelayLinger,

			"transaction.state.log.num.partitions": "2",

			"replica.lag.time.max.ms":                 []string{"500", "2000", "10000"}[rng.IntN(3)],
			"replica.fetch.max.bytes":                 []string{"1000", "20000", "1048576"}[rng.IntN(3)],
			"leader.imbalance.check.interval.seconds": strconv.Itoa(1 + rng.IntN(10)),
			"log.roll.ms":                             strconv.Itoa(1000 + rng.IntN(20_000)),

			"replace.disk.auto":                        strconv.FormatBool(seed%4 < 2 || drivesOf(seed) > 0),
			"follower.fetch.last.tiered.offset.enable": strconv.FormatBool(seed%3 == 0),
		}, "file:///store")),
	})
	defer c.Close()
	events := &timeline{t: t, began: time.Now()}
	defer events.log()

	drill := newRestoreDrill(seed, c, store.Store)
	c.Start()
	awaitAll(t, c, "formation")
	cutOneLink(t, c, seed, events)
	deleted := startDeletedKeys(t, c)
	defer deleted.end()
	kinds, older := topicKinds(rng), (*olderDisk)(nil)
	if rng.IntN(4) <= drivesOf(seed)/2 {
		kinds, older = sturdyKinds, &olderDisk{node: c.Nodes[rng.IntN(len(c.Nodes))], soon: rng.IntN(2) == 0}
		if older.soon { // records that were deleted since the copy may be back
			kinds = kinds[:2]
		}
	}
	w := &history.Workload{
		Run: fmt.Sprintf("s%d", seed), Pace: 40 * time.Millisecond, Tails: 1, Members: 3, Kinds: store.tier(kinds), Partitions: 3, FlushWithin: flushWithin,
		PollOffsets: true, Transactions: true, Groups: true, Queue: true, Table: drill.enabled, Registry: registryOf(c),
		QueueWaits: seed%2 == 1 || os.Getenv("TEST_QUEUE_WAITS") == "1", Clients: clientsOf(c),
	}
	if registryOnly {
		w.ReduceToRegistry(kinds[:1])
		w.Partitions = 1
	}
	inv, reps := newInvariants(c), newReplicas(c, w.Lossy)
	inv.supervise = func() { restartEnded(t, c, events) }
	load := startLoad(w)
	defer load.end()
	stopSwitching := switchRelay(w, seed)
	defer stopSwitching()
	mover := newMover(c, w)
	defer mover.end()
	faults := newPlan(rng, c, w, mover, func(n *testcluster.Node) {
		if err := n.Stop(); err != nil {
			events.add(fmt.Sprintf("the stop of %s: %v", n.Name, err))
		}
	})
	faults.older, mover.keepsMinISR = older, older != nil
	if faults.drives != nil && older != nil {
		faults.older, faults.drives.replaceable = nil, older.node
	}
	faults.corrupted = reps.corrupted
	epochs := newAsker(c, seed)
	defer epochs.close()
	drill.plan(duration)
	look := func() bool {
		inv.check(t)
		reps.check(t)
		epochs.check(t)
		deleted.check(t)
		store.check(t, c)
		drill.step(t, events)
		inv.supervise()
		return !t.Failed()
	}

	start := time.Now()
	for time.Since(start) < quietTime {
		time.Sleep(100 * time.Millisecond)
		if !look() {
			return
		}
	}
	longest := []int{300, 2500}[rng.IntN(2)] // pause between two faults, in milliseconds
	began := time.Now()
	for time.Since(began) < duration {
		e := faults.next()
		events.add(e.name)
		e.do()
		// A random pause, so that the faults are not in step with the load.
		time.Sleep(time.Duration(rng.IntN(50_000)) * time.Microsecond)
		for pause := time.Duration(50+rng.IntN(longest)) * time.Millisecond; pause > 0; pause -= 50 * time.Millisecond {
			time.Sleep(50 * time.Millisecond)
			store.step(events)
			faults.moveBetweenDrives()
			if !look() {
				return
			}
		}
	}

	events.add("heal everything, start all")
	faults.repair()
	store.Heal()
	w.CalmGroups()
	w.DrainQueue()
	healed := time.Now()
	inv.settled(t)
	for silent := w.Silent(healed, time.Now()); len(silent) > 0; silent = w.Silent(healed, time.Now()) {
		if time.Since(healed) > writableWithin {
			t.Errorf("%v after the end of all faults, no record was acknowledged by %v", writableWithin, silent)
			break
		}
		time.Sleep(100 * time.Millisecond)
		if !look() {
			return
		}
	}
	events.add("every partition takes records")
	if w.Transactions && !awaitCommit(t, w, healed, look) || w.Groups && !awaitStableGroups(t, w, look) || w.Queue && !awaitEmptyQueue(t, w, look) {
		return
	}
	drill.await(t, events)
	stopSwitching()
	load.end()
	deleted.end()
	mover.end()
	w.Void(t.Errorf, start, began, healed)

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s, err := w.Check(ctx, c.Bootstrap())
	events.add(s.String())
	totals.add(s)
	if err != nil {
		t.Errorf("reading back: %v", err)
	}
	if err == nil && w.PollOffsets && s.Polls == 0 {
		t.Error("void: no poll of the committed offset succeeded")
	}
	for _, wrong := range s.Wrong {
		t.Error(wrong)
	}
	inv.settled(t)
	faults.checkDrives(t, events)
	reps.awaitRepairs(t)
	reps.equal(t)
	deleted.checkNow(t)
	store.awaitSweep(t, c)
	events.add(fmt.Sprintf("%d batches compared, and answers: %v", reps.checked, epochs.judged))
	c.Kill() // an idle cluster would cost CPU time
	drill.restore(t, w, events)
}

const (
	// quietTime is how long the load runs before the first fault.
	quietTime = time.Second
	// writableWithin is how long it may take after the end of all faults until every partition has taken a record.
	writableWithin = 30 * time.Second
	// flushWithin is how long a record may stay in the memory of a node with write.caching, however slow its disk is, or after that has failed.
	flushWithin = 15 * time.Second
)

// awaitEmptyQueue waits until the lag of the workload's queue is 0. It calls look meanwhile, and returns false if
// the test has failed.
func awaitEmptyQueue(t *testing.T, w *history.Workload, look func() bool) bool {
	for began := time.Now(); w.QueueBacklog() != nil && look(); time.Sleep(100 * time.Millisecond) {
		w.DrainQueue() // the queue may have started only after the faults
		if time.Since(began) > writableWithin {
			t.Errorf("the queue is not empty %v after the end of all faults: %v", writableWithin, w.QueueBacklog())
		}
	}
	return !t.Failed()
}

// clientsOf returns a Workload's source of clients.
func clientsOf(c *testcluster.Cluster) func([]string, ...kgo.Opt) *kgo.Client {
	return func(addrs []string, opts ...kgo.Opt) *kgo.Client {
		if addrs != nil {
			opts = append([]kgo.Opt{kgo.SeedBrokers(addrs...)}, opts...)
		}
		return c.Client(clientHost, opts...)
	}
}

// load is a workload that runs.
type load struct {
	stop context.CancelFunc
	done chan struct{}
}

func startLoad(w *history.Workload) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{cancel, make(chan struct{})}
	go func() {
		defer close(l.done)
		w.Load(ctx)
	}()
	return l
}

func (l *load) end() {
	l.stop()
	<-l.done
}

// restartEnded restarts nodes that have ended by themselves, as a supervisor would. They end after a stall or
// a failure of the disk, which a restart heals.
func restartEnded(t *testing.T, c *testcluster.Cluster, s *timeline) {
	for _, n := range c.Nodes {
		select {
		case <-n.Ended():
			s.add(fmt.Sprintf("%s ended: %v; started again", n.Name, n.Err()))
			if n.Err() == nil {
				t.Errorf("%s ended without an error and without having been stopped", n.Name)
			}
			n.Kill()
			n.Start()
		default:
		}
	}
}

func awaitAll(t *testing.T, c *testcluster.Cluster, after string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.AwaitReady(ctx); err != nil {
		t.Fatalf("after %s: %v", after, err)
	}
}

// timeline collects the events of a schedule. It logs them if the seed has failed.
type timeline struct {
	t     *testing.T
	began time.Time
	lines []string
}

func (s *timeline) add(what string) {
	s.lines = append(s.lines, fmt.Sprintf("%8.3f s  %s", time.Since(s.began).Seconds(), what))
}

func (s *timeline) log() {
	if s.t.Failed() || testing.Verbose() {
		s.t.Logf("what happened:\n%s", strings.Join(s.lines, "\n"))
	}
}
