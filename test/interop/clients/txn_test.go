package clients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const txnPartitions = 3

// txnClient is a client library that supports transactions.
type txnClient interface {
	// transactional starts a producer of a transactional id. It is closed at the end of the test.
	transactional(ctx context.Context, t *testing.T, id string, timeout time.Duration) (txnProducer, error)
	// readCommitted returns the first n values that a read_committed consumer receives from a topic.
	readCommitted(ctx context.Context, topic string, n int) ([]string, error)
}

type txnProducer interface {
	// write begins a transaction, and writes a value to each partition of a topic. It also adds an offset of
	// partition 0 to the transaction, for the group that is named like the topic.
	write(ctx context.Context, topic, value string, offset int64) error
	end(ctx context.Context, commit bool) error
}

var txnClients = []struct {
	name string
	new  func(t *testing.T, bootstrap []string) txnClient
}{
	{"franz-go", func(t *testing.T, b []string) txnClient { return newFranz(t, b).(txnClient) }},
	{"sarama", func(t *testing.T, b []string) txnClient { return newSarama(t, b).(txnClient) }},
	{"librdkafka", func(t *testing.T, b []string) txnClient { return newRdkafka(t, b).(txnClient) }},
	{"kafkajs", func(t *testing.T, b []string) txnClient {
		cmd := exec.Command("node", "transactions.js", strings.Join(b, ","))
		cmd.Dir, cmd.Env = installKafkaJS(t), append(os.Environ(), "KAFKAJS_NO_PARTITIONER_WARNING=1")
		return startTxnProgram(t, cmd)
	}},
	{"java", func(t *testing.T, b []string) txnClient {
		return startTxnProgram(t, javaCommand(context.Background(), t, kafka.Server, "Transactions", strings.Join(b, ",")))
	}},
}

// TestTransactions has each client commit, abort, time out and be fenced, on one node and on three.
func TestTransactions(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			cl := proctest.Run(t, proctest.Config{Nodes: nodes, Args: []string{"-o", "group.initial.rebalance.delay.ms=0"}})
			var clients sync.WaitGroup // concurrently, because each mostly waits for its timeout
			for _, c := range txnClients {
				clients.Go(func() {
					t.Run(c.name, func(t *testing.T) { testTransactions(t, cl, c.name, c.new(t, cl.Bootstrap())) })
				})
			}
			clients.Wait()
		})
	}
}

var fencing = regexp.MustCompile(`(?i)fenced|old epoch`)

// testTransactions uses name for the topic, the group and the transactional id.
func testTransactions(t *testing.T, cl *proctest.Cluster, name string, c txnClient) {
	ctx, adm := patient(t), kadm.NewClient(timeReader(t, cl))
	if _, err := adm.CreateTopic(ctx, txnPartitions, int16(len(cl.Nodes)), nil, name); err != nil {
		t.Fatal(err)
	}
	awaitLeaders(ctx, t, cl.Bootstrap(), name)
	must := func(step string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
	start := func(timeout time.Duration) txnProducer {
		t.Helper()
		p, err := c.transactional(ctx, t, name, timeout)
		must("start a producer", err)
		return p
	}
	wantFenced := func(step string, err error) {
		t.Helper()
		if t.Logf("%s: %v", step, err); err == nil || !fencing.MatchString(err.Error()) {
			t.Fatalf("%s: got %v, want a fencing error", step, err)
		}
	}
	// settled waits for the markers of the last transaction, and checks its state and the group's offset.
	settled := func(state string, offset int64) {
		t.Helper()
		for got := ""; got != state; time.Sleep(20 * time.Millisecond) {
			described, err := adm.DescribeTransactions(ctx, name)
			must("wait for "+state+" in state "+got, err)
			got = described[name].State
		}
		offsets, err := adm.FetchOffsets(ctx, name)
		must("fetch offsets", err)
		if got, _ := offsets.Lookup(name, 0); got.At != offset {
			t.Fatalf("the committed offset is %d in state %s, want %d", got.At, state, offset)
		}
	}

	p := start(time.Minute)
	must("write", p.write(ctx, name, "committed", 1))
	must("commit", p.end(ctx, true))
	settled("CompleteCommit", 1)
	must("write", p.write(ctx, name, "aborted", 2))
	must("abort", p.end(ctx, false))
	settled("CompleteAbort", 1)

	p = start(5 * time.Second)
	must("write", p.write(ctx, name, "timed-out", 3))
	settled("CompleteAbort", 1)
	wantFenced("commit after the timeout", p.end(ctx, true))

	zombie := start(time.Minute)
	must("write", zombie.write(ctx, name, "fenced", 4))
	p = start(time.Minute)
	must("write", p.write(ctx, name, "successor", 5))
	wantFenced("commit of a fenced producer", zombie.end(ctx, true))
	must("commit", p.end(ctx, true))
	settled("CompleteCommit", 5)

	// Each partition ends with a committed record, so any record that should be hidden displaces one of those.
	want := slices.Repeat([]string{"committed", "successor"}, txnPartitions)
	got, err := c.readCommitted(ctx, name, len(want))
	must("read", err)
	if diff := difference(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
		t.Errorf("read_committed: %s", diff)
	}
	readBack(ctx, t, cl, name, 5*txnPartitions) // read_uncommitted returns the hidden records too
}

// txnProgram is a client in another process. It reads one command per line, with tabs between the words, and
// responds with "ok" or "error" and further words. See java/Transactions.java and kafkajs/transactions.js.
type txnProgram struct {
	in        io.Writer
	out       *bufio.Scanner
	kill      func()
	producers int
}

func startTxnProgram(t *testing.T, cmd *exec.Cmd) *txnProgram {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	p := &txnProgram{in: in, out: bufio.NewScanner(out), kill: func() { _ = cmd.Process.Kill() }}
	t.Cleanup(func() {
		p.kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the client's log:\n%s", &stderr)
		}
	})
	return p
}

