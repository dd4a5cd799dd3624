package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/wal"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// clientHost is the host of all clients.
const clientHost = "client"

// event is one fault or repair.
type event struct {
	name string
	do   func()
}

// plan draws the events of a schedule. Each seed has its own weights, so some kinds of faults are
// frequent, and some never happen.
type plan struct {
	rng       *rand.Rand
	c         *testcluster.Cluster
	w         *history.Workload
	mover     *mover
	stop      func(*testcluster.Node) // in order
	kinds     []faultKind
	weights   []int // of kinds
	total     int
	older     *olderDisk // nil: no disk is replaced by an older copy of itself
	clones    clones
	drives    *drives                         // nil if each node has one data directory
	remote    *testcluster.Cluster            // the other cluster of a mirror
	moves     func(topic string) bool         // its partitions may be reassigned
	corrupted map[partition][]int64           // the end offsets of the batches that corrupt has hit; nil disables it
	damaged   map[*testcluster.Node]time.Time // when the disk of a node has failed; logs that it hit refuse writes until a restart

	injected *vfstest.Injection // the last disk fault
	raftHits atomic.Int64       // the writes to a Raft store that a fault has hit
}

// faultKind is a kind of event, with its maximum weight and whether it takes a node down.
type faultKind struct {
	weight int
	down   bool
	draw   func(p *plan, a *testcluster.Node) event
	effect effect // for TestEveryFaultHasAnEffect; nil if the fault needs two clusters
}

// machineFaults suit any load.
var machineFaults = []faultKind{
	{4, true, (*plan).killOne, exits(1)},
	{4, true, (*plan).powerLossOfOne, reboots(1)},
	{2, true, (*plan).stopOne, exits(1)},
	{2, false, (*plan).restartOne, exits(1)},
	{1, false, (*plan).killAll, exits(3)},
	{1, false, (*plan).powerLossOfAll, reboots(3)},
	{1, false, (*plan).restartAll, exits(3)},
	{2, false, (*plan).isolate, delaysConnections},
	{5, false, (*plan).pauseCoordinator, delaysConnections},
	{3, false, (*plan).cut, delaysConnections},
	{2, false, (*plan).reset, breaksConnections},
	{2, false, (*plan).slow, delaysConnections},
	{2, false, (*plan).stallRaft, hitsRaftStore},
	{1, false, (*plan).failRaft, hitsRaftStore},
	{2, false, (*plan).delayLog, hitsDisk},
	{1, false, (*plan).failLog, hitsDisk},
	{1, false, (*plan).failAnything, hitsDisk},
	{2, false, (*plan).slowDisk, hitsDisk},
	{1, false, (*plan).stallDisk, hitsDisk},
	{1, false, (*plan).fullDisk, hitsDisk},
}

var workloadFaults = []faultKind{
	{4, false, (*plan).move, movesReplicas},
	{3, false, (*plan).goBack, losesNewFiles},
	{3, false, (*plan).loseLog, losesALog},
	{3, false, (*plan).loseDisk, losesNewFiles},
	{3, false, (*plan).clone, runsClones},
	{6, false, (*plan).corrupt, causesRepairs},
	{3, true, (*plan).awayPastRetention, exits(1)},
}

func newPlan(rng *rand.Rand, c *testcluster.Cluster, w *history.Workload, m *mover, stop func(*testcluster.Node)) *plan {
	p := &plan{rng: rng, c: c, w: w, mover: m, moves: w.Moves, stop: stop, damaged: map[*testcluster.Node]time.Time{}}
	p.include(machineFaults)
	switch {
	case c.Nodes[0].Drive(testcluster.DrivePath(1)) != nil:
		p.drives = newDrives()
		p.include(driveFaults)
	case m != nil:
		p.include(workloadFaults)
	}
	return p
}

func (p *plan) include(kinds []faultKind) {
	for _, k := range kinds {
		w := p.rng.IntN(k.weight + 1)
		p.kinds, p.weights = append(p.kinds, k), append(p.weights, w)
		p.total += w
	}
}

// repairTime is how long a node with a failed log runs until the schedule restarts it.
const repairTime = 3 * time.Second

