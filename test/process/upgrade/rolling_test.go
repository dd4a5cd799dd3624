//go:build upgrade

package upgrade

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"

	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// rolling is a cluster that is upgraded while clients use it.
type rolling struct {
	*proctest.Cluster
	t               *testing.T
	ctx             context.Context
	earlier, latest string // binaries
	adm             *kadm.Client
}

// TestRollingUpgradeFrom010 does what an operator does, mistakes included. Three nodes are upgraded one by one, and one
// is rolled back for a while. The cluster then gets the newest features and three replicas, and each node dies once.
func TestRollingUpgradeFrom010(t *testing.T) {
	underLoad(t, v010, history.Kind{Replicas: 1, Moves: true}, upgradeFrom010)
}

func upgradeFrom010(r *rolling) {
	r.restart(r.Nodes[0], r.latest)
	r.refused("cluster", "upgrade")
	r.advised("topic", "alter", "--all", "--replication-factor", "3")
	r.advised("user", "create", "alice")
	r.restart(r.Nodes[1], r.latest)
	r.restart(r.Nodes[1], r.earlier)
	r.restart(r.Nodes[1], r.latest)
	r.refused("cluster", "upgrade")
	r.restart(r.Nodes[2], r.latest)
	r.advised("user", "create", "alice")
	r.done("cluster", "upgrade")
	r.done("user", "create", "alice")
	r.startEarlier(r.Nodes[2])

	r.done("topic", "alter", "--all", "--replication-factor", "3")
	r.done("partition", "list", "--exit-when-done", "--timeout", "5m")
	awaitInSync(r.ctx, r.t, r.adm, 1)
	r.killInTurn()
}

// TestRollingUpgradeFrom020 upgrades a replicated cluster with users, rolls all of it back, and upgrades it again. In
// a cluster of mixed versions each node dies once, so that both versions lead and follow. Once the features are
// raised, transactions work and 0.2.0 no longer starts.
func TestRollingUpgradeFrom020(t *testing.T) {
	underLoad(t, v020, history.Kind{Replicas: 3}, func(r *rolling) {
		roll := func(bin string, nodes ...*proctest.Node) {
			for _, n := range nodes {
				r.restart(n, bin)
				awaitInSync(r.ctx, t, r.adm, 3)
				r.probe("after the restart of " + n.Addr())
			}
		}
		r.done("user", "create", "alice")
		roll(r.latest, r.Nodes[0])
		r.killInTurn()
		roll(r.latest, r.Nodes[1])
		r.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
		r.killInTurn()
		roll(r.latest, r.Nodes[2])
		r.done("user", "create", "bob")
		r.rejectsTransactions()
		for _, n := range r.Nodes { // a rollback must not depend on a clean shutdown
			n.Kill9()
			if hasWAL(n) {
				t.Errorf("node %s has a write-ahead log before the features are raised", n.Addr())
			}
			n.Use(r.earlier)
			r.start(n)
			awaitInSync(r.ctx, t, r.adm, 3)
			r.probe("after the rollback of " + n.Addr())
		}
		r.done("user", "passwd", "bob")
		roll(r.latest, r.Nodes...)
		r.done("cluster", "upgrade")
		r.done("user", "passwd", "alice")
		r.startEarlier(r.Nodes[0])
		w := &history.Workload{Run: "txn", Pace: 20 * time.Millisecond, TopicPace: time.Minute, Kinds: []history.Kind{{Replicas: 3}}, Transactions: true}
		r.load(w, func() {
			r.awaitCommit(w)
			for began := time.Now(); !slices.ContainsFunc(r.Nodes, hasWAL); r.awaitCommit(w) {
				if time.Since(began) > proctest.Patience {
					t.Fatal("no node uses the write-ahead log after the features are raised")
				}
			}
			r.killInTurn()
			r.startEarlier(r.Nodes[1]) // now its disk also has transactions
			r.awaitCommit(w)
		})
	})
}

func hasWAL(n *proctest.Node) bool {
	_, err := os.Stat(filepath.Join(n.DataDir, wal.FileName))
	return err == nil
}

