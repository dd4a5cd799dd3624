package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// scriptedCoordinator is a transaction coordinator whose responses a test controls.
type scriptedCoordinator struct {
	b        *box
	verified []string        // the calls of Verify
	results  map[int32]error // by partition
	hold     chan struct{}   // if set, Verify waits until it is closed
}

// scriptCoordinator enables transactions with a coordinator that accepts everything.
func (b *box) scriptCoordinator() *scriptedCoordinator {
	c := &scriptedCoordinator{b: b, results: map[int32]error{}}
	b.broker.opts.Transactions = c
	b.ctl.apply(metadata.FeatureRecord(metadata.TransactionVersion, 2))
	return c
}

func (c *scriptedCoordinator) Verify(ctx context.Context, txn Transaction, partitions []*replica.Partition) []error {
	c.verified = append(c.verified, fmt.Sprint(txn, len(partitions)))
	if c.hold != nil {
		select {
		case <-c.hold:
		case <-ctx.Done():
		}
	}
	results := make([]error, len(partitions))
	for i, p := range partitions {
		results[i] = errors.Join(c.results[p.Index], ctx.Err())
	}
	return results
}

func (c *scriptedCoordinator) WriteMarkers(ctx context.Context, writes []replica.MarkerWrite) {
	replica.WriteMarkers(ctx, batchTime, writes)
}

// end writes a marker to partition 0.
func (c *scriptedCoordinator) end(topic topicRef, m replica.Marker) {
	c.b.t.Helper()
	writes := []replica.MarkerWrite{{Partition: c.b.firstPartition(topic), Marker: m}}
	c.WriteMarkers(c.b.t.Context(), writes)
	c.b.must(writes[0].Err)
}

func (b *box) firstPartition(topic topicRef) *replica.Partition {
	b.t.Helper()
	p, err := b.broker.opts.Replicas.ByID(topic.id, 0)
	b.must(err)
	return p
}

// txnBatchOf is a transactional batch of one record.
func txnBatchOf(t testing.TB, id int64, epoch int16, sequence int32) []byte {
	return batchOf(t, func(b *record.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = id, epoch, sequence, true
	}, "v")
}

// txnProduceOf is produceOf with the transactional id "app".
func txnProduceOf(topic topicRef, records ...[]byte) *kmsg.ProduceRequest {
	req := produceOf(topic, acksAll, records...)
	req.TransactionID = kmsg.StringPtr("app")
	return req
}

// produceResults lists the error code and base offset of each partition.
func produceResults(resp kmsg.Response) (results []int64) {
	for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
		results = append(results, int64(p.ErrorCode), p.BaseOffset)
	}
	return results
}

func TestOnlyTheFirstBatchOfATransactionIsVerified(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 3), b.dial()
		produce := func(version int16, records ...[]byte) []int64 {
			return produceResults(c.send(txnProduceOf(topic, records...), version)())
		}
		wantEqual(t, "first", produce(11, txnBatchOf(t, 7, 0, 0)), []int{0, 0})
		wantEqual(t, "second", produce(11, txnBatchOf(t, 7, 0, 1)), []int{0, 1})
		coordinator.results[2] = metadata.Errorf(codeTransactionAbortable, "not in the transaction")
		wantEqual(t, "new partitions", produce(11, txnBatchOf(t, 7, 0, 2), txnBatchOf(t, 7, 0, 0), txnBatchOf(t, 7, 0, 0)), []int{0, 2, 0, 0, 120, -1})
		coordinator.end(topic, replica.Marker{ProducerID: 7, ProducerEpoch: 1, Commit: true, Version2: true})
		wantEqual(t, "old epoch", produce(12, txnBatchOf(t, 7, 0, 3)), []int16{codeInvalidProducerEpoch, -1})
		wantEqual(t, "next transaction", produce(13, txnBatchOf(t, 7, 1, 0)), []int{0, 4})
		wantEqual(t, "calls", coordinator.verified, []string{"{app 7 0 false} 1", "{app 7 0 false} 2", "{app 7 1 true} 1"})
	})
}

func TestVerificationErrors(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 1), b.dial()
		for _, test := range []struct{ version, from, want int16 }{
			{10, codeTransactionAbortable, codeInvalidTxnState},
			{11, codeTransactionAbortable, codeTransactionAbortable},
			{11, codeProducerFenced, codeInvalidProducerEpoch},
			{11, codeInvalidProducerIDMapping, codeInvalidProducerIDMapping},
			{11, codeConcurrentTransactions, codeNotEnoughReplicas},
			{12, codeConcurrentTransactions, codeConcurrentTransactions},
			{12, codeNotCoordinator, codeNotEnoughReplicas},
			{12, codeCoordinatorNotAvailable, codeNotEnoughReplicas},
			{12, codeCoordinatorLoadInProgress, codeNotEnoughReplicas},
		} {
			coordinator.results[0] = metadata.Errorf(test.from, "rejected")
			wantEqual(t, fmt.Sprint(test), one(t, produceTo(c, test.version, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))).ErrorCode, test.want)
		}
		coordinator.results, coordinator.hold = nil, make(chan struct{})
		wantEqual(t, "silent coordinator", one(t, produceTo(c, 12, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))).ErrorCode, codeNotEnoughReplicas)
		wantEqual(t, "log end", b.firstPartition(topic).LocalLog().End(), 0)
	})
}

