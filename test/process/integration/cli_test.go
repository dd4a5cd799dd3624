package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// output is what a command that runs has written so far.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// await waits until a text stands in the output.
func (o *output) await(ctx context.Context, t *testing.T, text string) {
	t.Helper()
	for !strings.Contains(o.String(), text) {
		if time.Sleep(5 * time.Millisecond); ctx.Err() != nil {
			t.Fatalf("no %q in %q", text, o.String())
		}
	}
}

// command returns a command line of the binary that talks to a cluster.
func command(ctx context.Context, t *testing.T, cl *proctest.Cluster, args ...string) *exec.Cmd {
	t.Helper()
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return exec.CommandContext(ctx, bin, append(args, "-b", strings.Join(cl.Bootstrap(), ","))...)
}

// chronik runs a command line to its end and returns its standard output.
func chronik(ctx context.Context, t *testing.T, cl *proctest.Cluster, args ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := command(ctx, t, cl, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, &errs)
	}
	return out.String()
}

// awaitUnhealthy waits until the cluster's status is what it should be, of a node that may be slow to answer.
func awaitUnhealthy(ctx context.Context, t *testing.T, cl *proctest.Cluster, want string) {
	t.Helper()
	for {
		out, err := command(ctx, t, cl, "cluster", "status").CombinedOutput()
		if err != nil && strings.Contains(string(out), want) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("cluster status: %v: %s", err, out)
		}
	}
}

// TestTheEndWithoutARecord reads logs whose last offsets hold nothing any more, by compaction and by DeleteRecords.
func TestTheEndWithoutARecord(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"-o", "log.cleaner.backoff.ms=20", "-o", "group.initial.rebalance.delay.ms=0"}})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	run := func(args ...string) string { t.Helper(); return chronik(ctx, t, cl, args...) }

	// Compaction removes records without a key, which a topic can have from before it was a compacted one.
	run("topic", "create", "late", "-p", "1", "-r", "1")
	run("produce", "late", "-k", "k", "kept")
	run("produce", "late", "a", "b", "c")
	adm := admin(t, cl.Bootstrap()...)
	full := sizeOf(ctx, t, adm, "late")
	run("topic", "alter", "late", "-c", "cleanup.policy=compact", "-c", "min.cleanable.dirty.ratio=0", "-c", "max.compaction.lag.ms=1", "-c", "segment.ms=1")
	for sizeOf(ctx, t, adm, "late") >= full {
		if time.Sleep(5 * time.Millisecond); ctx.Err() != nil {
			t.Fatal("the records without a key are still there")
		}
	}
	for _, args := range []string{"consume late", "consume late -e --until 3", "consume late -g readers"} {
		if got := run(strings.Fields(args)...); got != "kept\n" {
			t.Errorf("%s prints %q", args, got)
		}
	}
	if got := run("consume", "late", "-g", "readers"); got != "" {
		t.Errorf("the group is given %q again", got)
	}
	if got := run("bench", "consume", "late"); !strings.HasPrefix(got, "read 1 record") {
		t.Errorf("bench consume: %s", got)
	}

	// A group goes on where the log begins if what it had committed was deleted.
	run("topic", "create", "cut", "-p", "1", "-r", "1")
	run("produce", "cut", "a", "b", "c", "d")
	if got := run("consume", "cut", "-g", "readers", "-n", "2"); got != "a\nb\n" {
		t.Errorf("the group is given %q", got)
	}
	run("topic", "truncate", "cut", "--before", "end", "--yes")
	if got := run("consume", "cut", "-g", "readers"); got != "" {
		t.Errorf("nothing is there, and the group is given %q", got)
	}
	run("produce", "cut", "e")
	if got := run("consume", "cut", "-g", "readers"); got != "e\n" {
		t.Errorf("behind the deleted records the group is given %q", got)
	}
}

// TestTruncateKeepsWhatHasNoTime: records without a timestamp are not known to be older than anything.
func TestTruncateKeepsWhatHasNoTime(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for topic, at := range map[string]time.Time{"timeless": time.UnixMilli(-1), "dated": time.Now().Add(-time.Hour)} {
		if err := k.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("value"), Timestamp: at}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	const want = "dated-0: 1 record deleted, new start offset 1\n"
	if got := chronik(ctx, t, cl, "topic", "truncate", "timeless", "dated", "--before", "@-1m", "--yes"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// sizeOf is what a topic's logs have on disk.
func sizeOf(ctx context.Context, t *testing.T, adm *kadm.Client, topic string) int64 {
	t.Helper()
	all, err := adm.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	all.Each(func(d kadm.DescribedLogDir) {
		for _, p := range d.Topics[topic] {
			size += p.Size
		}
	})
	return size
}

// TestFollowOutlivesTheCoordinator restarts the only node, which keeps the group, under a member that follows a topic.
func TestFollowOutlivesTheCoordinator(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{"-o", "group.initial.rebalance.delay.ms=0"}})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	chronik(ctx, t, cl, "produce", "orders", "one")
	var out, errs output
	member := command(ctx, t, cl, "consume", "orders", "-g", "readers", "--follow")
	member.Stdout, member.Stderr = &out, &errs
	if err := member.Start(); err != nil {
		t.Fatal(err)
	}
	out.await(ctx, t, "one\n")
	cl.Nodes[0].Kill9()
	errs.await(ctx, t, "lost membership in group readers")
	if err := cl.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	if err := cl.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	chronik(ctx, t, cl, "produce", "orders", "two")
	out.await(ctx, t, "two\n")
	if n := strings.Count(errs.String(), "\n"); n != 1 {
		t.Errorf("it says more than that the group was out of reach: %s", errs.String())
	}
	if err := member.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := member.Wait(); err != nil {
		t.Errorf("interrupted, it ends with %v: %s", err, errs.String())
	}
}

