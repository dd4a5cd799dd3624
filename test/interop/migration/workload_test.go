//go:build migration && linux

package migration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

const (
	orders    = "orders"    // several segments, with every codec
	trimmed   = "trimmed"   // its log starts inside a batch
	compacted = "compacted" // has gaps, also before its first batch
	recreated = "recreated" // replaces a deleted topic
	ledger    = "ledger"    // a committed, an aborted and an open transaction
	prepared  = "prepared"  // has the last transaction, of the same name
	jobs      = "jobs"      // the queue of the share group

	password = "correct horse"
)

var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

// origin is the first record timestamp. Only a dynamic broker default keeps retention from deleting such records.
var origin = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// workload leaves every kind of state in a cluster, including work in flight. Its names start with a prefix, so
// that a cluster can receive several.
type workload struct {
	*cluster
	prefix string
	k      *kgo.Client
	adm    *kadm.Client
}

func (c *cluster) workload(prefix string) *workload {
	k := c.client()
	return &workload{c, prefix, k, kadm.NewClient(k)}
}

func (w *workload) start() {
	defer w.k.Close()
	w.configure(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "-1")
	w.configure(kmsg.ConfigResourceTypeBroker, "1", "message.max.bytes", "2000000")
	w.writeLogs()
	w.grantAccess()
	w.startClassicGroups()
	w.startTransactions()
	w.commitLastTransaction()
	if w.release.hasNewGroups() {
		w.startConsumerGroup()
		w.startStreamsGroup()
		w.startShareGroup()
		w.endGroups()
	}
	wait.For(w.t, "compaction", func() error {
		if records, err := w.read(w.prefix+compacted, kgo.ReadUncommitted()); err != nil || len(records) != 5 {
			return fmt.Errorf("%d records, error %v", len(records), err)
		}
		return nil
	})
}

// finish completes the work that start left in flight.
func (w *workload) finish() {
	defer w.k.Close()
	w.finishTransaction()
	if w.release.hasNewGroups() {
		w.finishShareGroup()
		w.leaveGroups()
	}
	// A reused producer id would be acknowledged as a duplicate, at an old offset.
	ends, err := w.adm.ListEndOffsets(w.ctx, w.prefix+orders)
	check(w.t, errors.Join(err, ends.Error()))
	r := &kgo.Record{Topic: w.prefix + orders, Value: []byte("after the migration")}
	check(w.t, w.k.ProduceSync(w.ctx, r).FirstErr())
	if want := ends[r.Topic][0].Offset; r.Offset != want {
		w.t.Errorf("a new record has offset %d, want %d", r.Offset, want)
	}
}

func (w *workload) configure(kind kmsg.ConfigResourceType, resource, name, value string) {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	resp, err := req.RequestWith(w.ctx, w.k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (w *workload) create(topic string, partitions int32, settings ...string) kadm.TopicID {
	configs := map[string]*string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs[name] = &value
	}
	var created kadm.CreateTopicResponse
	wait.For(w.t, "the creation of "+topic, func() (err error) { // with ZooKeeper, a deletion is asynchronous
		created, err = w.adm.CreateTopic(w.ctx, partitions, int16(len(w.nodes)), configs, w.prefix+topic)
		return err
	})
	w.awaitTopic(created.Topic, created.ID, int(partitions))
	return created.ID
}

// awaitTopic waits until every broker knows a topic with its partitions, and the leaders serve them. Kafka
// responds to a change as soon as the controller has committed it, and each broker applies it later.
func (w *workload) awaitTopic(topic string, id kadm.TopicID, partitions int) {
	for _, n := range w.nodes {
		wait.For(w.t, fmt.Sprintf("topic %s on node %d", topic, n.ID), func() error {
			req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			resp, err := req.RequestWith(w.ctx, w.k.Broker(n.ID))
			if err != nil {
				return err
			}
			if known := resp.Topics[0]; known.TopicID != id || len(known.Partitions) != partitions {
				return fmt.Errorf("metadata %+v", known)
			}
			return nil
		})
	}
	wait.For(w.t, "the leaders of "+topic, func() error {
		ends, err := w.adm.ListEndOffsets(w.ctx, topic)
		if err == nil && len(ends[topic]) != partitions {
			return fmt.Errorf("offsets %v", ends)
		}
		return errors.Join(err, ends.Error())
	})
}

// produce writes one batch from a new producer, dated the given minute after origin. The key "deleted" receives
// a tombstone.
func (w *workload) produce(topic string, partition int32, minute int, keys ...string) {
	k := w.client(kgo.ManualFlushing(), kgo.ProducerBatchCompression(codecs[minute%len(codecs)]))
	defer k.Close()
	produced := kgo.AbortingFirstErrPromise(k)
	for i, key := range keys {
		r := &kgo.Record{
			Topic: w.prefix + topic, Partition: partition, Key: []byte(key), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(key)}},
			Timestamp: origin.Add(time.Duration(minute)*time.Minute + time.Duration(i)*time.Second),
		}
		if key != "deleted" {
			r.Value = fmt.Appendf(nil, "%040d", minute)
		}
		k.Produce(w.ctx, r, produced.Promise())
	}
	check(w.t, errors.Join(k.Flush(w.ctx), produced.Err()))
}