// next draws an event that is possible now. One event in six heals the network; a
// node that is drawn while it is down starts.
func (p *plan) next() event {
	for _, n := range p.c.Nodes {
		if since := p.damaged[n]; !since.IsZero() && time.Since(since) > repairTime && n.Running() {
			return event{"repair: restart " + n.Name, func() { p.end(n); n.Start() }}
		}
	}
	a := p.c.Nodes[p.rng.IntN(len(p.c.Nodes))]
	if !a.Running() {
		return event{"start " + a.Name, func() { a.Start() }}
	}
	down := 0
	for _, n := range p.c.Nodes {
		if !n.Running() {
			down++
		}
	}
	if p.total > 0 && p.rng.IntN(6) > 0 {
		at := p.rng.IntN(p.total)
		for i, k := range p.kinds {
			at -= p.weights[i]
			if at < 0 {
				if k.down && down == len(p.c.Nodes)-1 {
					break
				}
				return k.draw(p, a)
			}
		}
	}
	return event{"heal the network", p.c.Heal}
}

// repair heals all faults, and restarts the nodes whose disks had failed.
func (p *plan) repair() {
	p.c.Heal()
	if p.drives != nil {
		p.repairDrives()
	}
	for _, n := range p.c.Nodes {
		n.HealRaft()
		if !p.damaged[n].IsZero() && n.Running() {
			p.end(n)
		} else if n.Running() {
			n.HealDisk()
		}
	}
	p.c.Start()
}

// end ends a node in one of the three ways.
func (p *plan) end(n *testcluster.Node) {
	switch p.rng.IntN(3) {
	case 0:
		p.stop(n)
	case 1:
		n.Kill()
	default:
		p.losePower(n)
	}
	delete(p.damaged, n)
}

func (p *plan) losePower(n *testcluster.Node) {
	p.w.Unflushed(n.ID)
	n.PowerLoss()
}

func (p *plan) killOne(a *testcluster.Node) event {
	return event{"kill -9 " + a.Name, func() { a.Kill(); delete(p.damaged, a) }}
}

func (p *plan) powerLossOfOne(a *testcluster.Node) event {
	return event{"power loss of " + a.Name, func() { p.losePower(a); delete(p.damaged, a) }}
}

func (p *plan) stopOne(a *testcluster.Node) event {
	return event{"clean stop of " + a.Name, func() { p.stop(a); delete(p.damaged, a) }}
}

func (p *plan) restartOne(a *testcluster.Node) event {
	return event{"restart " + a.Name, func() { p.end(a); a.Start() }}
}

func (p *plan) killAll(*testcluster.Node) event {
	return event{"kill -9 all", func() { p.c.Kill(); clear(p.damaged); p.startAgain() }}
}

func (p *plan) powerLossOfAll(*testcluster.Node) event {
	return event{"power loss of all", func() {
		for _, n := range p.c.Nodes {
			p.w.Unflushed(n.ID)
		}
		p.c.PowerLoss()
		clear(p.damaged)
		p.startAgain()
	}}
}

func (p *plan) restartAll(*testcluster.Node) event {
	return event{"clean stop of all", func() {
		// The nodes that stop last have no majority, so that their stop takes longer; it is still a clean one.
		_ = p.c.Stop()
		clear(p.damaged)
		p.startAgain()
	}}
}

// startAgain starts all nodes at once, or leaves them to be started one by one.
func (p *plan) startAgain() {
	if p.rng.IntN(2) == 0 {
		p.c.Start()
	}
}

func (p *plan) isolate(a *testcluster.Node) event {
	return event{"isolate " + a.Name, func() { p.c.Net.Isolate(a.Name) }}
}

// link draws a direction between a and another node, or the clients.
func (p *plan) link(a *testcluster.Node) (from, to string) {
	others := []string{clientHost}
	for _, n := range p.c.Nodes {
		if n != a {
			others = append(others, n.Name, n.Name)
		}
	}
	from, to = a.Name, others[p.rng.IntN(len(others))]
	if p.rng.IntN(2) == 0 {
		from, to = to, from
	}
	return from, to
}

func (p *plan) cut(a *testcluster.Node) event {
	from, to := p.link(a)
	return event{fmt.Sprintf("cut %s -> %s", from, to), func() { p.c.Net.SetLink(from, to, vnet.Cut) }}
}

