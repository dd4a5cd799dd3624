// Package demo implements the command that runs a local three-node cluster and kills its Raft leader under load.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
)

const (
	topicName  = "demo"
	groupName  = "demo-readers"
	partitions = 6
	timeLimit  = 90 * time.Second // something hangs
)

// Command makes the command.
func Command(g *command.Globals) *cobra.Command {
	var keep bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a failover demo on a local three-node cluster",
		Long: "Starts three node processes in a temporary directory, writes records with acks=all, and reads them with a\n" +
			"consumer group. Under load, it kills the Raft leader with kill -9 and restarts it. It then verifies every\n" +
			"acknowledged record. The last line is PASS or FAIL, and the exit code is 0 or 1.",
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, err := g.Settings(cmd)
			if err != nil {
				return err
			}
			if len(settings) > 0 {
				return command.Usagef("demo selects its own ports and directories; omit %s", settings[0].Flag)
			}
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("cannot locate this executable to start the nodes: %w", err)
			}
			d := &scenario{env: g.Env, binary: self, out: g.Out, began: time.Now()}
			return d.run(cmd.Context(), keep)
		},
	}
	cmd.Flags().BoolVar(&keep, "keep", false, "keep the cluster running until Ctrl-C")
	return cmd
}

// scenario is one run. Its own goroutine does one step after the other; the load's goroutines and one a
// node process end with it.
type scenario struct {
	env    *command.Env
	binary string
	out    io.Writer
	began  time.Time

	cancel context.CancelFunc // ends the demo when its output is closed

	dir   string
	nodes []*node
	load  *load
	cl    *kgo.Client // for the steps' own requests
	times []string    // the measured times, for the last lines
}

// run shows everything, cleans up and judges.
func (d *scenario) run(ctx context.Context, keep bool) (err error) {
	if d.dir, err = os.MkdirTemp("", "chronik-demo-"); err != nil {
		return fmt.Errorf("cannot create a temporary directory: %w; set TMPDIR to another location", err)
	}
	// Without a reader of the output (demo | head) the demo ends, and cleans up: asking for SIGPIPE
	// makes a write fail where it would end the process.
	ctx, d.cancel = context.WithCancel(ctx)
	defer d.cancel()
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	defer signal.Stop(broken)
	limited, cancel := context.WithTimeoutCause(ctx, timeLimit, fmt.Errorf("timed out after %v", timeLimit))
	defer cancel()
	err = d.steps(limited)
	if err == nil && keep {
		d.invite(ctx)
	}
	clean := err == nil && ctx.Err() == nil
	if stopErr := d.stop(clean); err == nil && clean {
		err = stopErr
	}
	switch {
	case ctx.Err() != nil && !(keep && err == nil):
		_ = os.RemoveAll(d.dir)
		return errors.New("interrupted; stopped the nodes and removed their data")
	case err != nil:
		if cause := context.Cause(limited); cause != nil && errors.Is(err, limited.Err()) {
			err = cause
		}
		d.text("")
		d.text("FAIL after %s: %v", d.elapsed(), err)
		d.text("the data and logs of the nodes remain in %s", d.dir)
		return command.ErrReported
	}
	_ = os.RemoveAll(d.dir)
	if !keep {
		d.printSummary()
	}
	return nil
}

// elapsed is the time since the demo began.
func (d *scenario) elapsed() string { return fmt.Sprintf("%.1f s", time.Since(d.began).Seconds()) }

// say writes a line of progress; text one without the time.
func (d *scenario) say(format string, args ...any) {
	d.text("%6s  %s", d.elapsed(), fmt.Sprintf(format, args...))
}

func (d *scenario) text(format string, args ...any) {
	if _, err := fmt.Fprintf(d.out, format+"\n", args...); err != nil {
		d.cancel()
	}
}

// took notes a measured time.
func (d *scenario) took(what string, span time.Duration) {
	d.times = append(d.times, fmt.Sprintf("%s %d ms", what, span.Milliseconds()))
}

func (d *scenario) printSummary() {
	d.text("")
	for _, t := range d.times {
		d.text("  %s", t)
	}
	d.text("PASS in %s", d.elapsed())
}

// steps is the demo from the first process to the last comparison.
func (d *scenario) steps(ctx context.Context) error {
	if err := d.start(ctx); err != nil {
		return err
	}
	if err := d.connect(); err != nil {
		return err
	}
	defer d.cl.Close()
	if err := d.prepare(ctx); err != nil {
		return err
	}
	load, err := startLoad(ctx, d.addrs())
	if err != nil {
		return err
	}
	d.load = load
	defer load.close()
	if err := d.watch(ctx); err != nil {
		return err
	}
	dead, err := d.killLeader(ctx)
	if err != nil {
		return err
	}
	if err := d.restart(ctx, dead); err != nil {
		return err
	}
	return d.check(ctx)
}

