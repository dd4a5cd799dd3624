package integration

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// shell runs commands against a single node.
type shell struct {
	t   *testing.T
	ctx context.Context
	cl  *proctest.Cluster
}

func newShell(t *testing.T) *shell {
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"-o", "transaction.state.log.num.partitions=2"}})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	t.Cleanup(cancel)
	s := &shell{t, ctx, cl}
	s.want(0, "topic create orders -p 1 -r 1", "orders")
	return s
}

// run returns the exit code and both outputs of a command line.
func (s *shell) run(line string) (int, string) {
	cmd := command(s.ctx, s.t, s.cl, strings.Fields(line)...)
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

func (s *shell) want(code int, line, pattern string) {
	s.t.Helper()
	if got, out := s.run(line); got != code || !regexp.MustCompile(pattern).MatchString(out) {
		s.t.Errorf("%s: exit code %d, want %d and %q:\n%s", line, got, code, pattern, out)
	}
}

// await repeats a command until its output matches. Markers are written after a commit is acknowledged.
func (s *shell) await(line, pattern string) {
	s.t.Helper()
	for _, out := s.run(line); !regexp.MustCompile(pattern).MatchString(out); _, out = s.run(line) {
		if time.Sleep(10 * time.Millisecond); s.ctx.Err() != nil {
			s.t.Fatalf("%s: want %q:\n%s", line, pattern, out)
		}
	}
}

// openFrom matches the warning of a consume command that ends at an open transaction.
func openFrom(offset int) string {
	return fmt.Sprintf("chronik-server: warning: an open transaction hides the records of orders-0 from offset %d; .*\n", offset)
}

// producer is a produce command whose transaction stays open until its input ends.
type producer struct {
	*exec.Cmd
	in  io.WriteCloser
	out output
}

func (s *shell) begin(id, value string) *producer {
	s.t.Helper()
	p := &producer{Cmd: command(s.ctx, s.t, s.cl, "produce", "orders", "--transactional-id", id, "--transaction-timeout", "10m")}
	p.Stdout, p.Stderr = &p.out, &p.out
	var err error
	if p.in, err = p.StdinPipe(); err == nil {
		err = p.Start()
	}
	if err == nil {
		_, err = io.WriteString(p.in, value+"\n")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.await("consume orders", value)
	return p
}

func TestTransactionCommands(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.want(0, "txn list", "^no transactions\n$")
	s.want(0, "produce orders --transactional-id first a b", "wrote 2 records")
	s.await("consume orders --read-committed", "^a\nb\n$")

	interrupted, fenced := s.begin("second", "interrupted"), s.begin("third", "fenced")
	s.want(0, "produce orders plain", "wrote 1 record")
	s.want(0, "consume orders --read-committed", "^a\nb\n"+openFrom(3)+"$")
	s.want(0, "consume orders --read-committed --until 1", "^a\n$")
	s.want(0, "consume orders --read-committed -n 1", "^a\n$")
	s.want(0, "txn list --state ongoing --format name", "^second\nthird\n$")
	s.want(0, "txn describe third", `third +Ongoing .* 10m0s +\S+ +orders:0`)
	s.want(0, "txn find-hanging --min-age 0", "no hanging transactions")
	s.want(1, "txn abort --topic orders --partition 0 --start-offset 4", `not hanging: it belongs to transactional id "third"`)

	if err := interrupted.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := interrupted.Wait(); err == nil || !strings.Contains(interrupted.out.String(), "was not committed") {
		t.Errorf("the interrupted producer: %v: %s", err, &interrupted.out)
	}
	s.await("txn describe second", "CompleteAbort")
	s.want(0, "consume orders --read-committed", "^a\nb\n"+openFrom(4)+"$") // ends after an aborted record, whose marker it cannot read yet

	s.want(0, "txn abort third", "fenced the producer of third")
	fenced.in.Close()
	if err := fenced.Wait(); err == nil || !strings.Contains(fenced.out.String(), "another producer has taken over") {
		t.Errorf("the fenced producer: %v: %s", err, &fenced.out)
	}
	s.await("consume orders --read-committed", "^a\nb\nplain\n$")
	s.want(0, "consume orders", "^a\nb\ninterrupted\nfenced\nplain\n$")

	s.want(1, "txn abort first", "no transaction to abort; its state is CompleteCommit")
	s.want(3, "txn describe firts", "does not exist; did you mean first")
	s.want(2, "txn list --state open", "must be one of Ongoing")
	s.want(2, "txn abort --topic orders", "specify a transactional id, or")
	s.want(2, "produce orders --transactional-id x --acks 1 v", "needs --acks all")
	s.want(2, "produce orders --transactional-id x --transaction-timeout 24h v", "transaction.max.timeout.ms")
}

func TestAHangingTransactionIsFoundAndAborted(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.want(0, "produce orders before", "offset 0")

	// Verification keeps clients from leaving a hanging transaction, so the test appends one to the segment.
	node := s.cl.Nodes[0]
	node.Kill9()
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch, b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 1, 0, 777_777, 3, 0, true
	b.Add(time.Now().Add(-time.Hour).UnixMilli(), nil, []byte("hanging"))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	segment := filepath.Join(node.DataDir, "orders-0", "00000000000000000000.log")
	content, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	first, _, err := record.Next(content)
	if err == nil {
		err = os.WriteFile(segment, append(first, batch...), 0o644)
	}
	if err == nil {
		err = node.Start()
	}
	if err == nil {
		err = node.WaitReady(s.ctx)
	}
	if err != nil {
		t.Fatal(err)
	}

	s.await("produce orders after", "offset 2")
	s.want(0, "consume orders --read-committed", "^before\n"+openFrom(1)+"$")
	s.want(0, "txn find-hanging --min-age 2h", "no hanging transactions\n.*add --min-age 0")
	s.want(1, "txn find-hanging", `orders +0 +1 +777777 +3 (?s:.*)txn abort --topic orders --partition 0 --start-offset 1`)
	s.want(3, "txn abort --topic orders --partition 0 --start-offset 0", "no open transaction starts at offset 0")
	s.want(0, "txn abort --topic orders --partition 0 --start-offset 1", "aborted the transaction at offset 1 of orders-0")
	s.want(0, "consume orders --read-committed", "^before\nafter\n$")
	s.want(0, "txn find-hanging --topic orders", "no hanging transactions")
}
