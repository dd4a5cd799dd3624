package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// store is an object store in memory. Nodes use it through Faults.
type store struct {
	*storetest.Faults
	url string
}

func newStore(name string) *store {
	return &store{storetest.NewFaults(storetest.NewMem()), "file:///" + name}
}

// keys returns the sorted keys under a prefix.
func (s *store) keys(t *testing.T, prefix string) (keys []string) {
	t.Helper()
	for info, err := range s.List(t.Context(), prefix) {
		testcluster.Must(t, err)
		keys = append(keys, info.Key)
	}
	slices.Sort(keys)
	return keys
}

// readOnly fails the test if a node tries to change the store.
type readOnly struct {
	objectstore.Store
	t *testing.T
}

func (s readOnly) Put(_ context.Context, key string, _ io.ReaderAt, _ int64) error {
	s.t.Errorf("a node wrote %s to the source", key)
	return objectstore.ErrDenied
}

func (s readOnly) Delete(_ context.Context, key string) error {
	s.t.Errorf("a node deleted %s from the source", key)
	return objectstore.ErrDenied
}

// setup describes a cluster. The zero value is one node without a store.
type setup struct {
	testcluster.Options
	store *store // remote.storage.url
	from  *store // restore.from
}

// cluster adds the operations of backups and restores to a fixture.
type cluster struct{ *testcluster.Fixture }

// newCluster returns a cluster whose nodes are not running yet.
func newCluster(t *testing.T, s setup) *cluster {
	o := s.Options
	o.Rand = rand.New(rand.NewPCG(1, 2))
	o.Properties = map[string]string{
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1",
		"group.initial.rebalance.delay.ms": "0",
	}
	if s.store != nil {
		o.Store = s.store
		history.WithTierProperties(o.Properties, s.store.url)
	}
	if s.from != nil {
		o.Source, o.Properties["restore.from"] = readOnly{s.from, t}, s.from.url
	}
	maps.Copy(o.Properties, s.Properties)
	return &cluster{testcluster.NewFixture(t, o)}
}

// start returns a cluster that serves clients. If it is being restored, partitions may still be closed.
func start(t *testing.T, s setup) *cluster {
	t.Helper()
	c := newCluster(t, s)
	c.StartAll()
	return c
}

// set changes dynamic settings of the whole cluster, or of some nodes.
func (c *cluster) set(name, value string, nodes ...int32) {
	c.T.Helper()
	results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, nodes...)
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	c.Must(err)
}

// createTiered creates a tiered topic with one partition. Most of its records are only in the store. It returns their keys.
func (c *cluster) createTiered(name string, replicas int16) (keys []string) {
	c.T.Helper()
	c.CreateTopic(name, 1, replicas, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1")
	value := make([]byte, 600<<10) // a segment holds one
	k := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 3 {
		keys = append(keys, fmt.Sprint(name, i))
		c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: name, Key: []byte(keys[i]), Value: value}).FirstErr())
	}
	c.AwaitImage("two tiered segments", func(img *metadata.Image) bool { return img.TopicByName(name).Partitions[0].Tier().End == 2 })
	return keys
}

// backUp writes a restore point.
func (c *cluster) backUp() (point *adminv1.RestorePoint) {
	c.T.Helper()
	wait.For(c.T, "a restore point", func() error {
		resp, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{
			CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 1500},
		}})
		point = resp.GetCreateBackup().GetPoint()
		return err
	})
	return point
}

// awaitRestored waits until every partition is open and has a full ISR.
func (c *cluster) awaitRestored() {
	c.T.Helper()
	wait.For(c.T, "the end of the restore", func() error {
		for t := range c.Image().Topics() {
			for _, p := range t.Partitions {
				if p.Restoring || p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("topic %s: %+v", t.Name, *p)
				}
			}
		}
		return nil
	})
}

// offsets returns the start and the end of a partition, once no transaction is open in it.
func (c *cluster) offsets(topic string, partition int32) (start, end int64) {
	c.T.Helper()
	wait.For(c.T, fmt.Sprintf("stable offsets of %s-%d", topic, partition), func() (err error) {
		var found []int64
		for _, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){
			c.Admin.ListStartOffsets, c.Admin.ListEndOffsets, c.Admin.ListCommittedOffsets,
		} {
			listed, err := list(c.Ctx, topic)
			o, ok := listed.Lookup(topic, partition)
			if err = cmp.Or(err, o.Err); err != nil || !ok {
				return cmp.Or(err, errors.New("it is not listed"))
			}
			found = append(found, o.Offset)
		}
		if start, end = found[0], found[1]; found[2] < end {
			return fmt.Errorf("the last stable offset is %d of %d", found[2], end)
		}
		return nil
	})
	return start, end
}

// read returns the committed records of a partition. Its last offset must not be that of a compacted record.
func (c *cluster) read(topic string, partition int32) (records []*kgo.Record) {
	c.T.Helper()
	next, end := c.offsets(topic, partition)
	k := c.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(next)}}))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	for next < end {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.T.Fatalf("read %s-%d at offset %d of %d: %v", topic, partition, next, end, err)
		}
		for r := range fetches.RecordsAll() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records
}

// wantKeys checks the keys of all committed records of a partition.
func (c *cluster) wantKeys(topic string, partition int32, want ...string) {
	c.T.Helper()
	var got []string
	for _, r := range c.read(topic, partition) {
		got = append(got, string(r.Key))
	}
	if !slices.Equal(got, want) {
		c.T.Errorf("%s-%d has %q, want %q", topic, partition, got, want)
	}
}

// begin returns a producer with an open transaction.
func (c *cluster) begin(id string) *kgo.Client {
	c.T.Helper()
	k := c.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
	c.Must(k.BeginTransaction())
	return k
}

// problems returns what a node reports as unhealthy, including warnings.
func (c *cluster) problems(node int32) string {
	resp, err := client.Call(c.Ctx, c.Kafka.Broker(int(node)), &adminv1.Request{Operation: &adminv1.Request_ListProblems{
		ListProblems: &adminv1.ListProblemsRequest{},
	}})
	return fmt.Sprint(resp.GetListProblems(), err)
}
