package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// isolatedReader is a client that can read at either isolation level.
type isolatedReader interface {
	// read returns the first n values of a topic. isolation is a value of isolation.level.
	read(ctx context.Context, topic, isolation string, n int) ([]string, error)
}

// TestReadAcrossTheTierBoundary reads a log whose transactions, committed and aborted, span objects and the local start.
func TestReadAcrossTheTierBoundary(t *testing.T) {
	t.Parallel()
	const topic = "tiered"
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{
		"-o", "remote.storage.url=file://" + t.TempDir(), "-o", "remote.log.manager.task.interval.ms=100",
		"-o", "log.retention.check.interval.ms=100", "-o", "log.initial.task.delay.ms=0", "-o", "group.initial.rebalance.delay.ms=0",
	}})
	ctx, adm := patient(t), kadm.NewClient(timeReader(t, cl))
	if _, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{
		"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.bytes": new("1048576"),
	}, topic); err != nil {
		t.Fatal(err)
	}
	all, committed := writeInterleaved(ctx, t, cl, topic)
	for local := int64(0); local < int64(len(all))*3/4; time.Sleep(20 * time.Millisecond) {
		starts, err := adm.ListLocalLogStartOffsets(ctx, topic)
		if local = starts[topic][0].Offset; err != nil || local >= int64(len(all)) {
			t.Fatalf("the local start is %d: %v", local, err)
		}
	}
	for _, c := range txnClients {
		if !slices.Contains([]string{"franz-go", "librdkafka", "java"}, c.name) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			reader := c.new(t, cl.Bootstrap()).(isolatedReader)
			for isolation, want := range map[string][]string{"read_uncommitted": all, "read_committed": committed} {
				if got, err := reader.read(ctx, topic, isolation, len(want)); err != nil || !slices.Equal(got, want) {
					t.Errorf("%s: got %v, %v; want %v", isolation, got, err, want)
				}
			}
		})
	}
}

// writeInterleaved writes 12 MB with two producers. In each of three rounds, one commits and the other aborts.
func writeInterleaved(ctx context.Context, t *testing.T, cl *proctest.Cluster, topic string) (all, committed []string) {
	t.Helper()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	open := func(id string) *kgo.Client {
		k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.TransactionalID(id), kgo.ProducerBatchCompression(kgo.NoCompression()))
		must(err)
		t.Cleanup(k.Close)
		return k
	}
	write := func(k *kgo.Client) string {
		value := fmt.Sprint(len(all))
		must(k.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: make([]byte, 100_000), Value: []byte(value)}).FirstErr())
		all = append(all, value)
		return value
	}
	aborts, commits := open("a"), open("b")
	for range 3 {
		must(aborts.BeginTransaction(), commits.BeginTransaction())
		for range 20 {
			write(aborts)
			committed = append(committed, write(commits))
		}
		must(aborts.EndTransaction(ctx, kgo.TryAbort), commits.EndTransaction(ctx, kgo.TryCommit))
		aborts, commits = commits, aborts
	}
	return all, committed
}