func (w *workload) writeLogs() {
	id := w.create(orders, 2, "segment.ms=150000", "max.message.bytes=500000")
	grown, err := w.adm.UpdatePartitions(w.ctx, 3, w.prefix+orders)
	check(w.t, errors.Join(err, grown.Error()))
	w.awaitTopic(w.prefix+orders, id, 3)
	for _, minute := range []int{0, 1, 2, 3, 4, 9, 6, 7} {
		w.produce(orders, 0, minute, "a", "b", "c")
	}
	w.produce(orders, 1, 0, "a")

	w.create(compacted, 1, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	for minute, keys := range [][]string{{"a", "b"}, {"a", "kept", "b"}, {"a"}, {"a", "b", "deleted"}, {"last"}} {
		w.produce(compacted, 0, minute, keys...)
	}

	w.create(trimmed, 2, "segment.ms=90000")
	for minute := range 5 {
		w.produce(trimmed, 0, minute, "a", "b", "c")
	}
	w.produce(trimmed, 1, 0, "a", "b")
	var starts kadm.Offsets
	starts.AddOffset(w.prefix+trimmed, 0, 10, -1)
	starts.AddOffset(w.prefix+trimmed, 1, 2, -1)
	deleted, err := w.adm.DeleteRecords(w.ctx, starts)
	check(w.t, errors.Join(err, deleted.Error()))

	w.create(recreated, 2)
	w.produce(recreated, 0, 0, "old", "old")
	_, err = w.adm.DeleteTopic(w.ctx, w.prefix+recreated)
	check(w.t, err)
	w.create(recreated, 1, "message.timestamp.type=LogAppendTime", "compression.type=gzip", "preallocate=true", "segment.bytes=1048576")
	w.produce(recreated, 0, 0, "new")

	if w.release < "4" && w.prefix == "" { // only Kafka 3 accepts these settings
		w.create("legacy", 1, "segment.bytes=1024", "message.downconversion.enable=false", "message.timestamp.difference.max.ms=9000000000000")
		w.produce("legacy", 0, 0, "a")
	}
}

func (w *workload) grantAccess() {
	alice := w.prefix + "alice"
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:"+alice).Topics(w.prefix+orders).Groups("*").Operations(kadm.OpRead, kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Deny("User:*").DenyHosts("192.0.2.1").TransactionalIDs(w.prefix + "t").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Allow("User:" + alice).Clusters().Operations(kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral),
	} {
		created, err := w.adm.CreateACLs(w.ctx, acls)
		check(w.t, err)
		check(w.t, created[0].Err)
	}
	for key, entity := range map[string]kadm.ClientQuotaEntity{
		"producer_byte_rate":       {{Type: "user", Name: &alice}},
		"consumer_byte_rate":       {{Type: "user", Name: &alice}, {Type: "client-id"}},
		"request_percentage":       {{Type: "client-id", Name: new("reports")}},
		"connection_creation_rate": {{Type: "ip", Name: new("192.0.2.1")}},
	} {
		altered, err := w.adm.AlterClientQuotas(w.ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: 500_000}}}})
		check(w.t, err)
		check(w.t, altered[0].Err)
	}
	if w.release.hasSCRAM() {
		altered, err := w.adm.AlterUserSCRAMs(w.ctx, nil, []kadm.UpsertSCRAM{
			{User: alice, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
			{User: w.prefix + "bob", Mechanism: kadm.ScramSha512, Iterations: 5000, Password: password},
		})
		check(w.t, errors.Join(err, altered.Error()))
	}
}

