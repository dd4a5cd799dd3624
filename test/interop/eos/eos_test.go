//go:build eos && linux

package eos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	partitions = 3
	// patience bounds each wait. It covers a JVM start on a busy machine and a transaction timeout.
	patience = 3 * time.Minute
	// maxMisses bounds the extra kills of an application that has not had to repeat any work yet.
	maxMisses = 5
)

func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	seconds, err := strconv.Atoi(cmp.Or(os.Getenv("TEST_SECONDS"), "120"))
	if err != nil {
		t.Fatalf("TEST_SECONDS: %v", err)
	}
	for _, app := range applications {
		t.Run(app.name, func(t *testing.T) {
			t.Parallel()
			r := newRun(t, app)
			r.catchUp()
			end := time.Now().Add(time.Duration(seconds) * time.Second)

			r.killCoordinator()
			for misses := 0; r.uncommitted.repeated() == 0; misses++ {
				if misses == maxMisses {
					t.Fatalf("%d kills of the application interrupted no transaction", misses)
				}
				r.killApplicationInTransaction()
			}
			faults := []func(){r.killLeader, r.killApplication, r.killAllNodes, r.killCoordinator, r.killApplicationAndNode}
			for i := 0; time.Now().Before(end); i++ {
				time.Sleep(rand.N(time.Second)) // varies the phase of the transaction that the fault hits
				faults[i%len(faults)]()
			}
			r.verify()
		})
	}
}

// run is one application with its cluster, its input and the consumers of its output.
type run struct {
	t         *testing.T
	dir       string
	classPath string
	started   time.Time
	cluster   *proctest.Cluster
	admin     *kadm.Client
	job       job
	process   *proctest.Process // nil while the test has stopped the application
	input     *feeder

	committed, uncommitted *reader

	nodeKills, applicationKills int
}

func newRun(t *testing.T, app application, nodeArgs ...string) *run {
	r := &run{t: t, dir: t.TempDir(), classPath: compile(t, app.name), started: time.Now()}
	r.cluster = proctest.Run(t, proctest.Config{Nodes: 3, Attr: proctest.DiesWithParent(), Args: append([]string{
		// These shorten the restart of an application.
		"-o", "group.initial.rebalance.delay.ms=0", "-o", "group.min.session.timeout.ms=1000",
	}, nodeArgs...)})
	r.admin = kadm.NewClient(newClient(t, r.cluster))
	r.job = app.setUp(r)
	createTopic(t, r.cluster, r.job.output)
	r.committed = startReader(t, r.cluster, r.job.output, kgo.ReadCommitted())
	r.uncommitted = startReader(t, r.cluster, r.job.output, kgo.ReadUncommitted())
	r.input = startFeeder(t, r.job.write)
	r.process = newProcess(t)
	r.launch(r.process, r.job.command())
	if r.job.deploy != nil {
		r.await("the job is deployed", r.job.deploy)
	}
	return r
}

func (r *run) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("%5.1f s: %s", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}

func (r *run) bootstrap() string { return strings.Join(r.cluster.Bootstrap(), ",") }

// await polls until check succeeds. An application that exits by itself fails the test, because it must
// survive every fault of the cluster.
func (r *run) await(what string, check func(context.Context) error) {
	r.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
		err := check(ctx)
		cancel()
		switch {
		case err == nil:
			return
		case r.t.Failed():
			r.t.FailNow()
		case r.process != nil && !r.process.Running():
			r.t.Fatalf("waiting until %s: the application exited: %v", what, r.process.Wait())
		case time.Now().After(deadline):
			r.t.Fatalf("waiting until %s: %v", what, err)
		}
	}
}

// catchUp waits until the committed output has all input so far, and some that is yet to be written.
func (r *run) catchUp() {
	r.t.Helper()
	r.awaitOutput(r.input.count() + 1)
}

func (r *run) awaitOutput(inputs int) {
	r.t.Helper()
	r.await("the output is complete", func(context.Context) error {
		if n := r.committed.repeated(); n > 0 {
			r.t.Fatalf("the committed output has %d duplicates", n)
		}
		return errors.Join(r.committed.covers(inputs), r.uncommitted.covers(inputs))
	})
}

// openTransaction reports whether the output has records of an open transaction.
func (r *run) openTransaction(ctx context.Context) (bool, error) {
	// In this order, a transaction that starts between the two requests is not mistaken for an earlier one.
	ends, err := r.admin.ListEndOffsets(ctx, r.job.output)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return false, err
	}
	stable, err := r.admin.ListCommittedOffsets(ctx, r.job.output)
	if err = cmp.Or(err, stable.Error()); err != nil {
		return false, err
	}
	for p, end := range ends[r.job.output] {
		if stable[r.job.output][p].Offset < end.Offset {
			return true, nil
		}
	}
	return false, nil
}

// killCoordinator kills the coordinator of an ongoing transaction.
func (r *run) killCoordinator() {
	var id int32
	r.await("a transaction is ongoing", func(ctx context.Context) error {
		ongoing, err := r.admin.ListTransactions(ctx, nil, []string{"Ongoing"})
		for _, txn := range ongoing {
			id = txn.Coordinator
			return nil
		}
		return cmp.Or(err, errors.New("none is listed"))
	})
	r.outage("the transaction coordinator", r.cluster.Nodes[id-1])
}

