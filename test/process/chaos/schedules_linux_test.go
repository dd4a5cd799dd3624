//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// TestChaos runs seeded schedules of faults. TEST_SEEDS is how many (1), or TEST_SEED the only one, and TEST_SECONDS how long each makes faults (180).
// With TEST_FAULT there are only faults whose names contain it. TEST_LOAD=registry drops most load except that of the schema registry.
func TestChaos(t *testing.T) {
	first, last := 1, number(t, "TEST_SEEDS", 1)
	if seed := number(t, "TEST_SEED", 0); seed > 0 {
		first, last = seed, seed
	}
	duration := time.Duration(number(t, "TEST_SECONDS", 180)) * time.Second
	run := schedule
	if twoClusters {
		run = mirrorSchedule
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { run(t, seed, duration) })
	}
}

func number(t *testing.T, name string, without int) int {
	s := os.Getenv(name)
	if s == "" {
		return without
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// settleTime is how long a partition may stay without writes, or a replica out of sync, when nothing is wrong any more. It is generous, since a busy
// machine is no bug: what takes as long as that is stuck.
const settleTime = time.Minute

// lateWrites is how long partitions may take no writes before their state is noted: afterwards nothing tells what they have waited for.
const lateWrites = 5 * time.Second

// flushWithin is how long records may stay unflushed where writes are cached: until a frozen disk has thawed.
const flushWithin = 20 * time.Second

// schedule runs one seed. Its faults follow from the seed; what they meet does not.
func schedule(t *testing.T, seed int, duration time.Duration) {
	rng := rand.New(rand.NewPCG(uint64(seed), 1))
	settings := map[string]string{
		"offsets.topic.num.partitions": "4",
		"replica.lag.time.max.ms":      []string{"500", "2000", "10000"}[rng.IntN(3)],
		"log.segment.bytes":            strconv.Itoa(1 << (20 + rng.IntN(3))),
		"raft.snapshot.threshold":      strconv.Itoa(20 + rng.IntN(500)),
		"raft.trailing.logs":           strconv.Itoa(10 + rng.IntN(100)),
		"raft.snapshot.interval.ms":    "1000",
		"registry.listeners":           history.RegistryListener,

		"transaction.state.log.num.partitions": "4",
	}
	store := serveStore(t, settings)
	layOut := hosts.New
	if withDrives {
		layOut, settings["replace.disk.auto"] = hosts.NewWithDrives, "true"
	}
	if withRelay {
		layOut, settings["zone.relay.linger.ms"] = inZones(layOut), history.RelayLinger
	}
	m := startOn(t, layOut, fmt.Sprintf("seed-%d", seed), nodes, history.WithGroupProperties(history.WithBackupProperties(settings)))
	events := &timeline{t: t, began: time.Now()}
	w := &history.Workload{
		Run: fmt.Sprintf("c%d", seed), Pace: []time.Duration{2, 20, 20}[rng.IntN(3)] * time.Millisecond, TopicPace: 200 * time.Millisecond,
		Kinds: []history.Kind{
			{Replicas: 3, MinISR: 2},
			{Replicas: 3, MinISR: 2, Caching: true},
			{Replicas: 3, MinISR: 2, Tiered: true},
			{Replicas: 3, MinISR: 2, Tiered: true, Trims: true},
		},
		FlushWithin: flushWithin,
		Registry:    m.registry(),
		Tails:       1, Members: 2, PollOffsets: true, Transactions: true, Groups: true, Queue: true, QueueWaits: true,
		Table: true, Clients: m.client,
	}
	registryOnly := os.Getenv("TEST_LOAD") == "registry"
	if registryOnly {
		w.ReduceToRegistry(w.Kinds[:2])
	}
	m.load = w
	events.add("a write every %v; %v", w.Pace, settings)
	loading, stopLoad := context.WithCancel(context.Background())
	var load sync.WaitGroup
	load.Go(func() { w.Load(loading) })
	defer load.Wait()
	defer stopLoad()
	m.writable(t, w, events, "the start")

	disturbed, calm := context.WithTimeout(loading, duration)
	defer calm()
	load.Go(func() { disturbStore(disturbed, store, rand.New(rand.NewPCG(uint64(seed), 2)), events) })
	if withDrives {
		load.Go(func() { m.moveBetweenDrives(disturbed, rand.New(rand.NewPCG(uint64(seed), 4))) })
	}
	if withRelay {
		load.Go(func() { w.SwitchRelay(disturbed, rand.New(rand.NewPCG(uint64(seed), 5))) })
	}
	drill := startRestoreDrill(loading, t, store, seed, duration)
	for disturbed.Err() == nil {
		m.round(t, rng, events)
		if rng.IntN(3) > 0 {
			m.writable(t, w, events, "the faults")
		}
	}
	m.writable(t, w, events, "the last fault")
	if !registryOnly {
		m.commits(t, w)
		m.stableGroups(t, w)
		m.emptyQueue(t, w)
	}
	stopLoad()
	load.Wait()
	m.inSync(t, events)
	m.writable(t, w, events, "the end of the load") // so that what it has left on its way lies below the high watermark
	m.check(t, w, events)

	// All are gone at once, and then any two are there.
	on, err := m.powerOff(m.Nodes...)
	if err == nil {
		err = on()
	}
	if err != nil {
		t.Fatal(err)
	}
	m.off = m.Nodes[rng.IntN(nodes)]
	events.add("all are gone; start all but node %d", m.off.ID)
	m.supervise(t)
	ready(t, m.Cluster)
	events.add("ready")
	m.writable(t, w, events, "ready")
	m.off = nil
	start(t, m.Cluster)
	m.inSync(t, events)
	m.writable(t, w, events, "the return of the last node")
	m.check(t, w, events) // that node follows the others, and brings back nothing that they lack
	if !registryOnly {
		m.swept(t, store, events)
	}
	for _, n := range m.Nodes {
		if err := n.Stop(); err != nil {
			t.Errorf("node %d: its stop: %v", n.ID, err)
		}
	}
	m.sameLogs(t, w.DataTopics()[:2]) // tiered replicas start at different offsets
	drill.restore(t, m, w, events)
}

// client makes one of the cluster, or of the nodes at addrs.
func (m *machines) client(addrs []string, opts ...kgo.Opt) *kgo.Client {
	if addrs == nil {
		addrs = m.Bootstrap()
	}
	k, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(addrs...), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.DialTimeout(time.Second),
	}, opts...)...)
	if err != nil {
		panic(err) // the options are wrong
	}
	return k
}

