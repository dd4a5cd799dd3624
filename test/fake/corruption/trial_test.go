package corruption

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// patience is how much fake time a cluster gets to reach a state.
const patience = 30 * time.Second

// partition is one of the partitions under test, which all have the same replicas.
type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

var (
	orders     = partition{"orders", 0}
	neighbor   = partition{"orders", 1} // shares the WAL's frames
	prices     = partition{"prices", 0} // compacted
	partitions = []partition{orders, neighbor, prices}
)

// A trial is the cluster of one row.
type trial struct {
	*testing.T
	row     row
	cluster *testcluster.Cluster
	victim  *testcluster.Node
	client  *kgo.Client
	admin   *kadm.Client

	written   int
	want      map[partition][]*kgo.Record // what a read_committed consumer must receive
	deleted   string                      // the value that DeleteRecords has removed
	lastEntry uint64                      // of the victim's metadata log
}

func newTrial(test *testing.T, r row) *trial {
	t := &trial{T: test, row: r, want: map[partition][]*kgo.Record{}}
	t.cluster = testcluster.New(test, testcluster.Options{
		Nodes: int(slices.Max(r.role.after)), InitialVoters: len(r.role.before),
		Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, Capacity: 16 << 20,
		Properties: map[string]string{
			"transaction.state.log.num.partitions": "1", "log.cleaner.backoff.ms": "500", "log.index.interval.bytes": "100",
			"log.roll.ms": "240000", "raft.snapshot.threshold": "16", "raft.snapshot.interval.ms": "1000",
			"replica.high.watermark.checkpoint.interval.ms": "500",
		},
	})
	t.victim = t.cluster.Node(1)
	t.client = t.producer()
	t.admin = kadm.NewClient(t.client)
	return t
}

func (t *trial) close() {
	t.client.Close()
	t.cluster.Close()
}