func (w *workload) startTransactions() {
	w.create(ledger, 1)
	var k *kgo.Client
	for _, outcome := range []string{"committed", "aborted", "open"} {
		k = w.client(kgo.TransactionalID(w.prefix+outcome), kgo.TransactionTimeout(24*time.Hour), kgo.DefaultProduceTopic(w.prefix+ledger))
		defer k.Close()
		check(w.t, k.BeginTransaction())
		check(w.t, k.ProduceSync(w.ctx, kgo.StringRecord(outcome)).FirstErr())
		if outcome != "open" {
			check(w.t, k.EndTransaction(w.ctx, outcome == "committed"))
		}
	}
	id, epoch, err := k.ProducerID(w.ctx)
	check(w.t, err)
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: w.prefix + "open", ProducerID: id, ProducerEpoch: epoch, Group: w.prefix + pendingGroup}
	added, err := add.RequestWith(w.ctx, k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(added.ErrorCode))
	topics, err := w.adm.ListTopics(w.ctx, w.prefix+orders)
	check(w.t, err)
	commit := kmsg.TxnOffsetCommitRequest{
		TransactionalID: add.TransactionalID, Group: add.Group, ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: w.prefix + orders, TopicID: topics[w.prefix+orders].ID,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 17, LeaderEpoch: -1}},
		}},
	}
	committed, err := commit.RequestWith(w.ctx, k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))
}

func (w *workload) finishTransaction() {
	described, err := w.adm.DescribeProducers(w.ctx, kadm.TopicsSet{w.prefix + ledger: {0: {}}}) // Kafka 2.8 lacks DescribeTransactions
	check(w.t, err)
	producers := slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset < 0 })
	if len(producers) != 1 {
		w.t.Fatalf("producers: %+v, want one with an open transaction", described)
	}
	open := producers[0]
	end := kmsg.EndTxnRequest{TransactionalID: w.prefix + "open", ProducerID: open.ProducerID, ProducerEpoch: open.ProducerEpoch, Commit: true}
	resp, err := end.RequestWith(w.ctx, w.k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(resp.ErrorCode))
	w.awaitCommitted(ledger, "committed", "open")
	wait.For(w.t, "the transaction's offset", func() error {
		if offsets, err := w.adm.FetchOffsets(w.ctx, w.prefix+pendingGroup); err != nil || offsets[w.prefix+orders][0].At != 17 {
			return fmt.Errorf("offsets %v, error %v", offsets, err)
		}
		return nil
	})
}

func (w *workload) commitLastTransaction() {
	w.create(prepared, 2)
	k := w.client(kgo.TransactionalID(w.prefix+prepared), kgo.DefaultProduceTopic(w.prefix+prepared))
	defer k.Close()
	check(w.t, k.BeginTransaction())
	check(w.t, k.ProduceSync(w.ctx, kgo.StringRecord("first"), &kgo.Record{Partition: 1, Value: []byte("second")}).FirstErr())
	check(w.t, k.EndTransaction(w.ctx, kgo.TryCommit))
}

// awaitCommitted waits until a topic's committed values, sorted, are the given ones.
func (w *workload) awaitCommitted(topic string, want ...string) {
	w.t.Helper()
	wait.For(w.t, "the records of "+topic, func() error {
		records, err := w.read(w.prefix+topic, kgo.ReadCommitted())
		var got []string
		for _, r := range records {
			if !r.Attrs.IsControl() {
				got = append(got, string(r.Value))
			}
		}
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("records %q, error %v", got, err)
		}
		return nil
	})
}