func (p *txnProgram) call(ctx context.Context, words ...string) ([]string, error) {
	defer context.AfterFunc(ctx, p.kill)()
	if _, err := fmt.Fprintln(p.in, strings.Join(words, "\t")); err != nil {
		return nil, err
	}
	if !p.out.Scan() {
		return nil, errors.New("the client has exited")
	}
	response := strings.Split(p.out.Text(), "\t")
	if response[0] != "ok" {
		return nil, errors.New(p.out.Text())
	}
	return response[1:], nil
}

func (p *txnProgram) transactional(ctx context.Context, _ *testing.T, id string, timeout time.Duration) (txnProducer, error) {
	p.producers++
	producer := remoteProducer{p, fmt.Sprint(p.producers)}
	_, err := p.call(ctx, "start", producer.handle, id, fmt.Sprint(timeout.Milliseconds()))
	return producer, err
}

func (p *txnProgram) readCommitted(ctx context.Context, topic string, n int) ([]string, error) {
	return p.read(ctx, topic, "read_committed", n)
}

// read works only for Java: the kafkajs program ignores the isolation level.
func (p *txnProgram) read(ctx context.Context, topic, isolation string, n int) ([]string, error) {
	return p.call(ctx, "read", topic, fmt.Sprint(n), isolation)
}

type remoteProducer struct {
	program *txnProgram
	handle  string
}

func (r remoteProducer) write(ctx context.Context, topic, value string, offset int64) error {
	_, err := r.program.call(ctx, "write", r.handle, topic, fmt.Sprint(txnPartitions), value, fmt.Sprint(offset))
	return err
}

func (r remoteProducer) end(ctx context.Context, commit bool) error {
	_, err := r.program.call(ctx, map[bool]string{true: "commit", false: "abort"}[commit], r.handle)
	return err
}

// openTransaction writes a value to partition 0 of a topic and leaves the transaction open.
func openTransaction(ctx context.Context, t *testing.T, cl *proctest.Cluster, id, topic string) *kgo.Client {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	if err := errors.Join(k.BeginTransaction(), k.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(id)}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	return k
}

// TestKafkaJSTypes checks the type annotations of kafkajs/transactions.js.
func TestKafkaJSTypes(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(patient(t), "node_modules/.bin/tsc", "--noEmit", "--allowJs", "--checkJs", "--strict", "--noUnusedLocals",
		"--skipLibCheck", "--module", "node16", "--lib", "es2022", "transactions.js")
	cmd.Dir = installKafkaJS(t)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("tsc: %v\n%s", err, out)
	}
}