// Otherwise the batch would open a transaction that the coordinator has already ended.
func TestAMarkerDuringVerificationRejectsTheBatch(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic := b.scriptCoordinator(), b.topicOf("t", 1)
		coordinator.hold = make(chan struct{})
		response := b.dial().send(txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)), 11)
		synctest.Wait()
		coordinator.end(topic, replica.Marker{ProducerID: 7})
		close(coordinator.hold)
		wantEqual(t, "result", produceResults(response()), []int16{codeInvalidTxnState, -1})
		wantEqual(t, "last stable offset", b.firstPartition(topic).LastStable(), 1)
	})
}

func TestLaterBatchesDoNotOvertakeAVerification(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 1), b.dial()
		pipeline := func() []func() kmsg.Response {
			return c.writeFrames(11, produceOf(topic, acksAll, batchOf(t, nil, "plain")),
				txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)), txnProduceOf(topic, txnBatchOf(t, 7, 0, 1)))
		}
		coordinator.hold = make(chan struct{})
		responses := pipeline()
		wantEqual(t, "the earlier request does not wait", produceResults(responses[0]()), []int{0, 0})
		wantEqual(t, "first batch, timed out", produceResults(responses[1]()), []int16{codeNotEnoughReplicas, -1})
		close(coordinator.hold)
		wantEqual(t, "second batch is rejected", produceResults(responses[2]())[1], -1)
		for i, response := range pipeline() {
			wantEqual(t, "retry", produceResults(response()), []int{0, 1 + i})
		}
	})
}

func TestInvalidTransactionalBatches(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 2), b.dial()
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 7, 1, 0)))
		unknown := txnProduceOf(topic, txnBatchOf(t, 7, 1, 0))
		unknown.Topics[0].Partitions[0].Partition = 9
		for name, test := range map[string]struct {
			req  *kmsg.ProduceRequest
			want int16
		}{
			"no transactional id":     {produceOf(topic, acksAll, txnBatchOf(t, 7, 1, 1)), codeTransactionalIDUnauthorized},
			"two producers":           {txnProduceOf(topic, txnBatchOf(t, 7, 1, 1), txnBatchOf(t, 8, 1, 0)), codeInvalidProducerIDMapping},
			"old epoch":               {txnProduceOf(topic, txnBatchOf(t, 7, 0, 1)), codeInvalidProducerEpoch},
			"plain batch":             {produceOf(topic, acksAll, batchOf(t, producer(7, 1, 1), "v")), codeInvalidTxnState},
			"marker":                  {txnProduceOf(topic, replica.Marker{ProducerID: 7, ProducerEpoch: 1}.Append(batchTime).Batch), codeInvalidRecord},
			"unknown partition":       {unknown, codeUnknownTopicOrPartition},
			"first sequence is not 0": {txnProduceOf(topic, txnBatchOf(t, 9, 0, 3)), codeOutOfOrderSequence},
		} {
			for _, p := range produceTo(c, 12, test.req) {
				wantEqual(t, name, p.ErrorCode, test.want)
			}
		}
		b.ctl.apply(metadata.FeatureRecord(metadata.TransactionVersion, 0))
		p := one(t, produceTo(c, 12, txnProduceOf(topic, txnBatchOf(t, 10, 0, 0))))
		wantEqual(t, "at level 0", []any{p.ErrorCode, strings.Contains(orNullText(p.ErrorMessage), "cluster upgrade")}, []any{codeUnsupportedVersion, true})
		wantEqual(t, "log end and calls", []any{b.firstPartition(topic).LocalLog().End(), len(coordinator.verified)}, []int{1, 2})
	})
}

func TestProduceNeedsWriteOnTheTransactionalID(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		coordinator, topic, c := b.scriptCoordinator(), topicRef{seen, w.ids[seen]}, w.as("user0")
		onTopic := topicRight("user0", acl.Write, seen)
		onID := func(op acl.Operation, id string) acl.Binding {
			binding := topicRight("user0", op, id)
			binding.Resource = acl.TransactionalID
			return binding
		}
		for i, step := range []struct {
			acls  []acl.Binding
			want  int16
			calls int
		}{
			{[]acl.Binding{onTopic, onID(acl.Describe, "app"), onID(acl.Write, "other")}, codeTransactionalIDUnauthorized, 0},
			{[]acl.Binding{onID(acl.Write, "app")}, codeTopicAuthorizationFailed, 0},
			{[]acl.Binding{onTopic, onID(acl.Write, "app")}, codeNone, 1},
			{[]acl.Binding{onTopic}, codeTransactionalIDUnauthorized, 1}, // revoked while the transaction is open
		} {
			w.grant([]holder{{acls: step.acls}})
			got := one(t, produceTo(c, 12, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))).ErrorCode
			wantEqual(t, fmt.Sprint("step ", i), []any{got, len(coordinator.verified)}, []any{step.want, step.calls})
		}
	}, withRights)
}