// rejectsTransactions checks that a transactional producer fails with the remedy, and creates no state topic.
func (r *rolling) rejectsTransactions() {
	r.t.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKeys = 1, []string{"till"}
	k := r.client(nil)
	defer k.Close()
	found, err := find.RequestWith(r.ctx, k.SeedBrokers()[0])
	if err != nil {
		r.t.Fatal(err)
	}
	if c := found.Coordinators[0]; c.ErrorCode == 0 || c.ErrorMessage == nil || !strings.Contains(*c.ErrorMessage, "cluster upgrade") {
		r.t.Errorf("FindCoordinator for a transactional id does not name the remedy: %+v", c)
	}
	if topics, err := r.adm.ListTopicsWithInternal(r.ctx); err != nil || topics.Has("__transaction_state") {
		r.t.Errorf("topics before the features are raised: %v, error %v", topics.Names(), err)
	}
}

// awaitCommit waits until a new transaction has committed.
func (r *rolling) awaitCommit(w *history.Workload) {
	r.t.Helper()
	for began := time.Now(); !w.CommittedSince(began); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > proctest.Patience {
			r.t.Fatal("no transaction commits")
		}
	}
}

// underLoad starts three nodes of a release and runs steps while clients use topics of the given kind. It checks that
// no acknowledged record is lost, duplicated or reordered.
func underLoad(t *testing.T, from release, kind history.Kind, steps func(*rolling)) {
	r := newRolling(t, from)
	r.run(proctest.Config{Nodes: 3}, kind.Replicas)
	w := &history.Workload{Run: "upgrade", Pace: 2 * time.Millisecond, TopicPace: 500 * time.Millisecond, Tails: 1, Members: 2, Kinds: []history.Kind{kind}}
	r.load(w, func() {
		r.probe("at first")
		steps(r)
	})
}

// newRolling prepares an upgrade from a release. No node runs yet.
func newRolling(t *testing.T, from release) *rolling {
	latest, err := proctest.Binary()
	must(t, err)
	earlier := from.binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	return &rolling{t: t, ctx: ctx, earlier: earlier, latest: latest}
}

// run starts the nodes with the earlier release, and creates the topic for probes.
func (r *rolling) run(c proctest.Config, replicas int16) {
	c.Bin = r.earlier
	r.Cluster = proctest.Run(r.t, c)
	k := r.client(nil)
	r.t.Cleanup(k.Close)
	r.adm = kadm.NewClient(k)
	_, err := r.adm.CreateTopic(r.ctx, probed, replicas, nil, probes)
	must(r.t, err)
}

// load runs steps under a workload, and checks the workload's history.
func (r *rolling) load(w *history.Workload, steps func()) {
	t := r.t
	w.Clients = r.client
	loading, stop := context.WithCancel(r.ctx)
	defer stop()
	loaded := make(chan struct{})
	go func() {
		defer close(loaded)
		w.Load(loading)
	}()
	steps()

	stop()
	<-loaded
	s, err := w.Check(r.ctx, r.Bootstrap())
	t.Log(s)
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range s.Wrong {
		t.Error(wrong)
	}
	if s.Acked == 0 || s.Commits == 0 || w.Members > 0 && s.Starts == 0 {
		t.Error("the load has done too little to show anything")
	}
}

// killInTurn kills and restarts each node. The other two must accept writes meanwhile.
func (r *rolling) killInTurn() {
	r.t.Helper()
	for _, n := range r.Nodes {
		n.Kill9()
		r.probe("without node " + n.Addr())
		r.start(n)
		awaitInSync(r.ctx, r.t, r.adm, 1)
	}
}

func (r *rolling) client(addrs []string, opts ...kgo.Opt) *kgo.Client {
	if addrs == nil {
		addrs = r.Bootstrap()
	}
	k, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}, opts...)...)
	if err != nil {
		panic(err) // the options are wrong
	}
	return k
}

const (
	probes = "probes" // a topic that is written to at certain moments
	probed = 6        // its partitions
)

