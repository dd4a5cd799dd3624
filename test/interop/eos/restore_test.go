//go:build eos && linux

package eos

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestStreamsOnARestoredCluster writes restore points while the application runs, and restores the last one, which is
// from the middle of a transaction. Restarted there without its local state, the application must count each restored
// input once.
func TestStreamsOnARestoredCluster(t *testing.T) {
	t.Parallel()
	store := "file://" + t.TempDir()
	r := newRun(t, application{"streams", streams}, "-o", "remote.storage.url="+store)
	cl := newClient(t, r.cluster)
	backUp := func() {
		r.await("a restore point is written", func(ctx context.Context) error {
			create := &adminv1.Request_CreateBackup{CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 5000}}
			_, err := client.Call(ctx, cl, &adminv1.Request{Operation: create})
			return err
		})
	}
	r.catchUp()
	backUp()
	r.catchUp()
	r.pauseApplicationInTransaction()
	backUp()
	r.process.Signal(syscall.SIGCONT)
	r.catchUp()
	written := r.input.stop()

	// The source still runs, so that its clients cannot reach a new node on a reused port.
	source := r.cluster
	r.cluster = proctest.Run(t, proctest.Config{Nodes: 3, Attr: proctest.DiesWithParent(), Args: []string{"-o", "restore.from=" + store}})
	r.admin = kadm.NewClient(newClient(t, r.cluster))
	source.Kill()
	inputs := r.restoredInputs()
	before := len(r.readOutput(kgo.ReadCommitted()).all())
	aborted := len(r.readOutput(kgo.ReadUncommitted()).all()) - before
	r.logf("restored %d of %d inputs, with %d committed and %d aborted outputs", len(inputs), written, before, aborted)
	if before == 0 || aborted == 0 || len(inputs) >= written {
		t.Fatal("the point is not from the middle of the run and of a transaction")
	}

	// New inputs show that the counts continue from the restored state.
	producer := newClient(t, r.cluster, kgo.DefaultProduceTopic("input"))
	for n := written; n < written+100; n++ {
		if err := producer.ProduceSync(t.Context(), kgo.KeyStringRecord(strconv.Itoa(n), strconv.Itoa(n))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		inputs = append(inputs, n)
	}
	r.process.Kill9()
	r.launch(r.process, []string{"StreamsCount", r.bootstrap(), filepath.Join(r.dir, "new-state")})
	progress := startReader(t, r.cluster, r.job.output, kgo.ReadCommitted())
	r.await("all inputs are counted", func(context.Context) error { return progress.has(inputs) })

	final := r.readOutput(kgo.ReadCommitted())
	if err := cmp.Or(final.has(inputs), checkCounts(final.all())); err != nil || len(final.all()) != len(inputs) {
		t.Fatalf("the committed output has %d records for %d inputs (%v)", len(final.all()), len(inputs), err)
	}
	r.logf("%d inputs counted once", len(inputs))
}

// restoredInputs returns the numbers in the input topic.
func (r *run) restoredInputs() (inputs []int) {
	var total int64
	r.await("the input is restored", func(ctx context.Context) error {
		ends, err := r.admin.ListEndOffsets(ctx, "input")
		total = 0
		ends.Each(func(end kadm.ListedOffset) { total += end.Offset })
		return cmp.Or(err, ends.Error())
	})
	consumer := newClient(r.t, r.cluster, kgo.ConsumeTopics("input"))
	r.await("the input is read", func(ctx context.Context) error {
		for record := range consumer.PollFetches(ctx).RecordsAll() {
			n, err := strconv.Atoi(string(record.Value))
			if err != nil {
				r.t.Fatal(err)
			}
			inputs = append(inputs, n)
		}
		if int64(len(inputs)) < total {
			return fmt.Errorf("%d of %d records", len(inputs), total)
		}
		return nil
	})
	return inputs
}

// has returns an error unless all the numbers were seen.
func (r *reader) has(numbers []int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range numbers {
		if !r.seen[n] {
			return fmt.Errorf("input %d is missing after %d records", n, len(r.records))
		}
	}
	return nil
}