// TestLargeRecords writes a record that is larger than the client library's batches: the topic decides whether it is taken.
func TestLargeRecords(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	const size = 3_000_000
	path := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(path, []byte("first\n"+strings.Repeat("x", size)+"\nlast\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	chronik(ctx, t, cl, "topic", "create", "large", "-p", "1", "-r", "1", "-c", "max.message.bytes=4000000")
	chronik(ctx, t, cl, "produce", "large", "-i", path)
	if got := chronik(ctx, t, cl, "consume", "large", "-f", `%S\n`); got != "5\n3000000\n4\n" {
		t.Errorf("the lengths of the records are %q", got)
	}
	chronik(ctx, t, cl, "bench", "produce", "large", "-n", "2", "--size", "3000000")

	chronik(ctx, t, cl, "topic", "create", "small", "-p", "1", "-r", "1")
	out, err := command(ctx, t, cl, "produce", "small", "-i", path).CombinedOutput()
	want := "a batch with a record of 3000000 bytes exceeds the topic's size limit (MESSAGE_TOO_LARGE); 'chronik-server config get max.message.bytes --topic small'"
	if err == nil || !strings.Contains(string(out), want) {
		t.Errorf("%v: %s", err, out)
	}
	if got := chronik(ctx, t, cl, "consume", "small"); got != "first\n" {
		t.Errorf("what came after the refused record is there: %q", got)
	}
	if out, err := command(ctx, t, cl, "bench", "produce", "small", "-n", "1", "--size", "3000000").CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("bench: %v: %s", err, out)
	}
}

// TestUnreadableRecordsAreTold damages the first batch of a partition behind the node's back: consumers get an error, and whoever asks how
// the node or the cluster is learns which partition it is.
func TestUnreadableRecordsAreTold(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	n := cl.Nodes[0]
	chronik(ctx, t, cl, "produce", "hurt", "a", "b")
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(n.DataDir, "hurt-0", "00000000000000000000.log"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{7}, 27) // covered by the CRC, so the node cannot correct it
	if err := errors.Join(err, f.Close(), n.Start(), n.WaitReady(ctx)); err != nil {
		t.Fatal(err)
	}
	chronik(ctx, t, cl, "cluster", "status", "--exit-when-healthy", "--timeout", "1m") // nobody has tried to read it
	if out, err := command(ctx, t, cl, "consume", "hurt", "--timeout", "5s").CombinedOutput(); err == nil {
		t.Errorf("consume: %s", out)
	}
	awaitUnhealthy(ctx, t, cl, "unreadable records; see the leader's log: hurt-0\n")
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	health := exec.CommandContext(ctx, bin, "health", "healthz", "--admin-addr", fmt.Sprintf("127.0.0.1:%d", n.AdminPort))
	if out, err := health.CombinedOutput(); err == nil || !strings.Contains(string(out), "hurt-0") {
		t.Errorf("health: %v: %s", err, out)
	}
}

// TestAnOfflinePartitionIsTold takes the files of a partition away: whoever asks how the cluster is learns of it.
func TestAnOfflinePartitionIsTold(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	n := cl.Nodes[0]
	chronik(ctx, t, cl, "topic", "create", "whole", "hurt", "-p", "1", "-r", "1")
	chronik(ctx, t, cl, "produce", "hurt", "a")
	chronik(ctx, t, cl, "cluster", "status", "--exit-when-healthy", "--timeout", "1m")
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(n.DataDir, "hurt-0", "00000000000000000000.log")); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	awaitUnhealthy(ctx, t, cl, "see the leader's log: hurt-0\n")
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	health := exec.CommandContext(ctx, bin, "health", "healthz", "--admin-addr", fmt.Sprintf("127.0.0.1:%d", n.AdminPort))
	if out, err := health.CombinedOutput(); err == nil || !strings.Contains(string(out), "hurt-0") {
		t.Errorf("health: %v: %s", err, out)
	}
	chronik(ctx, t, cl, "topic", "delete", "hurt", "--yes")
	chronik(ctx, t, cl, "cluster", "status", "--exit-when-healthy", "--timeout", "1m")
}
