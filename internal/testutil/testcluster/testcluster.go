// Package testcluster runs complete Chronik nodes in one process, for tests only. It uses the real
// hashicorp/raft, gRPC and broker, with a virtual network, in-memory disks that can crash, and the fake time of
// a testing/synctest bubble.
//
// A node can be killed as with kill -9 (its writes survive and its connections are reset) or lose power
// (unsynced writes may be lost or torn). The process cannot really be killed, so the node's disk, Raft store
// and network are detached in one step. Anything that its goroutines try afterward fails and has no effect.
package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// The ports and the data directory of every node; each has a host and a disk of its own.
const (
	kafkaPort = 9092
	raftPort  = 5001
	adminPort = 9644

	dataDir = "/data"
)

// Options of a cluster.
type Options struct {
	Nodes int
	// InitialVoters is how many of the nodes bootstrap the cluster, starting with the lowest id. The other nodes
	// join it when they start. With 0, all nodes are initial voters.
	InitialVoters int
	// FromZero numbers the nodes from 0 instead of 1.
	FromZero bool
	// SharedPeers gives all nodes the same peers and replace.disk.auto, as one template would.
	SharedPeers bool
	// Beside is a cluster whose network and latency this one shares. It must be closed after this one.
	Beside *Cluster
	// Prefix starts the host names of the nodes; "" stands for "node". Clusters on one network need different ones.
	Prefix string
	// Latency of a packet between two hosts; 0 stands for 100 us.
	Latency time.Duration
	// Flush is how long it takes to make a file or a directory durable. Where it takes no time, as with
	// 0, a crash never finds anything that is written and not flushed.
	Flush time.Duration
	// Capacity is the size of each node's disk in bytes; 0 is no limit. Raft's store does not count.
	Capacity uint64
	// Drives is how many data directories each node has besides its first one, each on its own Drive.
	Drives int
	// RaftWrite is how long a transaction of a Raft store takes.
	RaftWrite time.Duration
	// Properties are further ones of every node, by name. An empty value takes away one that nodes have otherwise.
	Properties map[string]string
	// Store is the object store of the nodes that have remote.storage.url.
	Store objectstore.Store
	// StoreOf, if set, replaces Store with a separate one for each node.
	StoreOf func(node int32) objectstore.Store
	// Source is the object store of the nodes that have restore.from.
	Source objectstore.Store
	// Racks are those of the nodes, in their order; nil: they have none.
	Racks []string
	// Rand decides what a crash leaves behind.
	Rand *rand.Rand
	// Logger gets the nodes' lines; nil keeps the last ones for a failed test.
	Logger *slog.Logger
	// Timeout is the fake time after which the context of a Fixture expires; 0 stands for ten minutes.
	Timeout time.Duration
	// ClientOptions apply to every client of a Fixture.
	ClientOptions []kgo.Opt
}

// Cluster is a set of nodes in one bubble.
type Cluster struct {
	t      testing.TB
	o      Options
	Net    *vnet.Network
	Nodes  []*Node
	clones []*Node
	trips  *trips
	logs   *ring
}

// Node is one node, running or not. Its methods are called by the test's goroutine.
type Node struct {
	ID   int32
	Name string // of its host
	// Standalone: the next start is that of a single node without a Raft port.
	Standalone bool
	// Properties override those of Options from the next start on.
	Properties map[string]string
	// ImageDelay is how long the node takes to publish a metadata image that its components have received, from the
	// next start on.
	ImageDelay time.Duration

	c      *Cluster
	first  string  // the host that the nodes' peers name
	peers  []*Node // of a clone of the whole cluster; nil: the cluster's Nodes
	disk   *vfstest.Mem
	drives []*Drive
	boots  int // of the machine
	raft   *raftstore.Memory
	lost   bool // the disk was replaced by an empty one
	run    *running
	bound  sync.WaitGroup // of all that ran so far
}

// running is one life of a node.
type running struct {
	net    *lifeline
	disk   *vfstest.Mem
	faults *vfstest.Faults // of disk
	mounts *vfstest.Mounts // nil without drives
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid after done
	node   atomic.Pointer[node.Node]
	series *prometheus.Registry

	noQuorum atomic.Int32
}