// killLeader kills the leader of an output partition.
func (r *run) killLeader() {
	var id int32
	r.await("the output has a leader", func(ctx context.Context) error {
		topics, err := r.topics(ctx)
		if id = topics[r.job.output].Partitions[rand.Int32N(partitions)].Leader; id < 1 {
			return cmp.Or(err, errors.New("none is listed"))
		}
		return nil
	})
	r.outage("a partition leader", r.cluster.Nodes[id-1])
}

// outage kills a node and restarts it after the application has made progress without it.
func (r *run) outage(role string, node *proctest.Node) {
	r.logf("killing %s, node %d", role, node.ID)
	r.killNodes(node)
	r.catchUp()
	r.restartNodes()
}

func (r *run) killAllNodes() {
	r.logf("killing all nodes")
	r.killNodes(r.cluster.Nodes...)
	r.restartNodes()
	r.catchUp()
}

func (r *run) killNodes(nodes ...*proctest.Node) {
	for _, n := range nodes {
		if !n.Running() {
			r.t.Fatalf("node %d exited by itself: %v", n.ID, n.Wait())
		}
		n.Signal(os.Kill)
	}
	for _, n := range nodes {
		_ = n.Wait()
		r.nodeKills++
	}
}

// restartNodes starts the killed nodes and waits for full ISRs, so that the next fault leaves a quorum.
func (r *run) restartNodes() {
	if err := r.cluster.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.await("the nodes are ready", r.cluster.WaitReady)
	r.await("all replicas are in sync", func(ctx context.Context) error {
		topics, err := r.topics(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(p.Replicas) {
				err = fmt.Errorf("%s-%d has the ISR %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	})
}

func (r *run) topics(ctx context.Context) (kadm.TopicDetails, error) {
	// Requesting the authorized operations bypasses the client's metadata cache.
	return r.admin.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx))
}

// killApplicationInTransaction kills the application while the output has uncommitted records.
func (r *run) killApplicationInTransaction() {
	r.pauseApplicationInTransaction()
	r.killApplication()
}

// pauseApplicationInTransaction leaves the application paused while the output has uncommitted records. It pauses the
// process to look, because a transaction may last only milliseconds.
func (r *run) pauseApplicationInTransaction() {
	r.await("the paused application has an open transaction", func(ctx context.Context) error {
		r.process.Signal(syscall.SIGSTOP)
		open, err := r.openTransaction(ctx)
		if open {
			time.Sleep(200 * time.Millisecond) // lets a commit that was already sent finish
			open, err = r.openTransaction(ctx)
		}
		if !open {
			r.process.Signal(syscall.SIGCONT)
			return cmp.Or(err, errors.New("all output is stable"))
		}
		return nil
	})
}

func (r *run) killApplication() {
	r.logf("killing the application")
	r.restartApplication()
	r.catchUp()
}

// killApplicationAndNode makes the application recover its transaction while a node fails over.
func (r *run) killApplicationAndNode() {
	node := r.cluster.Nodes[rand.N(len(r.cluster.Nodes))]
	r.logf("killing the application and node %d", node.ID)
	r.killNodes(node)
	r.restartApplication()
	r.catchUp()
	r.restartNodes()
}

func (r *run) restartApplication() {
	if !r.process.Running() {
		r.t.Fatalf("the application exited by itself: %v", r.process.Wait())
	}
	r.process.Kill9()
	r.applicationKills++
	r.launch(r.process, r.job.command())
}

// verify stops the input and checks the whole output with a new consumer.
func (r *run) verify() {
	inputs := r.input.stop()
	r.awaitOutput(inputs)
	final := r.readOutput(kgo.ReadCommitted())
	records := final.all()
	if err := final.covers(inputs); err != nil || len(records) != inputs {
		r.t.Fatalf("the committed output has %d records for %d inputs, with %d duplicates (%v)",
			len(records), inputs, final.repeated(), err)
	}
	if r.job.check != nil {
		if err := r.job.check(records); err != nil {
			r.t.Fatal(err)
		}
	}
	r.logf("%d inputs committed once; %d aborted records; %d node kills; %d application kills",
		inputs, r.uncommitted.repeated(), r.nodeKills, r.applicationKills)
}

// readOutput reads the whole output with a new consumer, once no transaction is open.
func (r *run) readOutput(level kgo.IsolationLevel) *reader {
	var ends kadm.ListedOffsets
	r.await("no transaction is open", func(ctx context.Context) (err error) {
		if ends, err = r.admin.ListEndOffsets(ctx, r.job.output); err != nil {
			return err
		}
		open, err := r.openTransaction(ctx)
		if open {
			return errors.New("the last stable offset is below the high watermark")
		}
		return cmp.Or(err, ends.Error())
	})
	output := startReader(r.t, r.cluster, r.job.output, level)
	r.await("the output is read again", func(context.Context) error { return output.reached(ends) })
	return output
}