// start runs the three processes and waits until each is ready.
func (d *scenario) start(ctx context.Context) error {
	ports, usual, err := choosePorts()
	if err != nil {
		return err
	}
	d.nodes = newNodes(d.binary, d.dir, ports, d.env.Environ)
	d.say("three nodes of chronik-server %s in %s", d.env.Version, d.dir)
	if !usual {
		d.say("some default ports are in use; using other ports")
	}
	began := time.Now()
	for _, n := range d.nodes {
		if err := n.start(); err != nil {
			return err
		}
		d.say("  node %d: Kafka %s, Raft %s, admin %s, pid %d", n.id, n.kafka, n.raft, n.admin, n.pid())
	}
	for _, n := range d.nodes {
		if err := n.waitReady(ctx); err != nil {
			return err
		}
	}
	d.took("cluster formed, all three ready after", time.Since(began))
	return nil
}

func (d *scenario) addrs() []string {
	var addrs []string
	for _, n := range d.nodes {
		addrs = append(addrs, n.kafka)
	}
	return addrs
}

func (d *scenario) connect() (err error) {
	d.cl, err = kgo.NewClient(
		kgo.SeedBrokers(d.addrs()...), kgo.ClientID("chronik-demo"), kgo.MetadataMinAge(50*time.Millisecond), kgo.DialTimeout(time.Second),
	)
	return err
}

// prepare makes the topic, with a replica on each node.
func (d *scenario) prepare(ctx context.Context) error {
	leader, term, err := d.quorum(ctx, 0)
	if err != nil {
		return err
	}
	d.say("ready; Raft leader is node %d, term %d", leader, term)
	answer, err := kadm.NewClient(d.cl).CreateTopic(ctx, partitions, int16(len(d.nodes)), nil, topicName)
	if err == nil {
		err = answer.Err
	}
	if err != nil {
		return fmt.Errorf("cannot create topic %s: %s", topicName, client.ErrorText(err, answer.ErrMessage))
	}
	d.say("topic %s: %d partitions, each with a replica on every node", topicName, partitions)
	return nil
}

// watch lets writer and readers run until both have got going.
func (d *scenario) watch(ctx context.Context) error {
	d.say("started a producer (acks=all, idempotent) and a consumer group with two members")
	for {
		acked, read := d.load.counts()
		if acked >= 8000 && read >= 4000 {
			break
		}
		if err := d.wait(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("%d records acknowledged, %d read by the group: %w", acked, read, err)
		}
	}
	acked, read := d.load.counts()
	d.say("%d records acknowledged, %d read by the group", acked, read)
	return nil
}

// wait lets some time pass, and fails if the load has failed or a node has ended by itself.
func (d *scenario) wait(ctx context.Context, span time.Duration) error {
	t := time.NewTimer(span)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
	}
	for _, n := range d.nodes {
		if err := n.failure(); err != nil {
			return err
		}
	}
	if d.load != nil {
		return d.load.failure()
	}
	return nil
}

// quorum asks the living nodes, one after the other, for the Raft leader, until one names a node other than not.
func (d *scenario) quorum(ctx context.Context, not int32) (leader, term int32, err error) {
	for {
		for i, n := range d.nodes {
			if !n.running() {
				continue
			}
			ask, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			answer, err := health.DescribeQuorum(ask, d.cl.SeedBrokers()[i])
			cancel()
			if err == nil && answer.LeaderID > 0 && answer.LeaderID != not {
				return answer.LeaderID, answer.LeaderEpoch, nil
			}
		}
		if err := d.wait(ctx, 5*time.Millisecond); err != nil {
			return 0, 0, fmt.Errorf("no node reports a Raft leader: %w", err)
		}
	}
}

// killLeader ends the Raft leader with kill -9, and shows that the cluster goes on.
func (d *scenario) killLeader(ctx context.Context) (*node, error) {
	id, term, err := d.quorum(ctx, 0)
	if err != nil {
		return nil, err
	}
	dead := d.nodes[id-1]
	pid := dead.pid()
	before, commits := d.load.beginPause(), d.load.commits.Load()
	killed := time.Now()
	dead.kill()
	d.say("killed the Raft leader: kill -9 of node %d, pid %d", id, pid)
	next, nextTerm, err := d.quorum(ctx, id)
	if err != nil {
		return nil, err
	}
	if nextTerm <= term {
		return nil, fmt.Errorf("node %d leads in term %d, which is not greater than the killed leader's term %d", next, nextTerm, term)
	}
	elected := time.Since(killed)
	d.took("new Raft leader after", elected)
	d.say("node %d is the new Raft leader, term %d, %d ms after the kill", next, nextTerm, elected.Milliseconds())
	if err := d.createTopic(ctx, fmt.Sprintf("made-without-node-%d", id)); err != nil {
		return nil, err
	}
	created := time.Since(killed)
	d.took("first topic created after", created)
	d.say("created a topic through the new leader, %d ms after the kill", created.Milliseconds())
	return dead, d.without(ctx, before, commits)
}