// New lays out a cluster; nothing runs before Start. It must be called inside a
// bubble, and Close before the bubble's function returns.
//
// Without the build tag synctests it skips the test. kgo holds mutexes while it waits for the network, and a goroutine
// that waits for a mutex stops the bubble's clock, so the test could hang. The tag turns those mutexes into channels.
func New(t testing.TB, o Options) *Cluster {
	if !synctestsTag {
		t.Skip("whole nodes in fake time need -tags synctests; run make test")
	}
	if o.Latency == 0 {
		o.Latency = 100 * time.Microsecond
	}
	c := &Cluster{t: t, o: o, logs: &ring{}}
	if o.Beside != nil {
		c.Net, c.trips = o.Beside.Net, o.Beside.trips
	} else {
		c.trips = &trips{usual: o.Latency, slow: map[[2]string]time.Duration{}}
		c.Net = vnet.New(c.trips.latency)
	}
	for i := range int32(o.Nodes) {
		id := i + 1
		if o.FromZero {
			id = i
		}
		name := fmt.Sprintf("%s%d", cmp.Or(o.Prefix, "node"), id)
		n := &Node{ID: id, Name: name, first: name, c: c, disk: vfstest.NewMem(), raft: raftstore.NewMemory()}
		c.Net.Host(n.Name).Down()
		n.disk.SetCapacity(o.Capacity, 0)
		for i := range o.Drives {
			n.NewDrive().Mount(DrivePath(i + 1))
		}
		n.HealRaft()
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

// Node returns the node with an id.
func (c *Cluster) Node(id int32) *Node { return c.Nodes[id-c.Nodes[0].ID] }

// Close kills what runs and waits for its end. A failed test gets the last log lines.
func (c *Cluster) Close() {
	c.Kill()
	for _, n := range slices.Concat(c.Nodes, c.clones) {
		n.Kill()
		n.bound.Wait()
	}
	if c.o.Beside == nil {
		c.Net.Close()
	}
	if c.t.Failed() && c.o.Logger == nil {
		c.t.Logf("the last lines of the nodes:\n%s", c.logs)
	}
}

// Start starts every node that does not run.
func (c *Cluster) Start() {
	for _, n := range c.Nodes {
		n.Start()
	}
}

// AwaitReady waits until every running node is ready.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	for _, n := range c.Nodes {
		for n.run != nil && !n.Ready() {
			select {
			case <-n.run.done:
				return fmt.Errorf("%s ended: %w", n.Name, n.run.err)
			case <-ctx.Done():
				return fmt.Errorf("%s is not ready: %w", n.Name, ctx.Err())
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
	return nil
}

// Bootstrap returns the Kafka addresses of all nodes.
func (c *Cluster) Bootstrap() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.Addr())
	}
	return a
}

// PowerLoss takes the power from all nodes in one moment, and returns when what ran has ended.
func (c *Cluster) PowerLoss() { c.endAll((*Node).losePower) }

// Kill ends all nodes in one moment as kill -9 does, and returns when what ran has ended.
func (c *Cluster) Kill() { c.endAll((*Node).kill) }

func (c *Cluster) endAll(end func(*Node) *running) {
	var ended []*running
	for _, n := range c.Nodes {
		if r := end(n); r != nil {
			ended = append(ended, r)
		}
	}
	for _, r := range ended {
		r.wait()
	}
}

// Stop stops all running nodes in order, at the same time.
func (c *Cluster) Stop() error {
	var stopping []*running
	for _, n := range c.Nodes {
		if n.run != nil {
			n.run.cancel()
			stopping = append(stopping, n.run)
		}
	}
	var errs []error
	for _, r := range stopping {
		<-r.done
		errs = append(errs, r.err)
	}
	for _, n := range c.Nodes {
		n.run = nil
		c.Net.Host(n.Name).Down()
	}
	return errors.Join(errs...)
}

// Slow makes packets from one host to another take d, until Heal.
func (c *Cluster) Slow(from, to string, d time.Duration) { c.trips.set(from, to, d) }

// Heal brings all links up and makes them as quick as they were.
func (c *Cluster) Heal() {
	c.trips.heal()
	c.Net.Heal()
}

// Client returns a client on a host of its own.
func (c *Cluster) Client(host string, opts ...kgo.Opt) *kgo.Client {
	h := c.Net.Host(host)
	k, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			// A cut link swallows a dial for ever; a real client gives up.
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			return h.DialContext(ctx, network, address)
		}),
		kgo.RequestTimeoutOverhead(2 * time.Second),
		kgo.RetryTimeout(10 * time.Second),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return k
}

