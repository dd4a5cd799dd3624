package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// restartWithUndecodableRecord appends an intact batch that the coordinator of an internal topic cannot load.
func (b *box) restartWithUndecodableRecord(topic string, partition int32) {
	b.t.Helper()
	builder := record.NewBuilder()
	builder.Add(0, []byte{0, 0}, []byte{0}) // a key version without its key
	batch, err := builder.Build()
	b.must(err)
	p, err := b.broker.opts.Replicas.ByName([]byte(topic), partition)
	b.must(err)
	write, err := p.Write(b.ctl.Image().TopicByName(topic).Partitions[partition].LeaderEpoch, []storage.Append{{Batch: batch}})
	b.must(err)
	written := make(chan error, 1)
	write.Notify(func(err error) { written <- err })
	b.must(<-written)
	b.stop()
	b.start()
	time.Sleep(5 * time.Second)
}

func wantLoadFailure(t *testing.T, source problem.Source, topic string, partition int32) {
	t.Helper()
	failures, _ := problem.Summarize(source.Problems())
	want := fmt.Sprintf("1 partition without a working coordinator on node 1; check its disk and its log: %s-%d (", topic, partition)
	if len(failures) != 1 || !strings.HasPrefix(failures[0], want) {
		t.Errorf("got the problems %q, want %q", failures, want)
	}
}

func TestAGroupCoordinatorThatCannotLoadIsReported(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.groupTopic()
		c := b.dial()
		b.commitAndFetch(c, 9, "g", "", -1)
		b.commitAndFetch(c, 9, "h", "", -1)
		wantEqual(t, "problems", len(b.broker.opts.Groups.Problems()), 0)

		partition := coordinator.PartitionFor("g", 5)
		b.restartWithUndecodableRecord(group.Topic, partition)
		wantLoadFailure(t, b.broker.opts.Groups, group.Topic, partition)
		k := b.client()
		defer k.Close()
		listed, err := client.ListGroups(t.Context(), k)
		wantEqual(t, "groups", listed.Groups(), []string{"h"})
		if partial, ok := errors.AsType[*kadm.ShardErrors](err); !ok || partial.AllFailed {
			t.Errorf("got the error %v, want that of an incomplete list", err)
		}
	})
}

// A partial list would make the omitted transactions look like hanging ones, which operators abort.
func TestATransactionCoordinatorThatCannotLoadIsReported(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		_, err := b.broker.internalTopic(t.Context(), txn.Topic)
		b.must(err)
		time.Sleep(time.Second)
		b.restartWithUndecodableRecord(txn.Topic, 0)
		wantLoadFailure(t, b.broker.opts.TxnCoordinator, txn.Topic, 0)
		listed := do[*kmsg.ListTransactionsResponse](b.dial(), kmsg.NewPtrListTransactionsRequest(), 1)
		wantEqual(t, "error code", listed.ErrorCode, codeCoordinatorNotAvailable)
	})
}
