package clients

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRealKafkaServesOurTransactions writes committed, aborted and open transactions to Chronik and gives the files to
// Kafka. A read_committed consumer must get the same records from both, whether Kafka rebuilds the indexes or uses ours.
func TestRealKafkaServesOurTransactions(t *testing.T) {
	t.Parallel()
	const topic = "ledger"
	config := map[string]*string{"segment.bytes": kadm.StringPtr("1048576")}
	ctx := patient(t)

	cl := proctest.Run(t, proctest.Config{Nodes: 1})
	createTopic(ctx, t, cl.Bootstrap(), topic, config)
	want, aborts := writeTransactions(ctx, t, cl.Bootstrap(), topic)
	got, stable := readStable(ctx, t, cl.Bootstrap(), topic)
	if d := difference(want, got); d != "" {
		t.Fatal(d)
	}
	ours := cl.Nodes[0]
	if err := ours.Stop(); err != nil {
		t.Fatal(err)
	}

	t.Run("kafka-dump-log", func(t *testing.T) {
		files, err := filepath.Glob(filepath.Join(ours.DataDir, topic+"-*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		files = slices.DeleteFunc(files, func(f string) bool {
			return !slices.Contains([]string{".log", ".txnindex", ".snapshot"}, filepath.Ext(f))
		})
		stdout, stderr, err := tool(ctx, t, "", "kafka-dump-log", "--deep-iteration", "--files", strings.Join(files, ","))
		if said := regexp.MustCompile(`(?i)isvalid: false|exception|corrupt`).FindString(stdout + stderr); err != nil || said != "" {
			t.Fatalf("%v, complaint %q\n%s", err, said, stderr)
		}
		for pattern, n := range map[string]int{
			`endTxnMarker: ABORT coordinatorEpoch: \d+`:                                         2 * aborts,
			`version: 0 producerId: \d+ firstOffset: \d+ lastOffset: \d+ lastStableOffset: \d+`: 2 * aborts,
		} {
			if found := len(regexp.MustCompile(pattern).FindAllString(stdout, -1)); found != n {
				t.Errorf("%d lines match %s, want %d", found, pattern, n)
			}
		}
		if !regexp.MustCompile(`currentTxnFirstOffset: OptionalLong\[\d+\]`).MatchString(stdout) {
			t.Error("no snapshot shows an open transaction")
		}
	})

	k := newKafka(t)
	k.start(t)
	createTopic(ctx, t, k.bootstrap, topic, config)
	k.stop()
	for _, pass := range []struct {
		name  string
		files []string
	}{
		{"indexes rebuilt", []string{".log"}},
		{"our indexes", []string{".log", ".index", ".timeindex", ".txnindex", ".snapshot"}},
	} {
		t.Run(pass.name, func(t *testing.T) {
			k.replace(t, ours.DataDir, topic, pass.files)
			logged := len(k.Log())
			k.start(t)
			awaitLeaders(ctx, t, k.bootstrap, topic)
			got, theirs := readStable(ctx, t, k.bootstrap, topic)
			if d := difference(want, got); d != "" || theirs != stable {
				t.Errorf("last stable offsets %v, ours were %v; %s", theirs, stable, d)
			}
			k.stop()
			if len(pass.files) > 1 && strings.Contains(k.Log()[logged:], "rebuilding") {
				t.Error("Kafka rebuilt our indexes")
			}
		})
	}
}

// writeTransactions interleaves the transactions of three producers over several segments of two partitions, and leaves one
// open. It returns the sorted keys that a read_committed consumer gets, and the number of aborted transactions.
func writeTransactions(ctx context.Context, t *testing.T, bootstrap []string, topic string) (committed []string, aborts int) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	type producer struct {
		*kgo.Client
		keys []string // of its open transaction
	}
	producers := make([]*producer, 3)
	for i := range producers {
		k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.TransactionalID(fmt.Sprint("writer-", i)), kgo.ProducerLinger(0),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		must(err)
		defer k.Close()
		producers[i] = &producer{Client: k}
	}
	written := 0
	write := func(p *producer) {
		if len(p.keys) == 0 {
			must(p.BeginTransaction())
		}
		for partition := range int32(2) {
			written++
			p.keys = append(p.keys, strconv.Itoa(written))
			must(p.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(strconv.Itoa(written)), Value: make([]byte, 32<<10)}).FirstErr())
		}
	}
	end := func(p *producer, commit bool) {
		must(p.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
		if commit {
			committed = append(committed, p.keys...)
		} else {
			aborts++
		}
		p.keys = nil
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 120 {
		p := producers[random.IntN(len(producers))]
		if write(p); random.IntN(3) == 0 {
			end(p, random.IntN(2) == 0)
		}
	}
	for _, p := range producers {
		write(p)
		end(p, true)
	}
	// The open transaction hides a later commit. Each producer's next write also waits for its last markers.
	visible := len(committed)
	for _, p := range producers {
		write(p)
	}
	end(producers[1], true)
	return slices.Sorted(slices.Values(committed[:visible])), aborts
}

// readStable returns the sorted keys that a read_committed consumer gets from two partitions, and their last stable offsets.
func readStable(ctx context.Context, t *testing.T, bootstrap []string, topic string) (keys []string, stable [2]int64) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(100<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	offsets, err := kadm.NewClient(k).ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = offsets.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	offsets.Each(func(o kadm.ListedOffset) { stable[o.Partition] = o.Offset })
	for next := [2]int64{}; next[0] < stable[0] || next[1] < stable[1]; {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("at offsets %v of %v: %v", next, stable, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			next[r.Partition] = r.Offset + 1
			if !r.Attrs.IsControl() {
				keys = append(keys, string(r.Key))
			}
		})
	}
	slices.Sort(keys)
	return keys, stable
}
