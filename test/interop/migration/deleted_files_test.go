//go:build migration && linux

package migration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// deletion removes files from the only partition of a topic.
type deletion struct {
	topic    string
	patterns []string
	// blocks is the reason for which both "kafka check" and a starting node reject the log, if they do.
	blocks string
}

// Each log has segments at the offsets 0, 3, 6 and 9; see writeSegments.
var deletions = []deletion{
	{topic: "nothing"},
	{topic: "offset-indexes", patterns: []string{"*.index"}},
	{topic: "time-indexes", patterns: []string{"*.timeindex"}},
	{topic: "all-indexes", patterns: []string{"*index"}},
	{topic: "indexes-of-one-segment", patterns: []string{"*03.*index"}},
	{topic: "transaction-indexes", patterns: []string{"*.txnindex"}, blocks: "the transaction index lacks"},
	{topic: "last-snapshot", patterns: []string{"*11.snapshot"}},
	{topic: "all-snapshots", patterns: []string{"*.snapshot"}, blocks: "an open transaction but no producer snapshot"},
	{topic: "indexes-and-snapshots", patterns: []string{"*index", "*.snapshot"}},
	{topic: "one-index-and-snapshots", patterns: []string{"*03.index", "*.snapshot"}},
	{topic: "remedy-for-transaction-indexes", patterns: []string{"*.txnindex", "*.index"}},
	{topic: "leader-epochs", patterns: []string{"leader-epoch-checkpoint"}},
	{topic: "topic-id", patterns: []string{"partition.metadata"}, blocks: "partition.metadata is missing"},
	{topic: "first-segment", patterns: []string{"*00.log"}},
	{topic: "middle-segment", patterns: []string{"*06.log"}},
	{topic: "last-segment", patterns: []string{"*09.log"}},
	{topic: "all-segments", patterns: []string{"*.log"}},
}

// writeSegments writes an aborted transaction that spans two segments, a committed one, and an open one. A record
// that is an hour newer than its segment starts the next.
func (w *workload) writeSegments(topic string) {
	w.create(topic, 1, "segment.ms=1800000")
	producer := func(opts ...kgo.Opt) *kgo.Client { return w.client(append(opts, kgo.DefaultProduceTopic(topic))...) }
	plain, txn := producer(), producer(kgo.TransactionalID(topic), kgo.TransactionTimeout(24*time.Hour))
	defer plain.Close()
	defer txn.Close()
	now := time.Now() // the time of the markers, which must not start a segment
	send := func(k *kgo.Client, hour int, value string) {
		r := &kgo.Record{Value: []byte(value), Timestamp: now.Add(time.Duration(hour) * time.Hour)}
		check(w.t, k.ProduceSync(w.ctx, r).FirstErr())
	}
	end := func(outcome kgo.TransactionEndTry, want ...string) {
		check(w.t, txn.EndTransaction(w.ctx, outcome))
		w.awaitCommitted(topic, want...)
		check(w.t, txn.BeginTransaction())
	}
	check(w.t, txn.BeginTransaction())
	send(plain, 0, "a")
	send(txn, 0, "aborted")
	send(txn, 0, "aborted")

	send(txn, 1, "aborted")
	send(plain, 1, "b")
	end(kgo.TryAbort, "a", "b")

	send(txn, 2, "c")
	end(kgo.TryCommit, "a", "b", "c")
	send(plain, 2, "d")

	send(plain, 3, "e")
	send(txn, 3, "open")
}

// served returns the offsets and records of the topics of the deletions.
func (c *cluster) served(all []deletion) map[string]facts {
	served := map[string]facts{}
	w := c.workload("")
	defer w.k.Close()
	for _, d := range all {
		o := &observer{workload: w, facts: facts{}}
		o.records(d.topic)
		ends, err := w.adm.ListEndOffsets(w.ctx, d.topic)
		o.ok(err, ends.Error())
		o.add(ends[d.topic][0].Offset, "end")
		check(c.t, o.err)
		served[d.topic] = o.facts
	}
	return served
}

func removeFiles(t *testing.T, dir string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		names, err := filepath.Glob(filepath.Join(dir, pattern))
		if len(names) == 0 {
			t.Fatalf("%s has no %s, error %v", dir, pattern, err)
		}
		for _, name := range names {
			check(t, os.Remove(name))
		}
	}
}

// expectSameRecords runs Kafka and then Chronik on a copy of a stopped node's data.
func expectSameRecords(c *cluster, all []deletion) {
	imported := newCluster(c.t, latest, 1)
	copyTree(c.t, c.nodes[0].DataDir(), imported.nodes[0].DataDir())
	c.startKafka()
	inKafka := c.served(all)
	c.stop(syscall.SIGKILL)
	imported.offline(imported.nodes[0], "check", "--verify")
	imported.startImport()
	got := imported.served(all)
	for _, d := range all {
		want := inKafka[d.topic]
		for _, name := range want.differences(got[d.topic]) {
			c.t.Errorf("%s: %s is %q, want %q", d.topic, name, got[d.topic][name], want[name])
		}
	}
}

func TestDeletedFiles(t *testing.T) {
	origin := newCluster(t, latest, 1)
	origin.format()
	origin.startKafka()
	w := origin.workload("")
	w.configure(kmsg.ConfigResourceTypeBroker, "", "log.message.timestamp.after.max.ms", fmt.Sprint(24*time.Hour.Milliseconds()))
	for _, d := range deletions {
		w.writeSegments(d.topic)
	}
	origin.stop(syscall.SIGTERM)
	restore := func(t *testing.T) (c *cluster, dir string) {
		c = newCluster(t, latest, 1)
		copyTree(t, origin.nodes[0].DataDir(), c.nodes[0].DataDir())
		return c, c.nodes[0].DataDir()
	}

	tolerated := slices.DeleteFunc(slices.Clone(deletions), func(d deletion) bool { return d.blocks != "" })
	t.Run("tolerated", func(t *testing.T) {
		c, dir := restore(t)
		for _, d := range tolerated {
			removeFiles(t, filepath.Join(dir, d.topic+"-0"), d.patterns...)
		}
		removeFiles(t, dir, "__cluster_metadata-0/*index", "__cluster_metadata-0/leader-epoch-checkpoint", "__transaction_state-*/*index")
		expectSameRecords(c, tolerated)
	})
	t.Run("checkpoints", func(t *testing.T) {
		c, dir := restore(t)
		removeFiles(t, dir, "*-offset-checkpoint", ".kafka_cleanshutdown")
		expectSameRecords(c, deletions[:1])
	})
	t.Run("blocking", func(t *testing.T) {
		for _, d := range deletions {
			if d.blocks == "" {
				continue
			}
			c, dir := restore(t)
			removeFiles(t, filepath.Join(dir, d.topic+"-0"), d.patterns...)
			out, err := c.chronikOn(c.nodes[0], "kafka", "check").CombinedOutput()
			if err == nil || !strings.Contains(string(out), d.blocks) {
				t.Errorf("%s: the check does not block with %q: %v\n%s", d.topic, d.blocks, err, out)
			}
			c.startChronikNode(c.nodes[0], "-o", "kafka.import=true")
			wait.For(t, "the node's exit", func() error {
				if c.nodes[0].Running() {
					return fmt.Errorf("it runs on %s", d.topic)
				}
				return nil
			})
			if log := c.nodes[0].LogTail(5); !strings.Contains(log, d.blocks) {
				t.Errorf("%s: the start does not fail with %q:\n%s", d.topic, d.blocks, log)
			}
		}
	})
}
