package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	batches "github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// transactionsSession starts with three records in payments-0: the open transaction of "till", a hanging
// transaction of the id "lost", and a plain record.
var transactionsSession = []typed{
	{line: "kafka-transactions --bootstrap-server {b} list", want: []string{`^till\s+[123]\s+\d+\s+Ongoing`, `^lost\s+[123]\s+{lost}\s+Empty`}},
	{
		line: "kafka-transactions --bootstrap-server {b} list --duration-filter 0 --transactional-id-pattern t.*",
		want: []string{`\ATransactionalId.*\ntill\s.*\n\z`},
	},
	{
		line: "kafka-transactions --bootstrap-server {b} describe --transactional-id till",
		want: []string{`^[123]\s+till\s+\d+\s+0\s+Ongoing\s+600000\s+\d{13}\s+\d+\s+payments-0`},
	},
	{line: "kafka-transactions --bootstrap-server {b} describe --transactional-id unknown", fails: true, says: "the ID could not be found"},
	{
		line: "kafka-transactions --bootstrap-server {b} describe-producers --topic payments --partition 0",
		want: []string{`^\d+\s+0\s+-1\s+0\s+\d{13}\s+0\s*$`, `^{lost}\s+0\s+-1\s+0\s+\d{13}\s+1\s*$`},
	},
	{
		line: "kafka-transactions --bootstrap-server {b} find-hanging --broker-id {follower} --max-transaction-timeout 0",
		want: []string{`\ATopic.*\npayments\s+0\s+{lost}\s+0\s+-1\s+1\s.*\n\z`},
	},
	{line: "kafka-transactions --bootstrap-server {b} forceTerminateTransaction --transactionalId till"},
	{line: "kafka-transactions --bootstrap-server {b} list", want: []string{`^till\s+[123]\s+\d+\s+Empty`}},
	{
		line: "kafka-transactions --bootstrap-server {b} abort --topic payments --partition 0 --start-offset 2", fails: true,
		says: "Could not find any open transactions",
	},
	{line: "kafka-transactions --bootstrap-server {b} abort --topic payments --partition 0 --start-offset 1"},
	{line: "kafka-transactions --bootstrap-server {b} find-hanging --topic payments --max-transaction-timeout 0", want: []string{`\ATopic.*\n\z`}},
}

// TestKafkaTransactionsTool runs all commands of kafka-transactions, which find and abort a hanging transaction.
func TestKafkaTransactionsTool(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 3, Args: []string{"-o", "transaction.partition.verification.enable=false", "-o", noFailover}})
	ctx, k := patient(t), timeReader(t, cl)
	adm := kadm.NewClient(k)
	if _, err := adm.CreateTopic(ctx, 1, 3, nil, "payments"); err != nil {
		t.Fatal(err)
	}
	awaitLeaders(ctx, t, cl.Bootstrap(), "payments")
	topics, err := adm.ListTopics(ctx, "payments")
	if err != nil {
		t.Fatal(err)
	}
	leader := topics["payments"].Partitions[0].Leader
	till := openTransaction(ctx, t, cl, "till", "payments")
	lost := hangTransaction(ctx, t, cl, "lost", "payments", leader)
	if err := k.ProduceSync(ctx, &kgo.Record{Topic: "payments", Value: []byte("plain")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	fill := strings.NewReplacer("{b}", strings.Join(cl.Bootstrap(), ","), "{lost}", fmt.Sprint(lost), "{follower}", fmt.Sprint(leader%3+1))
	for i, s := range transactionsSession {
		t.Run(fmt.Sprintf("%02d %s", i, s.line), func(t *testing.T) {
			patterns := s.want
			s.want = nil
			for _, p := range patterns {
				s.want = append(s.want, fill.Replace(p))
			}
			runTyped(t, cl.Nodes, fill, s)
		})
	}

	if err := till.EndTransaction(patient(t), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("commit of the terminated transaction: %v", err)
	}
	values, err := newFranz(t, cl.Bootstrap()).(txnClient).readCommitted(patient(t), "payments", 1)
	if err != nil || len(values) != 1 || values[0] != "plain" {
		t.Errorf("read_committed returned %q and error %v, want only the plain record", values, err)
	}
}

// hangTransaction writes to partition 0 in a transaction that the coordinator does not know, and returns the
// producer id. A broker accepts that only with version 1 of the protocol and without verification.
func hangTransaction(ctx context.Context, t *testing.T, cl *proctest.Cluster, id, topic string, leader int32) int64 {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.TransactionalID(id), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	producerID, epoch, err := k.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	b := batches.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producerID, epoch, 0, true
	b.Add(time.Now().UnixMilli(), nil, []byte(id))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &id, -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := req.RequestWith(ctx, k.Broker(int(leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	return producerID
}