// ctx returns a context for one step.
func (t *trial) ctx() context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// eventually returns the last error of a check that does not pass in time. Some rows expect that.
func eventually(check func() error) error {
	for deadline := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		if err := check(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func (t *trial) start() error {
	t.cluster.Start()
	return t.cluster.AwaitReady(t.ctx())
}

func (t *trial) stopCluster() {
	t.lastEntry = t.victim.Node().Image().Index()
	if t.row.stop == powerLoss {
		t.cluster.PowerLoss()
	} else {
		testcluster.Must(t, t.cluster.Stop())
	}
}

func (t *trial) producer(more ...kgo.Opt) *kgo.Client {
	return t.cluster.Client("client", append(more,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// record returns a record with a unique key and value. Its timestamp is 20 s after that of the previous
// record, so a segment spans twelve.
func (t *trial) record(p partition) *kgo.Record {
	t.written++
	return &kgo.Record{
		Topic: p.topic, Partition: p.index, Key: fmt.Append(nil, t.written), Value: fmt.Appendf(nil, "value-%03d", t.written),
		Timestamp: time.Now().Add(time.Duration(t.written) * 20 * time.Second).Truncate(time.Millisecond),
	}
}

// send produces records with one request.
func (t *trial) send(client *kgo.Client, records ...*kgo.Record) error {
	var result kgo.FirstErrPromise
	for _, r := range records {
		client.Produce(t.ctx(), r, result.Promise())
	}
	if err := client.Flush(t.ctx()); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return result.Err()
}

// produce writes rounds of one record to each partition, which must survive.
func (t *trial) produce(rounds int, to ...partition) error {
	for range rounds {
		var records []*kgo.Record
		for _, p := range to {
			records = append(records, t.record(p))
		}
		if err := t.send(t.client, records...); err != nil {
			return err
		}
		for i, p := range to {
			t.want[p] = append(t.want[p], records[i])
		}
	}
	return nil
}

// fill gives the victim a file of every kind. The logs start on another node, so that the victim inherits leader
// epochs and a purge offset.
func (t *trial) fill() {
	testcluster.Must(t, t.start())
	_, err := t.admin.CreateTopic(t.ctx(), 2, 1, nil, orders.topic)
	testcluster.Must(t, err)
	_, err = t.admin.CreateTopic(t.ctx(), 1, 1, map[string]*string{
		"cleanup.policy": new("compact"), "delete.retention.ms": new("0"), "min.cleanable.dirty.ratio": new("0.01"),
	}, prices.topic)
	testcluster.Must(t, err)
	testcluster.Must(t, t.move([]int32{2}))

	testcluster.Must(t, t.produce(3, prices))
	deleted, tombstone := t.record(prices), t.record(prices)
	tombstone.Key, tombstone.Value = deleted.Key, nil
	testcluster.Must(t, t.send(t.client, deleted, tombstone))
	testcluster.Must(t, t.produce(1, prices))
	testcluster.Must(t, t.produce(18, orders))
	testcluster.Must(t, t.produce(1, prices))
	t.abortTransaction()
	time.Sleep(2 * time.Second) // one pass of the cleaner dates the tombstone, and the next purges it
	t.written += 12
	testcluster.Must(t, t.produce(1, prices))
	testcluster.Must(t, eventually(func() error {
		if t.cluster.Node(2).Node().Replicas().Directories().Log(prices.topic, prices.index).PurgeOffset() <= tombstone.Offset {
			return errors.New("the tombstone is not purged")
		}
		return nil
	}))

	testcluster.Must(t, t.move([]int32{t.victim.ID})) // starts a leader epoch, whatever the role
	testcluster.Must(t, t.move(t.row.role.before))
	testcluster.Must(t, t.lead(t.row.role.before))
	testcluster.Must(t, t.produce(2, orders, neighbor))
	t.deleteFirstRecord(neighbor)
	time.Sleep(5 * time.Second) // the longest interval in which a node writes a file
	t.written += 12             // new segments, whose later records are durable only in the WAL
	testcluster.Must(t, t.produce(6, orders, neighbor))
}

// deleteFirstRecord makes a log start inside a segment.
func (t *trial) deleteFirstRecord(p partition) {
	t.deleted, t.want[p] = string(t.want[p][0].Value), t.want[p][1:]
	deleted, err := t.admin.DeleteRecords(t.ctx(), kadm.Offsets{p.topic: {p.index: {Topic: p.topic, Partition: p.index, At: t.want[p][0].Offset}}})
	testcluster.Must(t, errors.Join(err, deleted.Error()))
}

func (t *trial) abortTransaction() {
	client := t.producer(kgo.TransactionalID("aborted"))
	defer client.Close()
	testcluster.Must(t, client.BeginTransaction())
	testcluster.Must(t, t.send(client, t.record(orders)))
	testcluster.Must(t, client.EndTransaction(t.ctx(), kgo.TryAbort))
}

// move reassigns all partitions, and waits until the new replicas are in sync.
func (t *trial) move(replicas []int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	for _, p := range partitions {
		req.Assign(p.topic, p.index, replicas)
	}
	if err := eventually(func() error {
		resp, err := t.admin.AlterPartitionAssignments(t.ctx(), req)
		return errors.Join(err, resp.Error())
	}); err != nil {
		return err
	}
	return eventually(func() error { return t.inSync(replicas, false) })
}

// lead waits until the replicas are in sync, and elects the first.
func (t *trial) lead(replicas []int32) error {
	return eventually(func() error {
		_, err := t.admin.ElectLeaders(t.ctx(), kadm.ElectPreferredReplica, nil)
		return errors.Join(err, t.inSync(replicas, true))
	})
}

func (t *trial) inSync(replicas []int32, firstLeads bool) error {
	img := t.cluster.Node(2).Node().Image()
	for _, p := range partitions {
		topic := img.TopicByName(p.topic)
		if topic == nil {
			return fmt.Errorf("%s does not exist", p)
		}
		state := img.Partition(topic.ID, p.index)
		if !slices.Equal(state.Replicas, replicas) || len(state.ISR) != len(replicas) || firstLeads && state.Leader != replicas[0] {
			return fmt.Errorf("%s has leader %d, replicas %v and ISR %v, want %v", p, state.Leader, state.Replicas, state.ISR, replicas)
		}
	}
	return nil
}