func (p *plan) reset(a *testcluster.Node) event {
	from, to := p.link(a)
	return event{fmt.Sprintf("reset %s <-> %s", from, to), func() {
		p.c.Net.Between(from, to, vnet.Reset)
		p.c.Net.Between(from, to, vnet.Up)
	}}
}

// slow stays below the request timeout of the clients. After a timeout, a client sends on another connection, and
// that request could overtake the first one. A broker cannot know the intended order.
func (p *plan) slow(a *testcluster.Node) event {
	from, to := p.link(a)
	d := time.Duration(1+p.rng.IntN(400)) * time.Millisecond
	return event{fmt.Sprintf("slow %s -> %s: %v", from, to, d), func() { p.c.Slow(from, to, d) }}
}

func (p *plan) stallRaft(a *testcluster.Node) event {
	d := time.Duration(p.rng.IntN(1000)) * time.Millisecond
	return event{fmt.Sprintf("stall the Raft disk of %s for %v", a.Name, d), func() {
		a.OnRaftWrite(func() error {
			p.raftHits.Add(1)
			time.Sleep(d)
			return nil
		})
	}}
}

func (p *plan) failRaft(a *testcluster.Node) event {
	return event{"fail a write to the Raft disk of " + a.Name, func() {
		a.OnRaftWrite(func() error {
			p.raftHits.Add(1)
			return syscall.EIO
		})
	}}
}

func (p *plan) inject(a *testcluster.Node, rule vfstest.Rule) *vfstest.Injection {
	p.injected = a.Disk().Inject(rule)
	return p.injected
}

// recordFiles draws a pattern that matches the segments or the write-ahead log.
func (p *plan) recordFiles() string { return []string{"*.log", wal.FileName}[p.rng.IntN(2)] }

func (p *plan) delayLog(a *testcluster.Node) event {
	d := time.Duration(p.rng.IntN(3000)) * time.Millisecond
	files := p.recordFiles()
	return event{fmt.Sprintf("delay a flush of %s on %s by %v", files, a.Name, d), func() {
		p.inject(a, vfstest.Rule{Ops: vfstest.OpSync, Path: files, Delay: d, Times: 1})
	}}
}

func (p *plan) failLog(a *testcluster.Node) event {
	rule := vfstest.Rule{Ops: vfstest.OpSync, Path: p.recordFiles(), Err: syscall.EIO, Times: 1}
	what := "flush"
	if p.rng.IntN(2) == 0 {
		rule.Ops, rule.Short, what = vfstest.OpWrite, -1, "write"
	}
	if p.rng.IntN(3) == 0 {
		rule.Err = syscall.ENOSPC
	}
	return p.damage(fmt.Sprintf("fail a %s of %s on %s: %v", what, rule.Path, a.Name, rule.Err), a, rule)
}

// failAnything makes one random change of the data directory fail.
func (p *plan) failAnything(a *testcluster.Node) event {
	rule := vfstest.Rule{
		Ops: vfstest.OpCreate | vfstest.OpWrite | vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpRename | vfstest.OpRemove | vfstest.OpTruncate | vfstest.OpMkdir,
		Nth: 1 + p.rng.IntN(50), Err: syscall.EIO, Short: -1, Seed: p.rng.Uint64(),
	}
	return p.damage(fmt.Sprintf("fail change %d of the disk of %s", rule.Nth, a.Name), a, rule)
}

// slowDisk makes every flush of a node late for a while.
func (p *plan) slowDisk(a *testcluster.Node) event {
	d := time.Duration(10+p.rng.IntN(300)) * time.Millisecond
	return event{fmt.Sprintf("every flush on %s takes %v", a.Name, d), func() {
		p.inject(a, vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume, Delay: d, Times: 20 + p.rng.IntN(200)})
	}}
}

// stallDisk makes the flushes of a node wait, for less than disk.stall.timeout.ms.
func (p *plan) stallDisk(a *testcluster.Node) event {
	d := time.Duration(500+p.rng.IntN(4000)) * time.Millisecond
	return event{fmt.Sprintf("the disk of %s hangs for %v", a.Name, d), func() {
		stall := p.inject(a, vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume, Stall: true})
		time.AfterFunc(d, stall.Heal)
	}}
}