// Addr is the node's Kafka address.
func (n *Node) Addr() string { return net.JoinHostPort(n.Name, strconv.Itoa(kafkaPort)) }

// RaftAddr is the address of the node's Raft port.
func (n *Node) RaftAddr() string { return net.JoinHostPort(n.Name, strconv.Itoa(raftPort)) }

// WriteFile puts a whole file in the place of another one on the node's disk.
func (n *Node) WriteFile(name string, content []byte) {
	err := n.disk.MkdirAll(filepath.Dir(name))
	if err == nil {
		var f vfs.File
		if f, err = n.disk.Create(name + ".new"); err == nil {
			_, err = f.WriteAt(content, 0)
			err = errors.Join(err, f.Close(), n.disk.Rename(name+".new", name))
		}
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
}

// Running tells whether the node was started and neither stopped nor killed.
func (n *Node) Running() bool { return n.run != nil }

// Ready tells whether the running node has been ready.
func (n *Node) Ready() bool { return n.run != nil && n.run.node.Load() != nil }

// NoQuorumReports returns how often the running node has called node.Env.NoQuorum.
func (n *Node) NoQuorumReports() int { return int(n.run.noQuorum.Load()) }

// Node returns the running node, nil before it was ready.
func (n *Node) Node() *node.Node {
	if n.run == nil {
		return nil
	}
	return n.run.node.Load()
}

// Series gathers what the running node's /metrics serves.
func (n *Node) Series() prometheus.Gatherer { return n.run.series }

// Ended returns a channel that is closed when the running node has ended, and nil if none runs.
func (n *Node) Ended() <-chan struct{} {
	if n.run == nil {
		return nil
	}
	return n.run.done
}

// Err is how the running node ended, once Ended is closed.
func (n *Node) Err() error { return n.run.err }

// OnRaftWrite has the next write of the node's Raft store do something else: wait, or fail.
func (n *Node) OnRaftWrite(do func() error) {
	n.raft.SetHook(func(raftstore.Write) error {
		n.HealRaft()
		return do()
	})
}

// HealRaft takes back what OnRaftWrite has asked for.
func (n *Node) HealRaft() {
	n.raft.SetHook(func(raftstore.Write) error {
		time.Sleep(n.c.o.RaftWrite)
		return nil
	})
}

// Disk injects faults into the file system of the running node, nil if none runs. A
// restart ends all of them. What stalls or delays a call must be healed before an orderly stop.
func (n *Node) Disk() *vfstest.Faults {
	if n.run == nil {
		return nil
	}
	return n.run.faults
}

// HealDisk takes back all faults of the running node's data directory.
func (n *Node) HealDisk() {
	n.run.faults.Heal()
	n.run.slowFlushes(n.c.o.Flush)
}

func (r *running) slowFlushes(d time.Duration) {
	r.faults.Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: d})
}

// Start starts the node on what its disks hold.
func (n *Node) Start() {
	if n.run != nil {
		return
	}
	cfg, err := config.Load(n.sources())
	if err != nil {
		n.c.t.Fatal(err)
	}
	if err := n.noteBoot(); err != nil {
		n.c.t.Fatal(err)
	}
	host := n.c.Net.Host(n.Name)
	host.Up()
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{net: &lifeline{host: host}, disk: n.disk, faults: vfstest.NewFaults(n.disk), cancel: cancel, done: make(chan struct{}), series: prometheus.NewRegistry()}
	r.slowFlushes(n.c.o.Flush)
	n.run = r
	logger := n.c.o.Logger
	if logger == nil {
		logger = slog.New(slog.NewTextHandler(n.c.logs, nil))
	}
	env := node.Env{
		FS:      n.mountDrives(r),
		Network: r.net,
		Machine: &config.Machine{
			Hostname:   func() (string, error) { return n.Name, nil },
			Resolves:   func(context.Context, string) bool { return true },
			Interfaces: func() ([]net.Addr, error) { return nil, nil },
		},
		Stores:   n.raft.Open,
		Registry: r.series,
		Logger:   logger.With("at", n.Name),
		Ready:    func(ready *node.Node) { r.node.Store(ready) },
		NoQuorum: func() { r.noQuorum.Add(1) },

		ObjectStore: n.c.o.Store, RestoreStore: n.c.o.Source, DialSource: r.net.DialContext,
	}
	if delay := n.ImageDelay; delay > 0 {
		env.AfterImage = func() { time.Sleep(delay) }
	}
	if n.c.o.StoreOf != nil {
		env.ObjectStore = n.c.o.StoreOf(n.ID)
	}
	n.bound.Go(func() {
		defer close(r.done)
		defer cancel()
		r.err = node.Run(ctx, cfg, env)
		if r.hung() { // parts of it still run: the process that they are in ends, and its connections with it
			r.net.cut.Store(true)
			host.Down()
		}
	})
}