// round has one fault or several at a time, each at another node, and ends them.
func (m *machines) round(t *testing.T, rng *rand.Rand, events *timeline) {
	count := []int{1, 1, 1, 2, 2, 3}[rng.IntN(6)]
	var ends []func() error
	for _, at := range rng.Perm(nodes)[:count] {
		n := m.Nodes[at]
		f, ok := m.draw(rng, n)
		if !ok {
			continue
		}
		events.add("node %d: %s", n.ID, f.name)
		end, err := f.begin()
		if err != nil {
			t.Fatalf("%s: %v", f.name, err)
		}
		if end != nil {
			ends = append(ends, end)
		}
		time.Sleep(time.Duration(rng.IntN(2)*rng.IntN(1500)) * time.Millisecond)
	}
	time.Sleep(time.Duration(rng.IntN([]int{500, 3000, 3000, 12000}[rng.IntN(4)])) * time.Millisecond)
	// Side by side: one may need the end of another.
	var ending sync.WaitGroup
	failed := make([]error, len(ends))
	for i, end := range ends {
		pause := time.Duration(rng.IntN(2)*rng.IntN(1500)) * time.Millisecond
		ending.Go(func() {
			time.Sleep(pause)
			failed[i] = end()
		})
	}
	ending.Wait()
	for _, err := range failed {
		if err != nil {
			t.Fatal(err)
		}
	}
	m.supervise(t)
	events.add("all is well")
}

// draw draws a fault of a node. It returns false if TEST_FAULT leaves none.
func (m *machines) draw(rng *rand.Rand, n *proctest.Node) (f fault, ok bool) {
	for range 100 * len(kinds) {
		from := kinds
		if len(m.Drives(n)) > 0 && rng.IntN(2) == 0 {
			from = driveFaults
		}
		f = from[rng.IntN(len(from))](m, rng, n)
		if strings.Contains(f.name, os.Getenv("TEST_FAULT")) {
			return f, true
		}
	}
	return f, false
}

// supervise starts the nodes that have ended, by themselves too: a node does that when its disk has not answered for long.
func (m *machines) supervise(t *testing.T) {
	for _, n := range m.Nodes {
		if n.Running() || n == m.off {
			continue
		}
		if err := n.Start(); err != nil {
			t.Error(err)
		}
	}
}