// probe writes a record to every partition of a topic, each of which must be acknowledged.
func (r *rolling) probe(when string) {
	r.t.Helper()
	began := time.Now()
	k := r.client(nil, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer k.Close()
	var records []*kgo.Record
	for p := range int32(probed) {
		records = append(records, &kgo.Record{Topic: probes, Partition: p, Value: []byte(when)})
	}
	ctx, cancel := context.WithTimeout(r.ctx, proctest.Patience)
	defer cancel()
	if err := k.ProduceSync(ctx, records...).FirstErr(); err != nil {
		r.t.Fatalf("%s: a write to %s: %v", when, probes, err)
	}
	r.t.Logf("%s: all partitions written to within %v", when, time.Since(began).Round(time.Millisecond))
}

// restart stops a node and starts it with another binary.
func (r *rolling) restart(n *proctest.Node, bin string) {
	r.t.Helper()
	if err := n.Stop(); err != nil {
		r.t.Fatalf("the stop of node %d: %v\n%s", n.ID, err, n.LogTail(20))
	}
	n.Use(bin)
	r.start(n)
}

func (r *rolling) start(n *proctest.Node) {
	r.t.Helper()
	began := time.Now()
	if err := n.Start(); err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(r.ctx, proctest.Patience)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		r.t.Fatal(err)
	}
	r.t.Logf("node %d runs %s, ready after %v", n.ID, n.Args()[0], time.Since(began).Round(time.Millisecond))
}

// startEarlier starts a node with the earlier version although the cluster has features that it does not know: it ends and says why.
func (r *rolling) startEarlier(n *proctest.Node) {
	r.t.Helper()
	if err := n.Stop(); err != nil {
		r.t.Fatal(err)
	}
	before := len(n.Log())
	n.Use(r.earlier)
	if err := n.Start(); err != nil {
		r.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- n.Wait() }()
	select {
	case err := <-ended:
		if err == nil {
			r.t.Error("the earlier version ended without an error")
		}
	case <-time.After(proctest.Patience):
		r.t.Fatal("the earlier version runs: the cluster has no features that it does not know")
	}
	lines := strings.Split(strings.TrimSpace(n.Log()[before:]), "\n")
	last := lines[len(lines)-1]
	r.t.Logf("the earlier version says at last: %s", last)
	// The error is about its metadata log or its meta.properties, or comes from the controller.
	if !regexp.MustCompile(`newer|version "2"|upgrade the node`).MatchString(last) {
		r.t.Error("it does not name the version as the cause")
	}
	n.Use(r.latest)
	r.start(n)
}

// done runs a command of the latest version, which must succeed.
func (r *rolling) done(args ...string) {
	r.t.Helper()
	if said, err := r.command(args...); err != nil {
		r.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, said)
	}
}

// refused runs a command of the latest version, which must fail.
func (r *rolling) refused(args ...string) {
	r.t.Helper()
	if said, err := r.command(args...); err == nil {
		r.t.Errorf("%s is not refused:\n%s", strings.Join(args, " "), said)
	}
}

// advised runs a command of the latest version, which must fail and name the command that makes it possible.
func (r *rolling) advised(args ...string) {
	r.t.Helper()
	if said, err := r.command(args...); err == nil || !strings.Contains(said, advice) {
		r.t.Errorf("%s is not refused with %s:\n%s", strings.Join(args, " "), advice, said)
	}
}

func (r *rolling) command(args ...string) (string, error) {
	began := time.Now()
	cmd := exec.CommandContext(r.ctx, r.latest, append(args, "-b", strings.Join(r.Bootstrap(), ","))...)
	cmd.Stdin = strings.NewReader("a password, if one is asked for\n")
	said, err := cmd.CombinedOutput()
	text := strings.TrimSpace(string(said))
	lines := strings.Split(text, "\n")
	r.t.Logf("%s, %v: %s", strings.Join(args, " "), time.Since(began).Round(time.Millisecond), strings.Join(lines[max(0, len(lines)-3):], "\n"))
	return text, err
}