func (n *Node) sources() config.Sources {
	set := map[string]string{
		"node.id": strconv.Itoa(int(n.ID)), "kafka.port": strconv.Itoa(kafkaPort), "bind.addr": n.Name, "advertised.addr": n.Name,
		"admin.addr": net.JoinHostPort(n.Name, strconv.Itoa(adminPort)), "data.dir": dataDir,
	}
	if n.c.o.Drives > 0 {
		set["log.dirs"] = n.c.logDirs()
	}
	mode := config.Standalone
	if len(n.c.Nodes) > 1 && !n.Standalone {
		mode = config.RaftCluster
		set["raft.addr"] = n.RaftAddr()
		if n.c.o.SharedPeers {
			set["replace.disk.auto"] = "true"
		} else if n.lost {
			set["replace.disk"] = "true"
		}
		voters := n.c.Nodes
		if n.peers != nil {
			voters = n.peers
		}
		if n.c.o.InitialVoters > 0 {
			voters = voters[:n.c.o.InitialVoters]
		}
		var peers []string
		for _, p := range voters {
			if p.ID != n.ID || n.c.o.SharedPeers {
				peers = append(peers, fmt.Sprintf("%d@%s:%d", p.ID, p.first, raftPort))
			}
		}
		switch {
		case len(peers) == len(voters) && !n.c.o.SharedPeers:
			set["join"] = voters[0].RaftAddr()
		case len(peers) > 0:
			set["peers"] = strings.Join(peers, ",")
		}
	}
	for name, value := range n.c.o.Properties {
		set[name] = value
		if value == "" {
			delete(set, name)
		}
	}
	if n.c.o.Racks != nil {
		set["broker.rack"] = n.c.o.Racks[n.ID-n.c.Nodes[0].ID]
	}
	maps.Copy(set, n.Properties)
	src := config.Sources{Mode: mode}
	for name, value := range set {
		src.Flags = append(src.Flags, config.Setting{Name: name, Value: value, Flag: "-o"})
	}
	return src
}

// Stop stops the node in order and returns how it ended.
func (n *Node) Stop() error {
	r := n.run
	if r == nil {
		return nil
	}
	r.cancel()
	<-r.done
	if r.hung() {
		return r.err // it is for Kill to end the rest
	}
	n.run = nil
	n.c.Net.Host(n.Name).Down()
	return r.err
}

// Kill ends the node as kill -9 does.
func (n *Node) Kill() { n.await(n.kill()) }

// PowerLoss ends the node as the loss of power does.
func (n *Node) PowerLoss() { n.await(n.losePower()) }

// await waits for the end of a life. Its goroutines end by themselves, but only
// when they have may the next life open the Raft store.
func (n *Node) await(r *running) {
	if r != nil {
		r.wait()
	}
}

// wait waits for the end of a life, and for what a process that has ended while its disk hung leaves behind in this one.
func (r *running) wait() {
	<-r.done
	if r.hung() {
		time.Sleep(time.Minute)
	}
}

// hung tells whether a life that is done has ended because its disk hung.
func (r *running) hung() bool { return errors.Is(r.err, vfs.ErrHung) }

func (n *Node) kill() *running { return n.end(func(d *vfstest.Mem) *vfstest.Mem { return d.Kill() }) }

func (n *Node) losePower() *running {
	n.boots++
	return n.end(func(d *vfstest.Mem) *vfstest.Mem { return d.Crash(n.c.o.Rand) })
}

func (n *Node) end(crash func(*vfstest.Mem) *vfstest.Mem) *running {
	r := n.run
	if r == nil {
		return nil
	}
	n.disk = crash(r.disk)
	n.crashDrives(crash)
	n.raft.Crash(n.c.o.Rand)
	r.net.cut.Store(true)
	n.c.Net.Host(n.Name).Down()
	r.faults.Heal()
	r.cancel()
	n.run = nil
	return r
}
