package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/ops/envelope"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	"github.com/chronik-stream/chronik/test/harness/history"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// bubble runs a test in fake time.
func bubble(t *testing.T, test func(*testing.T)) {
	if testing.Short() {
		t.Skip("runs whole clusters")
	}
	t.Parallel()
	synctest.Test(t, test)
}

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
		must(t, err)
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
	store  *store    // remote.storage.url
	from   *store    // restore.from
	client []kgo.Opt // of every client
}

// cluster is a set of nodes on a separate network, with clients. It ends with the test.
type cluster struct {
	*testcluster.Cluster
	t      *testing.T
	ctx    context.Context
	client []kgo.Opt
	kafka  *kgo.Client // it honors Record.Partition
	admin  *kadm.Client
}

// newCluster returns a cluster whose nodes are not running yet.
func newCluster(t *testing.T, s setup) *cluster {
	o := s.Options
	o.Nodes, o.Rand = max(o.Nodes, 1), rand.New(rand.NewPCG(1, 2))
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
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	c := &cluster{Cluster: testcluster.New(t, o), t: t, ctx: ctx, client: s.client}
	t.Cleanup(c.Close)
	t.Cleanup(cancel)
	return c
}

// start returns a cluster that serves clients. If it is being restored, partitions may still be closed.
func start(t *testing.T, s setup) *cluster {
	t.Helper()
	c := newCluster(t, s)
	c.startAll()
	return c
}

// startAll starts the nodes that are not running, and waits until all are ready.
func (c *cluster) startAll() {
	c.t.Helper()
	c.Start()
	must(c.t, c.AwaitReady(c.ctx))
	if c.kafka == nil {
		c.kafka = c.newClient()
		c.admin = kadm.NewClient(c.kafka)
	}
}

// newClient returns a client that is closed with the cluster at the latest.
func (c *cluster) newClient(opts ...kgo.Opt) *kgo.Client {
	k := c.Client("client", slices.Concat(c.client, []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}, opts)...)
	c.t.Cleanup(k.Close)
	return k
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// image returns the metadata of the first node that is ready.
func (c *cluster) image() *metadata.Image {
	for _, n := range c.Nodes {
		if n.Ready() {
			return n.Node().Image()
		}
	}
	return metadata.Empty()
}

// createTopic creates a topic. Each setting has the form NAME=VALUE.
func (c *cluster) createTopic(name string, partitions int32, replicas int16, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	_, err := c.admin.CreateTopic(c.ctx, partitions, replicas, configs, name)
	must(c.t, err)
}

// set changes dynamic settings of the whole cluster, or of some nodes.
func (c *cluster) set(name, value string, nodes ...int32) {
	c.t.Helper()
	results, err := c.admin.AlterBrokerConfigs(c.ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, nodes...)
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	must(c.t, err)
}

// produce writes records whose keys and values are the given texts, each in its own batch.
func (c *cluster) produce(k *kgo.Client, topic string, partition int32, values ...string) {
	c.t.Helper()
	for _, v := range values {
		must(c.t, k.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

// createTiered creates a tiered topic with one partition. Most of its records are only in the store. It returns their keys.
func (c *cluster) createTiered(name string, replicas int16) (keys []string) {
	c.t.Helper()
	c.createTopic(name, 1, replicas, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1")
	value := make([]byte, 600<<10) // a segment holds one
	k := c.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 3 {
		keys = append(keys, fmt.Sprint(name, i))
		must(c.t, k.ProduceSync(c.ctx, &kgo.Record{Topic: name, Key: []byte(keys[i]), Value: value}).FirstErr())
	}
	c.awaitImage("two tiered segments", func(img *metadata.Image) bool { return img.TopicByName(name).Partitions[0].Tier().End == 2 })
	return keys
}

func (c *cluster) awaitImage(what string, ok func(*metadata.Image) bool) {
	c.t.Helper()
	wait.For(c.t, what, func() error {
		if !ok(c.image()) {
			return errors.New("the metadata does not show it")
		}
		return nil
	})
}

// backUp writes a restore point.
func (c *cluster) backUp() (point *adminv1.RestorePoint) {
	c.t.Helper()
	wait.For(c.t, "a restore point", func() error {
		resp, err := envelope.Call(c.ctx, c.kafka, &adminv1.Request{Operation: &adminv1.Request_CreateBackup{
			CreateBackup: &adminv1.CreateBackupRequest{TimeoutMs: 1500},
		}})
		point = resp.GetCreateBackup().GetPoint()
		return err
	})
	return point
}

// awaitRestored waits until every partition is open and has a full ISR.
func (c *cluster) awaitRestored() {
	c.t.Helper()
	wait.For(c.t, "the end of the restore", func() error {
		for t := range c.image().Topics() {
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
	c.t.Helper()
	wait.For(c.t, fmt.Sprintf("stable offsets of %s-%d", topic, partition), func() (err error) {
		var found []int64
		for _, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){
			c.admin.ListStartOffsets, c.admin.ListEndOffsets, c.admin.ListCommittedOffsets,
		} {
			listed, err := list(c.ctx, topic)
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
	c.t.Helper()
	next, end := c.offsets(topic, partition)
	k := c.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(next)}}))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	for next < end {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("read %s-%d at offset %d of %d: %v", topic, partition, next, end, err)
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
	c.t.Helper()
	var got []string
	for _, r := range c.read(topic, partition) {
		got = append(got, string(r.Key))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s-%d has %q, want %q", topic, partition, got, want)
	}
}

// begin returns a producer with an open transaction.
func (c *cluster) begin(id string) *kgo.Client {
	c.t.Helper()
	k := c.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
	must(c.t, k.BeginTransaction())
	return k
}

// problems returns what a node reports as unhealthy, including warnings.
func (c *cluster) problems(node int32) string {
	resp, err := envelope.Call(c.ctx, c.kafka.Broker(int(node)), &adminv1.Request{Operation: &adminv1.Request_ListProblems{
		ListProblems: &adminv1.ListProblemsRequest{},
	}})
	return fmt.Sprint(resp.GetListProblems(), err)
}