// createTopic asks the living nodes, one after the other, until one has created the topic. It does not
// leave the choice to the client library, which would wait for the dead node for a while.
func (d *scenario) createTopic(ctx context.Context, name string) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, -1
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), 1000
	for {
		var refused error
		for i, n := range d.nodes {
			if !n.running() {
				continue
			}
			ask, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
			resp, err := d.cl.SeedBrokers()[i].Request(ask, req)
			cancel()
			if err == nil {
				answer := resp.(*kmsg.CreateTopicsResponse).Topics[0]
				if answer.ErrorCode == kerr.TopicAlreadyExists.Code {
					return nil // an earlier attempt was answered too late
				}
				err = client.KafkaError(answer.ErrorCode, answer.ErrorMessage)
			}
			if err == nil {
				return nil
			}
			refused = err
		}
		if err := d.wait(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("cannot create a topic through the new leader (%s): %w", client.ErrorText(refused, ""), err)
		}
	}
}

// without waits until every partition takes records again, and the group reads and commits again.
func (d *scenario) without(ctx context.Context, before [partitions]int, commits int64) error {
	for !d.load.progressed(before) {
		if err := d.wait(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("some partitions accept no writes without the killed node: %w", err)
		}
	}
	pause := d.load.longestPause()
	d.took("longest time without an acknowledged write to a partition", pause)
	d.say("all %d partitions accept writes again; the longest pause was %d ms", partitions, pause.Milliseconds())
	for !d.load.readOn(before) || d.load.commits.Load() == commits {
		if err := d.wait(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("the consumer group stalled without the killed node: %w", err)
		}
	}
	d.say("the consumer group continues to read and commit")
	return nil
}

// inSync waits until every replica of the topic is in sync.
func (d *scenario) inSync(ctx context.Context) error {
	adm := kadm.NewClient(d.cl)
	for {
		topics, err := adm.ListTopics(ctx, topicName)
		if err == nil && topics.Has(topicName) {
			behind := len(topics[topicName].Partitions) != partitions
			for _, p := range topics[topicName].Partitions {
				behind = behind || len(p.ISR) < len(d.nodes)
			}
			if !behind {
				return nil
			}
		}
		if err := d.wait(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("the node did not rejoin the ISR: %w", err)
		}
	}
}

// restart starts the dead node again and waits until it has all records.
func (d *scenario) restart(ctx context.Context, dead *node) error {
	began := time.Now()
	if err := dead.start(); err != nil {
		return err
	}
	if err := dead.waitReady(ctx); err != nil {
		return err
	}
	ready := time.Since(began)
	d.took(fmt.Sprintf("node %d ready again after", dead.id), ready)
	d.say("node %d is back, ready %d ms after its start", dead.id, ready.Milliseconds())
	if err := d.inSync(ctx); err != nil {
		return err
	}
	d.took("all its replicas in sync after", time.Since(began))
	d.say("its replicas of all %d partitions are in sync again", partitions)
	return nil
}

// check stops the writer, and checks that the acknowledged records are in the topic, and that the group has read them.
func (d *scenario) check(ctx context.Context) error {
	acked, err := d.load.finish(ctx)
	if err != nil {
		return err
	}
	d.say("producer stopped: %d records acknowledged", acked)
	found, err := readBack(ctx, d.cl, d.addrs(), d.load)
	if err != nil {
		return err
	}
	d.say("verified all %d: no loss, duplicates, reordering or corruption (%d records read)", acked, found)
	for {
		missing := d.load.unreadByGroup()
		if missing == 0 {
			break
		}
		if err := d.wait(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("the consumer group has not read %s: %w", client.Plural(missing, "acknowledged record"), err)
		}
	}
	if err := d.load.commit(ctx); err != nil {
		return err
	}
	d.say("the consumer group has read and committed all of them")
	return nil
}

// invite leaves the cluster to a person until Ctrl-C.
func (d *scenario) invite(ctx context.Context) {
	d.printSummary()
	self := d.binary
	if strings.ContainsAny(self, " \t") {
		self = `"` + self + `"`
	}
	bootstrap := strings.Join(d.addrs(), ",")
	d.text("")
	d.text("The cluster is running. Bootstrap servers: %s", bootstrap)
	d.text("Try, in another terminal:")
	d.text("")
	d.text("  %s cluster status -b %s", self, bootstrap)
	d.text("  %s group describe %s -b %s", self, groupName, bootstrap)
	d.text("  %s consume %s -n 5 -b %s", self, topicName, bootstrap)
	d.text("  %s produce greetings hello world -b %s", self, bootstrap)
	d.text("")
	d.text("Ctrl-C stops the cluster and removes its data.")
	<-ctx.Done()
}

// stop ends the nodes, in order if all went well, else at once.
func (d *scenario) stop(clean bool) error {
	began := time.Now()
	var failed error
	if clean {
		for _, n := range d.nodes {
			n.interrupt()
		}
	}
	for _, n := range d.nodes {
		if clean {
			failed = errors.Join(failed, n.waitStopped(20*time.Second))
		}
		n.kill()
	}
	if clean && failed == nil {
		d.took("all three shut down cleanly after", time.Since(began))
	}
	return failed
}