// fullDisk has a node's disk refuse new bytes for a while.
func (p *plan) fullDisk(a *testcluster.Node) event {
	d := time.Duration(500+p.rng.IntN(4000)) * time.Millisecond
	return event{fmt.Sprintf("the disk of %s is full for %v", a.Name, d), func() {
		full := p.inject(a, vfstest.Rule{Ops: vfstest.OpWrite | vfstest.OpCreate | vfstest.OpMkdir | vfstest.OpPreallocate, Err: syscall.ENOSPC})
		time.AfterFunc(d, full.Heal)
	}}
}

// olderDisk is a copy of a node's data directory, as a snapshot of the volume has it. It is put back when the node has been started again since.
type olderDisk struct {
	node    *testcluster.Node
	process *node.Node
	disk    *vfstest.Mem
	soon    bool // or before that
	lost    bool // the node has lost something, and may not have returned since
}

// goBack copies the data directory of a node, or puts the copy back. It is always the same node, because records may be lost if several do that.
func (p *plan) goBack(*testcluster.Node) event {
	o := p.older
	switch {
	case o == nil || !o.node.Ready() || o.disk != nil && p.hasLast(o.node):
		return event{"nothing", func() {}}
	case o.disk == nil:
		return event{"copy the data directory of " + o.node.Name, func() { o.process, o.disk = o.node.Node(), o.node.Snapshot() }}
	case o.process == o.node.Node() && !o.soon:
		return event{"restart " + o.node.Name, func() { p.end(o.node); o.node.Start() }}
	}
	return event{o.node.Name + " returns with an older copy of its data directory", func() {
		o.node.Kill()
		delete(p.damaged, o.node)
		o.node.Restore(o.disk)
		o.disk, o.lost = nil, true
		o.node.Start()
	}}
}

// hasLast reports whether a node has the only complete log of a partition, because that of another node has failed before. Nobody promises what becomes
// of records when two disks lose them. Without topics, it checks all of them.
func (p *plan) hasLast(n *testcluster.Node, topics ...string) bool {
	img := p.c.Image()
	if img.Index() == 0 { // no node runs, and what they know is not known here
		return true
	}
	for t := range img.Topics() {
		if len(topics) > 0 && !slices.Contains(topics, t.Name) {
			continue
		}
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return slices.Equal(p.ISR, []int32{n.ID}) }) {
			return true
		}
	}
	return false
}

// loseLog has a log vanish, on the node that goBack is about.
func (p *plan) loseLog(*testcluster.Node) event {
	topics := p.w.DataTopics()
	if p.older == nil || !p.older.node.Running() || len(topics) == 0 {
		return event{"nothing", func() {}}
	}
	n, topic, partition := p.older.node, topics[p.rng.IntN(len(topics))], p.rng.Int32N(p.w.Partitions)
	if p.hasLast(n, topic) {
		return event{"nothing", func() {}}
	}
	return event{fmt.Sprintf("%s returns without the log of %s-%d", n.Name, topic, partition), func() {
		n.Kill()
		delete(p.damaged, n)
		n.LoseLog(topic, partition)
		p.older.lost = true
		n.Start()
	}}
}

// loseDisk has the node that goBack is about return with an empty disk.
func (p *plan) loseDisk(*testcluster.Node) event {
	if p.older == nil || !p.older.node.Ready() {
		return event{"nothing", func() {}}
	}
	n := p.older.node
	if p.hasLast(n) {
		return event{"nothing", func() {}}
	}
	return event{n.Name + " returns with an empty disk", func() {
		n.Kill()
		delete(p.damaged, n)
		n.LoseDisk()
		p.older.disk, p.older.lost = nil, true // it is a copy of another disk
		n.Start()
	}}
}

func (p *plan) move(*testcluster.Node) event {
	name, do := p.mover.next(p.rng)
	return event{name, do}
}

// damage has the disk of a node fail. Not while another one returns without what it had: the controller may not know that yet, and would elect it.
func (p *plan) damage(name string, a *testcluster.Node, rule vfstest.Rule) event {
	if p.older != nil && p.older.lost && p.older.node != a {
		if !p.older.node.Ready() {
			return event{"nothing", func() {}}
		}
		p.older.lost = false
	}
	return event{name, func() {
		p.w.Unflushed(a.ID)
		p.inject(a, rule)
		if p.damaged[a].IsZero() {
			p.damaged[a] = time.Now()
		}
	}}
}
