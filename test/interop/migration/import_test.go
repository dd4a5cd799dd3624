//go:build migration && linux

package migration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// recording is what a single Kafka node has left after the workload: its directory in "clean" and "killed".
type recording struct {
	release release
	dir     string
	facts   facts
}

func record(t *testing.T, r release) recording {
	rec := recording{release: r, dir: filepath.Join(cmp.Or(os.Getenv("TEST_KAFKA_DIRS"), t.TempDir()), string(r))}
	file := filepath.Join(rec.dir, "facts.json")
	if text, err := os.ReadFile(file); err == nil {
		check(t, json.Unmarshal(text, &rec.facts))
		return rec
	}
	check(t, os.MkdirAll(rec.dir, 0o755))
	c := newCluster(t, r, 1)
	c.format()
	c.startKafka()
	c.workload("").start()
	rec.facts = c.observe()
	c.awaitLogStarts()

	// The files of a paused process are those that a kill would leave, which saves a second run.
	n := c.nodes[0]
	n.Signal(syscall.SIGSTOP)
	copyTree(t, n.Dir, filepath.Join(rec.dir, "killed"))
	n.Signal(syscall.SIGCONT)
	c.stop(syscall.SIGTERM)
	copyTree(t, n.Dir, filepath.Join(rec.dir, "clean"))

	text, err := json.MarshalIndent(rec.facts, "", "  ")
	check(t, err)
	check(t, os.WriteFile(file, text, 0o644))
	return rec
}

// awaitLogStarts waits until Kafka has checkpointed a workload's DeleteRecords, which it would forget in a crash.
func (c *cluster) awaitLogStarts() {
	for _, n := range c.nodes {
		wait.For(c.t, "the log start checkpoint", func() error {
			text, err := os.ReadFile(filepath.Join(n.DataDir(), "log-start-offset-checkpoint"))
			if !strings.Contains(string(text), "\n"+trimmed+" 0 10") {
				return fmt.Errorf("content %q, error %v", text, err)
			}
			return nil
		})
	}
}

// restore returns a stopped cluster with a copy of the recorded data.
func (r recording) restore(t *testing.T, shutdown string) *cluster {
	c := newCluster(t, r.release, 1)
	copyTree(t, filepath.Join(r.dir, shutdown, "data"), c.nodes[0].DataDir())
	return c
}

func TestImport(t *testing.T) {
	t.Parallel()
	for _, r := range releases {
		t.Run(string(r), func(t *testing.T) {
			rec := record(t, r)
			for _, shutdown := range []string{"clean", "killed"} {
				t.Run(shutdown, func(t *testing.T) {
					c := rec.restore(t, shutdown)
					report := c.offline(c.nodes[0], "check")
					c.startImport()
					c.expect(rec.facts, report)

					c.stop(syscall.SIGKILL)
					c.startImport()
					c.expect(rec.facts, report)
					c.workload("").finish()
				})
			}
			t.Run("prepared", func(t *testing.T) { testPreparedTransaction(t, rec) })
			if r == latest {
				t.Run("skipped marker", func(t *testing.T) { testSkippedMarker(t, rec) })
			}
			t.Run("undo", func(t *testing.T) { testUndo(t, rec) })
		})
	}
}

// Kafka has decided to commit, and has written the marker of only one partition.
func testPreparedTransaction(t *testing.T, rec recording) {
	c := rec.restore(t, "killed")
	c.tearLastBatch(prepared + "-1")
	c.tearLastBatch(fmt.Sprint("__transaction_state-", coordinator.PartitionFor(prepared, 5)))
	c.startImport()
	c.workload("").awaitCommitted(prepared, "first", "second")
}

// Kafka has completed a commit without the marker of a partition that had no leader.
func testSkippedMarker(t *testing.T, rec recording) {
	c := rec.restore(t, "killed")
	c.tearLastBatch(prepared + "-1")
	c.startImport()
	k := c.client(kgo.TransactionalID(prepared))
	check(t, k.BeginTransaction())
	check(t, k.ProduceSync(c.ctx, &kgo.Record{Topic: prepared, Partition: 1, Value: []byte("third")}).FirstErr())
	check(t, k.EndTransaction(c.ctx, kgo.TryAbort))
	c.workload("").awaitCommitted(prepared, "first", "second")
}

func (c *cluster) tearLastBatch(log string) {
	name := filepath.Join(c.nodes[0].DataDir(), log, "00000000000000000000.log")
	info, err := os.Stat(name)
	check(c.t, err)
	check(c.t, os.Truncate(name, info.Size()-1))
}

func testUndo(t *testing.T, rec recording) {
	c := rec.restore(t, "clean")
	n := c.nodes[0]
	before := checksums(t, n.Dir)
	c.startImport()
	c.workload("").finish()
	c.workload("later-").start()
	c.stop(syscall.SIGTERM)

	imported := checksums(t, n.Dir)
	check(t, n.Start())
	err := n.Wait()
	if changed := imported.differences(checksums(t, n.Dir)); err == nil || len(changed) > 0 {
		t.Fatalf("Kafka did not reject the imported directory, or changed %v:\n%s", changed, n.LogTail(20))
	}

	c.offline(n, "undo", "--accept")
	if changed := before.differences(checksums(t, n.Dir)); len(changed) > 0 {
		t.Errorf("undo did not restore %v", changed)
	}
	c.startKafka()
	c.expect(rec.facts, "")
}