// writable waits until every partition has acknowledged a write. One whose writes are cached may wait for the node that is off, after a loss of power of all:
// that node may have been the only one that has lost nothing.
func (m *machines) writable(t *testing.T, w *history.Workload, events *timeline, after string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	k := m.client(nil, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(20*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	defer k.Close()
	began := time.Now()
	for len(w.DataTopics()) < max(2, len(w.Kinds)) {
		if ctx.Err() != nil {
			t.Fatalf("no topics %v after %s", settleTime, after)
		}
		time.Sleep(20 * time.Millisecond)
	}
	var writing sync.WaitGroup
	var mu sync.Mutex
	var stuck []string
	longest := map[string]time.Duration{}
	for i, topic := range w.DataTopics() {
		if m.off != nil && w.Kinds[i%len(w.Kinds)].Caching {
			continue
		}
		for p := range int32(6) {
			writing.Go(func() {
				r := &kgo.Record{Topic: topic, Partition: p, Value: fmt.Appendf(nil, "after %s, %v", after, time.Now())}
				sent := time.Now()
				err := k.ProduceSync(ctx, r).FirstErr()
				if err == nil {
					w.Written(r, sent)
				}
				mu.Lock()
				defer mu.Unlock()
				longest[topic] = max(longest[topic], time.Since(began).Round(time.Millisecond))
				if err != nil {
					stuck = append(stuck, fmt.Sprintf("%s-%d: %v", topic, p, err))
				}
			})
		}
	}
	written := make(chan struct{})
	go func() {
		writing.Wait()
		close(written)
	}()
	late := time.After(lateWrites)
	for waiting := true; waiting; {
		select {
		case <-written:
			waiting = false
		case <-late:
			events.add("not written to for %v:\n%s", lateWrites, m.state())
		case <-time.After(100 * time.Millisecond):
			m.supervise(t)
		}
	}
	if len(stuck) > 0 {
		slices.Sort(stuck)
		t.Errorf("%v after %s there are partitions that take no writes:\n%s\n%s", settleTime, after, strings.Join(stuck, "\n"), m.state())
		t.FailNow()
	}
	events.add("written to after %s: %v", after, longest)
}

// commits waits until a new transaction has committed.
func (m *machines) commits(t *testing.T, w *history.Workload) {
	t.Helper()
	for began := time.Now(); !w.CommittedSince(began); time.Sleep(50 * time.Millisecond) {
		if m.supervise(t); time.Since(began) > settleTime {
			t.Fatalf("no transaction has committed %v after the last fault\n%s", settleTime, m.state())
		}
	}
}

// stableGroups waits until the workload's groups are stable.
func (m *machines) stableGroups(t *testing.T, w *history.Workload) {
	t.Helper()
	w.CalmGroups()
	for began := time.Now(); len(w.UnstableGroups()) > 0; time.Sleep(50 * time.Millisecond) {
		if m.supervise(t); time.Since(began) > settleTime {
			t.Fatalf("not stable %v after the last fault: %q\n%s", settleTime, w.UnstableGroups(), m.state())
		}
	}
}

// emptyQueue waits until the lag of the workload's queue is 0.
func (m *machines) emptyQueue(t *testing.T, w *history.Workload) {
	t.Helper()
	w.DrainQueue()
	for began := time.Now(); w.QueueBacklog() != nil; time.Sleep(50 * time.Millisecond) {
		if m.supervise(t); time.Since(began) > settleTime {
			t.Fatalf("the queue is not empty %v after the last fault: %v\n%s", settleTime, w.QueueBacklog(), m.state())
		}
	}
}

// inSync waits until every replica is in sync.
func (m *machines) inSync(t *testing.T, events *timeline) {
	t.Helper()
	k := m.client(nil)
	defer k.Close()
	began := time.Now()
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		topics, err := kadm.NewClient(k).ListTopicsWithInternal(ctx)
		cancel()
		out := 0
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) != len(p.Replicas) || p.Leader < 0 {
					out++
				}
			}
		}
		if err == nil && len(topics) > 0 && out == 0 {
			events.add("all replicas are in sync, %v later", time.Since(began).Round(time.Millisecond))
			return
		}
		if time.Since(began) > settleTime {
			t.Fatalf("%v after the last fault %d partitions lack a replica (%v)\n%s", settleTime, out, err, m.state())
		}
		time.Sleep(50 * time.Millisecond)
		m.supervise(t)
	}
}

// state is what each node tells of the replicated partitions with something wrong.
func (m *machines) state() string {
	var b strings.Builder
	for _, n := range m.Nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		k := m.client([]string{n.Addr()})
		topics, err := kadm.NewClient(k).ListTopicsWithInternal(ctx)
		k.Close()
		cancel()
		fmt.Fprintf(&b, "node %d, running %v: %v\n", n.ID, n.Running(), err)
		for _, topic := range topics.Sorted() {
			for _, p := range topic.Partitions.Sorted() {
				if len(p.Replicas) > 1 && (len(p.ISR) != len(p.Replicas) || p.Leader < 0) {
					fmt.Fprintf(&b, "  %s-%d: leader %d in epoch %d, replicas %v, in sync %v\n", p.Topic, p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR)
				}
			}
		}
	}
	return b.String()
}

// check reads everything back.
func (m *machines) check(t *testing.T, w *history.Workload, events *timeline) {
	t.Helper()
	var addrs []string
	for _, n := range m.Nodes {
		if n.Running() {
			addrs = append(addrs, n.Addr())
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*proctest.Patience)
	defer cancel()
	s, err := w.Check(ctx, addrs)
	events.add("%v", s)
	if err != nil {
		t.Fatalf("reading back: %v\n%s", err, m.state())
	}
	for _, wrong := range s.Wrong {
		t.Error(wrong)
	}
	if s.Acked == 0 || s.Commits == 0 || w.PollOffsets && s.Polls == 0 || w.Queue && s.Queue.Accepted() == 0 {
		t.Error("nothing was acknowledged: this seed shows nothing")
	}
	if t.Failed() {
		t.FailNow()
	}
}

// timeline tells what happens when.
type timeline struct {
	t     *testing.T
	began time.Time
}

func (e *timeline) add(format string, args ...any) {
	e.t.Logf("%s %8.3f s  %s", time.Now().UTC().Format("15:04:05.000"), time.Since(e.began).Seconds(), fmt.Sprintf(format, args...))
}
